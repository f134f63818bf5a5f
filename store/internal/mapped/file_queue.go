package mapped

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// FileQueue is a directory of equally long files that form one endless run of bytes (Java MappedFileQueue): the
// CommitLog. Readers find a file without a lock: files is a copy-on-write list. Changes of the
// list hold mu. Appending is for one writer at a time, flushing locks flushMu.
type FileQueue struct {
	FS       vfs.FS
	Log      *slog.Logger
	Dir      string
	FileSize int64

	mu    sync.Mutex
	files atomic.Pointer[[]*File]
	live  atomic.Int64 // mappings that exist

	// With a transient store pool commit moves the end that readers see; see committing.
	buffers        bool // set before the services start
	commitMu       sync.Mutex
	commitFrom     int64        // start of the first file that is not all committed; guarded by commitMu
	committedWhere atomic.Int64 // everything below is in the files, and readable

	// Flushed, unless nil, hears after each flush how far it came. It is called under flushMu, with what boundary returned
	// before the flush.
	Flushed  func(where, boundary int64) error
	Boundary func() int64

	flushMu      sync.Mutex   // held across I/O; only a cut holds it together with commitMu or the put lock
	flushedWhere atomic.Int64 // everything below is durable
	// storeTimestamp is that of the last record below flushedWhere when everything was flushed, ms.
	storeTimestamp atomic.Int64
}

// NewFileQueue describes the files in dir; load or the first append brings them in.
func NewFileQueue(o *base.Settings, dir string, fileSize int64) *FileQueue {
	q := &FileQueue{FS: o.FS, Log: o.Log, Dir: dir, FileSize: fileSize}
	q.files.Store(new([]*File))
	return q
}

// List is the files in order; it must not be changed.
func (q *FileQueue) List() []*File { return *q.files.Load() }

func (q *FileQueue) CommittedWhere() int64 { return q.committedWhere.Load() }
func (q *FileQueue) FlushedWhere() int64   { return q.flushedWhere.Load() }
func (q *FileQueue) FlushedTime() int64    { return q.storeTimestamp.Load() }
func (q *FileQueue) Mappings() int64       { return q.live.Load() }

// OffsetFileName is the name of the file that starts at an offset (Java UtilAll.offset2FileName).
func OffsetFileName(offset int64) string { return fmt.Sprintf("%020d", offset) }

// CreateFile makes the file that starts at from.
func (q *FileQueue) CreateFile(filePath string, from int64) (*File, error) {
	if err := q.FS.MkdirAll(q.Dir); err != nil {
		return nil, fmt.Errorf("store: directory %s: %w", q.Dir, err)
	}
	return createMappedFile(q.FS, filePath, from, q.FileSize, &q.live)
}

// Load maps all files of the directory; a missing directory is an empty queue. Empty files at the end are removed, a
// last file that is too short (a crash between its creation and its growth) is grown with zeros; repaired tells that
// one of both happened. Any other wrong length or name is a *base.BadFileError: it names the file, and nothing is mapped.
// Every file counts as full and flushed; recovery finds the true end.
func (q *FileQueue) Load() (repaired bool, err error) {
	found, err := ListOffsetFiles(q.FS, q.Dir)
	if err != nil {
		return false, err
	}
	for len(found) > 0 && found[len(found)-1].Size == 0 {
		last := found[len(found)-1]
		q.Log.Warn("empty last file removed", "file", last.Path)
		if err := q.FS.Remove(last.Path); err != nil {
			return repaired, fmt.Errorf("store: remove empty file %s: %w", last.Path, err)
		}
		found, repaired = found[:len(found)-1], true
	}
	if n := len(found); n > 0 && found[n-1].Size < q.FileSize {
		if err := q.grow(&found[n-1]); err != nil {
			return repaired, err
		}
		repaired = true
	}
	files := make([]*File, 0, len(found))
	for _, f := range found {
		mf, err := q.openFound(f)
		if err != nil {
			for _, opened := range files {
				opened.ReleaseNow() // who tries again may cut them
			}
			return repaired, err
		}
		files = append(files, mf)
	}
	q.files.Store(&files)
	q.flushedWhere.Store(q.MaxOffset())
	return repaired, nil
}

func (q *FileQueue) openFound(f FoundFile) (*File, error) {
	if f.Size != q.FileSize {
		return nil, &base.BadFileError{Path: f.Path, SizeBytes: f.Size,
			Reason: fmt.Sprintf("length is not the configured %d bytes", q.FileSize)}
	}
	if f.From%q.FileSize != 0 {
		return nil, &base.BadFileError{Path: f.Path, SizeBytes: f.Size,
			Reason: fmt.Sprintf("name is not a multiple of %d", q.FileSize)}
	}
	return openMappedFile(q.FS, f.Path, f.From, q.FileSize, &q.live)
}

