package store

import (
	"errors"
	"fmt"
	"math"
	"path"

	"skylark/codec"
	"skylark/internal/vfs"
)

// divergedDirPrefix begins the names of the directories in RootDir that take what a slave had and its master had not. They
// may hold the only copy of messages, so nothing here deletes them.
const divergedDirPrefix = "diverged-"

// recordStart is MessageStore.RecordStart that also tells the store time of the record before, 0 if that is in another file.
func (cl *commitLog) recordStart(p PhyOffset) (start PhyOffset, before int64, err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	mf := cl.files.find(int64(p))
	if mf == nil || !mf.Acquire() {
		if end := cl.wroteEnd(); p >= end {
			return end, 0, nil
		}
		return 0, 0, fmt.Errorf("store: no commit log file holds %d", p)
	}
	defer mf.Release()
	data, wrote := mf.data(), mf.wrotePosition.Load()
	for pos := int64(0); ; {
		at := PhyOffset(mf.fileFrom + pos)
		if wrote-pos < codec.BlankRecordBytes {
			return at, before, nil
		}
		size, magic := codec.RecordSize(data[pos:wrote])
		next := pos + int64(size)
		if magic == codec.MagicBlank || size < codec.BlankRecordBytes || next > wrote || at+PhyOffset(size) > p {
			return at, before, nil
		}
		if size >= codec.MinRecordBytes {
			_, before = recordPlace(data[pos:wrote])
		}
		pos = next
	}
}

// keepCut puts what is cut from p on aside: the tail of the file that stays is copied, later files are moved. A crash after
// it leaves a log that ends at the file of p; an error leaves everything as it was, or with some files moved already.
func (cl *commitLog) keepCut(p PhyOffset) error {
	dir := path.Join(cl.o.RootDir, fmt.Sprintf("%s%d-%d", divergedDirPrefix, p, cl.o.Clock.Millis()))
	if err := vfs.MkdirAllSync(cl.o.FS, dir); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	files := cl.files.list()
	for i := len(files) - 1; i >= 0; i-- { // the last first: what a crash leaves has no hole
		mf := files[i]
		pos := max(int64(p)-mf.fileFrom, 0)
		n := mf.wrotePosition.Load() - pos
		if n <= 0 {
			continue
		}
		var err error
		if pos == 0 {
			err = cl.o.FS.Rename(mf.path, path.Join(dir, path.Base(mf.path)))
		} else {
			err = cl.copyTail(mf, pos, n, path.Join(dir, offsetFileName(mf.fileFrom+pos)))
		}
		if err != nil {
			return fmt.Errorf("store: %s put aside from %d on: %w", mf.path, pos, err)
		}
		cl.o.Truncated(mf.path, pos, n, "the master's log differs")
	}
	cl.o.Log.Error("what the master does not have is kept, remove it when nobody needs it", "dir", dir, "phyOffset", p)
	return errors.Join(cl.o.FS.SyncDir(dir), cl.o.FS.SyncDir(cl.files.dir))
}

// copyTail copies n bytes of a file from pos on to a new file.
func (cl *commitLog) copyTail(mf *mappedFile, pos, n int64, name string) error {
	if !mf.Acquire() {
		return errFileGone
	}
	defer mf.Release()
	f, err := cl.o.FS.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(mf.data()[pos:pos+n], 0)
	return errors.Join(err, f.Sync(), f.Close())
}

// cutFiles makes p the end of the files of the log and of those who write them; all: no file stays.
func (cl *commitLog) cutFiles(p PhyOffset, all bool) error {
	q := cl.files
	cl.putLock.Lock()
	defer cl.putLock.Unlock()
	q.flushMu.Lock()
	defer q.flushMu.Unlock()
	q.commitMu.Lock()
	defer q.commitMu.Unlock()
	cl.active.Store(nil)
	err := q.replaceEnd(int64(p), all)
	last := q.last()
	cl.active.Store(last)
	cl.alloc.rewind(last)
	cl.tail.next = p
	cl.confirmLimit.Store(int64(p))
	if cl.confirmTo.Load() != math.MaxInt64 {
		cl.boundConfirmed(p)
	}
	cl.wasCut()
	return err
}

// cutInPlace takes back the last bytes of the last file, which are committed and were shown to nobody.
func (cl *commitLog) cutInPlace(end PhyOffset) error {
	q := cl.files
	mf := q.last()
	cl.putLock.Lock()
	defer cl.putLock.Unlock()
	q.flushMu.Lock()
	defer q.flushMu.Unlock()
	q.commitMu.Lock()
	defer q.commitMu.Unlock()
	pos, wrote := int64(end)-mf.fileFrom, mf.wrotePosition.Load()
	cl.o.Log.Info("what there is of the last record is cut", "phyOffset", end, "bytes", wrote-pos)
	mf.wrotePosition.Store(pos)
	mf.flushedPosition.Store(min(pos, mf.flushedPosition.Load()))
	q.flushedWhere.Store(min(int64(end), q.flushedWhere.Load()))
	q.committedWhere.Store(int64(end)) // also of a file without a buffer: it had committed all of it
	cl.wasCut()
	if mf.buffered {
		mf.committedPosition.Store(pos)
		if _, err := mf.out.WriteAt(make([]byte, wrote-pos), pos); err != nil {
			return fmt.Errorf("store: clear %s from %d: %w", mf.path, pos, err)
		}
		return nil
	}
	return mf.zero(pos, wrote)
}

// wasCut tells the commit service that the log ends earlier now.
func (cl *commitLog) wasCut() {
	if s, ok := cl.flusher.(*commitRealTimeService); ok {
		s.cut()
	}
}

// rewind makes the files behind last unmade again; last is nil for all.
func (s *allocateMappedFileService) rewind(last *mappedFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken = -1
	if last != nil {
		s.taken = last.fileFrom
	}
}
