package queuefile

import (
	"errors"
	"path"
	"sync"
	"sync/atomic"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

var _ interface {
	queue.Backend
	queue.Mapper
} = (*Files)(nil)

// Files is the backend.
type Files struct {
	o     *base.Settings
	fs    vfs.FS
	roots [3]string // by part

	trashSeq atomic.Int64
	syncMu   sync.Mutex
	syncErr  error // a lasting failure; guarded by syncMu

	mu sync.Mutex
	// unsynced are the changed files; true if the name may be new.
	unsynced     map[segment]bool
	unsyncedDirs map[string]bool
}

// segment names a file.
type segment struct {
	queue.Stream
	from int64
}

// New touches no file.
func New(o *base.Settings) *Files {
	b := &Files{o: o, fs: o.FS, unsynced: map[segment]bool{}, unsyncedDirs: map[string]bool{}}
	for p, name := range dirNames {
		b.roots[p] = path.Join(o.RootDir, name)
	}
	return b
}

func (b *Files) SegmentBytes(p queue.Part) int64            { return p.FileBytes(b.o) }
func (b *Files) BatchSize() int                             { return 2048 }
func (b *Files) Location(s queue.Stream) string             { return s.Dir(b.roots[s.Part]) }
func (b *Files) List(p queue.Part) ([]base.QueueKey, error) { return ListQueues(b.fs, b.roots[p]) }
func (b *Files) Dir() string                                { return b.roots[queue.Entries] }
func (b *Files) Close() error                               { return nil }

func (b *Files) path(f segment) string {
	return b.Location(f.Stream) + "/" + mapped.OffsetFileName(f.from)
}

func (b *Files) Extent(s queue.Stream) (base.Range, error) {
	found, err := mapped.ListOffsetFiles(b.fs, b.Location(s))
	if len(found) == 0 {
		return base.Range{}, err
	}
	return base.Range{From: found[0].From, To: b.fileSet(s).FileEnd(found[len(found)-1].From)}, nil
}

func (b *Files) fileSet(s queue.Stream) *mapped.FileSet {
	return &mapped.FileSet{FS: b.fs, Dir: b.Location(s), FileSize: b.SegmentBytes(s.Part)}
}

func (b *Files) ReadAt(s queue.Stream, dst []byte, pos int64) error {
	files := b.fileSet(s)
	defer files.Close()
	clear(dst)
	return queue.Split(dst, pos, files.FileSize, func(part []byte, from, at int64) error {
		return base.IgnoreNotExist(files.Read(part, from+at))
	})
}

func (b *Files) DataEnd(s queue.Stream, pos int64) (int64, error) {
	files := b.fileSet(s)
	defer files.Close()
	end, err := files.DataEnd(pos)
	return max(end, pos), base.IgnoreNotExist(err)
}

// Mend takes a file of another length for damaged, because the inspection has found the configured length right. Entries
// behind a missing file go too; the log has what they held.
func (b *Files) Mend(s queue.Stream) (extent base.Range, damaged bool, err error) {
	found, err := mapped.ListOffsetFiles(b.fs, b.Location(s))
	size := b.SegmentBytes(s.Part)
	for i, f := range found {
		short := i == len(found)-1 && f.Size > 0 && f.Size < size
		if f.Size != size && !short || f.From%size != 0 || s.Part != queue.Units && extent.To > 0 && f.From != extent.To {
			b.o.Log.Warn("damaged file of a queue removed, the log has its entries", "file", f.Path, "sizeBytes", f.Size)
			damaged, err = true, errors.Join(err, b.remove(f.Path))
			continue
		}
		if short {
			b.o.Log.Warn("short last file grown with zeros", "file", f.Path, "sizeBytes", f.Size, "wantBytes", size)
			damaged, err = true, errors.Join(err, b.edit(segment{s, f.From}, true, func(vfs.File) error { return nil }))
		}
		if extent.To == 0 {
			extent.From = f.From
		}
		extent.To = f.From + size
	}
	return extent, damaged, err
}

func (b *Files) Map(s queue.Stream, from, n int64, writable bool) (mf *mapped.File, err error) {
	if writable {
		err = b.edit(segment{s, from}, false, func(f vfs.File) (err error) {
			if err = f.Allocate(0, n); err == nil { // a store into a page without a block is SIGBUS on a full disk
				mf, err = mapped.MapPart(f, from, n, true)
			}
			return err
		})
		return mf, err
	}
	f, err := b.fs.Open(b.path(segment{s, from}))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return mapped.MapPart(f, from, n, false)
}