// grow extends a short last file with zeros.
func (q *FileQueue) grow(f *FoundFile) error {
	q.Log.Warn("short last file grown with zeros", "file", f.Path, "sizeBytes", f.Size, "wantBytes", q.FileSize)
	file, err := q.FS.OpenReadWrite(f.Path)
	if err != nil {
		return fmt.Errorf("store: grow %s: %w", f.Path, err)
	}
	if err := errors.Join(file.Truncate(q.FileSize), file.Close()); err != nil {
		return fmt.Errorf("store: grow %s: %w", f.Path, err)
	}
	f.Size = q.FileSize
	return nil
}

// Find is the file that holds offset, nil when there is none. No lock, no allocation; the caller acquires the file.
func (q *FileQueue) Find(offset int64) *File {
	files := q.List()
	if len(files) == 0 || offset < files[0].FileFrom {
		return nil
	}
	// Without holes the index follows from the offset.
	if i := (offset - files[0].FileFrom) / q.FileSize; i < int64(len(files)) && files[i].Contains(offset) {
		return files[i]
	}
	i := sort.Search(len(files), func(i int) bool { return files[i].FileFrom > offset }) - 1
	if i >= 0 && files[i].Contains(offset) {
		return files[i]
	}
	return nil
}

// After is the first file that starts at offset or later, nil when there is none: the way over a hole.
func (q *FileQueue) After(offset int64) *File {
	files := q.List()
	i := sort.Search(len(files), func(i int) bool { return files[i].FileFrom >= offset })
	if i == len(files) {
		return nil
	}
	return files[i]
}

// Slice is [offset, offset+n) of the written part, all in one file; the caller owns one reference of mf when ok.
func (q *FileQueue) Slice(offset, n int64) (b []byte, mf *File, ok bool) {
	mf = q.Find(offset)
	if mf == nil {
		return nil, nil, false
	}
	b, ok = mf.Slice(offset-mf.FileFrom, n)
	return b, mf, ok
}

// First and last are the ends of the list, nil when it is empty.
func (q *FileQueue) First() *File {
	if files := q.List(); len(files) > 0 {
		return files[0]
	}
	return nil
}

func (q *FileQueue) Last() *File {
	if files := q.List(); len(files) > 0 {
		return files[len(files)-1]
	}
	return nil
}

// MinOffset is where the first file starts, 0 without files.
func (q *FileQueue) MinOffset() int64 {
	if mf := q.First(); mf != nil {
		return mf.FileFrom
	}
	return 0
}

// MaxOffset is the end of what readers see, 0 without files (Java getMaxOffset): the end of what was written, or, with
// write buffers, of what was committed.
func (q *FileQueue) MaxOffset() int64 {
	if q.buffers {
		return q.committedWhere.Load()
	}
	return q.WroteEnd()
}

// WroteEnd is the end of what was written, 0 without files (Java getMaxWrotePosition).
func (q *FileQueue) WroteEnd() int64 {
	if mf := q.Last(); mf != nil {
		return mf.End()
	}
	return 0
}

// UseBuffers makes commit decide what readers see. Recovery is over and nothing is written yet.
func (q *FileQueue) UseBuffers() {
	q.committedWhere.Store(q.WroteEnd())
	q.commitFrom = q.committedWhere.Load()
	if mf := q.Last(); mf != nil {
		q.commitFrom = mf.FileFrom
	}
	q.buffers = true
}

// Commit writes everything from the write buffers to the files and shows it to readers. Files without a buffer, those
// for which the pool had none, wait for it as well: readers must not see what lies behind something they do not see. On
// an error committedWhere stays before the bytes that are not in the files.
func (q *FileQueue) Commit() error {
	if !q.buffers {
		return nil
	}
	q.commitMu.Lock()
	defer q.commitMu.Unlock()
	files := q.List()
	first := sort.Search(len(files), func(i int) bool { return files[i].FileFrom >= q.commitFrom })
	for i, mf := range files[first:] {
		if i > 0 {
			q.commitFrom = mf.FileFrom
		}
		if mf.Buffered && !mf.committed() {
			if !mf.Acquire() {
				return ErrFileGone
			}
			err := mf.commit()
			mf.Release()
			if err != nil {
				return err
			}
		}
		read := mf.ReadPosition()
		q.committedWhere.Store(mf.FileFrom + read)
		if read < mf.Size {
			break
		}
	}
	return nil
}

