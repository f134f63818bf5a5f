package mapped

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"skylark/internal/vfs"
)

// replacementPrefix begins the name of a file that is about to replace another.
const replacementPrefix = "new."

// Zero clears [from, to) behind the end of a file, on the disk too.
func (mf *File) Zero(from, to int64) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	if from >= to {
		return nil
	}
	if err := mf.Reserve(to); err != nil { // a file of an earlier run is mapped read-only
		return err
	}
	v := mf.view.Load()
	clear(v.bytes[from:to])
	if err := v.Mapping.Sync(from, to-from); err != nil {
		return fmt.Errorf("store: clear %s from %d: %w", mf.Path, from, err)
	}
	return nil
}

// StopFlushes runs f, which moves the end back, while nothing is flushed or committed.
func (q *FileQueue) StopFlushes(f func() error) error {
	q.flushMu.Lock()
	defer q.flushMu.Unlock()
	q.commitMu.Lock()
	defer q.commitMu.Unlock()
	return f()
}

// CutLast makes the last file end at end, calls moved, and clears the rest. It runs within StopFlushes.
func (q *FileQueue) CutLast(end int64, moved func()) error {
	mf := q.Last()
	pos, wrote := end-mf.FileFrom, mf.wrotePosition.Load()
	q.Log.Info("what there is of the last record is cut", "phyOffset", end, "bytes", wrote-pos)
	mf.wrotePosition.Store(pos)
	mf.flushedPosition.Store(min(pos, mf.flushedPosition.Load()))
	q.flushedWhere.Store(min(end, q.flushedWhere.Load()))
	q.committedWhere.Store(end) // also of a file without a buffer: it had committed all of it
	moved()
	if !mf.Buffered {
		return mf.Zero(pos, wrote)
	}
	mf.committedPosition.Store(pos)
	if _, err := mf.out.WriteAt(make([]byte, wrote-pos), pos); err != nil {
		return fmt.Errorf("store: clear %s from %d: %w", mf.Path, pos, err)
	}
	return nil
}

// ReplaceEnd makes offset the end of the queue while it is read. The file in which it lies is copied up to there and takes
// the place of the old one by its name, so that nobody sees bytes change; later files go, the last first: a crash in
// between leaves a whole, longer log. It runs within StopFlushes.
func (q *FileQueue) ReplaceEnd(offset int64, all bool) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	files := q.List()
	n := len(files)
	for n > 0 && (all || files[n-1].FileFrom >= offset) {
		n--
		q.files.Store(new(append([]*File(nil), files[:n]...)))
		if err := files[n].Destroy(); err != nil {
			return err
		}
	}
	keep := append([]*File(nil), files[:n]...)
	if n > 0 && keep[n-1].Contains(offset) {
		old := keep[n-1]
		fresh, err := old.copyTo(offset-old.FileFrom, &q.live)
		if err != nil {
			return err
		}
		keep[n-1] = fresh
		q.files.Store(&keep)
		old.Release()
	}
	if n > 0 {
		q.commitFrom = keep[n-1].FileFrom
	}
	q.committedWhere.Store(offset)
	q.flushedWhere.Store(min(offset, q.flushedWhere.Load()))
	if n == 0 {
		q.flushedWhere.Store(0)
		q.committedWhere.Store(0)
		q.commitFrom = 0 // the next file may lie before those that are gone
	}
	return q.FS.SyncDir(q.Dir)
}

// copyTo makes a file with the first pos bytes of mf and puts it in its place. All of it is durable but the name.
func (mf *File) copyTo(pos int64, live *atomic.Int64) (*File, error) {
	dir, name := path.Split(mf.Path)
	temporary := path.Join(dir, replacementPrefix+name)
	fresh, err := createMappedFile(mf.FS, temporary, mf.FileFrom, mf.Size, live)
	if err != nil {
		return nil, err
	}
	if err = Copy(fresh.Data()[:pos], mf.Data()[:pos]); err == nil {
		err = fresh.view.Load().Mapping.Sync(0, max(pos, 1))
	}
	if err == nil {
		err = mf.FS.Rename(temporary, mf.Path)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("store: copy of %s up to %d: %w", mf.Path, pos, err), fresh.Destroy())
	}
	fresh.Path = mf.Path
	fresh.SetPosition(pos)
	fresh.storeTimestamp.Store(mf.storeTimestamp.Load())
	return fresh, nil
}

// ReplacementPath is where the bytes of a missing file are gathered for Insert.
func (q *FileQueue) ReplacementPath(from int64) string {
	return path.Join(q.Dir, replacementPrefix+OffsetFileName(from))
}

// RemoveReplacements removes those that a crash has left unfinished.
func (q *FileQueue) RemoveReplacements() {
	names, _ := q.FS.List(q.Dir) // Load reports the error
	for _, name := range names {
		if original, ok := strings.CutPrefix(name, replacementPrefix); ok && IsNumberName(original, offsetFileNameDigits) {
			_ = q.FS.Remove(path.Join(q.Dir, name)) // it only takes room
		}
	}
}

// Insert puts a full, durable file into a hole between two others. It expires with the next one.
func (q *FileQueue) Insert(from int64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	files, name := q.List(), path.Join(q.Dir, OffsetFileName(from))
	i := slices.IndexFunc(files, func(mf *File) bool { return mf.FileFrom >= from })
	if i < 1 || files[i].FileFrom == from {
		return ErrFileGone
	}
	if next, err := q.FS.Stat(files[i].Path); err == nil {
		_ = q.FS.Chtimes(q.ReplacementPath(from), next.ModTime()) // else it expires later
	}
	if err := q.FS.Rename(q.ReplacementPath(from), name); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	mf, err := openMappedFile(q.FS, name, from, q.FileSize, &q.live)
	if err != nil { // retention would not know the file
		return errors.Join(err, q.FS.Remove(name))
	}
	q.files.Store(new(slices.Insert(slices.Clone(files), i, mf)))
	_ = q.FS.SyncDir(q.Dir) // after a crash it is fetched again
	return nil
}