// Add puts a new file at the end of the list. An empty queue starts with it: what lies before it counts as flushed.
func (q *FileQueue) Add(mf *File) {
	q.mu.Lock()
	defer q.mu.Unlock()
	old := q.List()
	if len(old) == 0 {
		q.flushedWhere.Store(mf.FileFrom)
		q.committedWhere.Store(mf.FileFrom)
	}
	files := append(slices.Clone(old), mf)
	q.files.Store(&files)
}

// Flush makes written bytes durable. leastPages > 0 leaves a last part of fewer dirty pages alone; 0 flushes all. On an
// error flushedWhere stays before the bytes whose fate is unknown.
func (q *FileQueue) Flush(leastPages int) error {
	q.flushMu.Lock()
	defer q.flushMu.Unlock()
	if q.Flushed == nil {
		return q.flushFiles(leastPages)
	}
	boundary := q.Boundary()
	if err := q.flushFiles(leastPages); err != nil {
		return err
	}
	return q.Flushed(q.flushedWhere.Load(), boundary)
}

func (q *FileQueue) flushFiles(leastPages int) error {
	for {
		where := q.flushedWhere.Load()
		mf := q.Find(where)
		if mf == nil {
			if mf = q.After(where); mf == nil {
				return nil
			}
		}
		timestamp := mf.readTimestamp()
		full := mf.ReadPosition() == mf.Size
		if !full && leastPages > 0 && mf.dirtyPages() < int64(leastPages) || !mf.Acquire() {
			return nil
		}
		err := mf.flush()
		flushed := mf.FileFrom + mf.flushedPosition.Load()
		mf.Release()
		if err != nil {
			return err
		}
		q.flushedWhere.Store(flushed)
		if leastPages == 0 && timestamp != 0 {
			q.storeTimestamp.Store(timestamp)
		}
		if !full {
			return nil
		}
	}
}

// SetEnd declares everything below offset as written and flushed and everything behind it as unused: recovery, when it
// has found the end and knows that the bytes behind it are zero. Files behind are deleted.
func (q *FileQueue) SetEnd(offset int64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	var keep, drop []*File
	for _, mf := range q.List() {
		if mf.FileFrom > offset || (mf.FileFrom == offset && len(keep) > 0) {
			drop = append(drop, mf)
		} else {
			keep = append(keep, mf)
		}
	}
	q.files.Store(&keep)
	var errs []error
	for _, mf := range drop {
		errs = append(errs, mf.Destroy())
	}
	if len(drop) > 0 {
		errs = append(errs, q.FS.SyncDir(q.Dir))
	}
	for _, mf := range keep {
		if mf.Contains(offset) {
			mf.SetPosition(offset - mf.FileFrom)
		} else {
			mf.SetPosition(mf.Size)
		}
	}
	q.flushedWhere.Store(min(offset, q.MaxOffset()))
	return errors.Join(errs...)
}

// DeleteLeading deletes files from the front as long as expired says so, at most limit and never the last one.
// deleted names them.
func (q *FileQueue) DeleteLeading(limit int, expired func(mf *File) bool) (deleted []string, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	files := q.List()
	n := 0
	for n < len(files)-1 && n < limit && files[n].committed() && expired(files[n]) {
		n++
	}
	if n == 0 {
		return nil, nil
	}
	keep := slices.Clone(files[n:])
	q.files.Store(&keep)
	for _, mf := range files[:n] {
		deleted = append(deleted, mf.Path)
		err = errors.Join(err, mf.Destroy())
	}
	// A file that came back after a crash would be one that the queues and the index know nothing of any more.
	if syncErr := q.FS.SyncDir(q.Dir); syncErr != nil {
		err = errors.Join(err, fmt.Errorf("store: %w", syncErr))
	}
	return deleted, err
}

// Close drops the references of the queue; mappings go with their last reader.
func (q *FileQueue) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, mf := range q.List() {
		mf.ReleaseNow()
	}
	q.files.Store(new([]*File))
}

// RemoveOffsetFiles removes our files from a directory, and the directory if nothing else is in it.
func RemoveOffsetFiles(fs vfs.FS, dir string) error {
	files, err := ListOffsetFiles(fs, dir)
	for _, f := range files {
		err = errors.Join(err, fs.Remove(f.Path))
	}
	if names, listErr := fs.List(dir); listErr == nil && len(names) == 0 {
		err = errors.Join(err, fs.Remove(dir))
	}
	return err
}
