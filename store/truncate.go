package store

import (
	"errors"
	"fmt"
	"math"
	"path"
	"sync/atomic"

	"skylark/internal/vfs"
)

// RecordStart is the start of the last record that begins at p or before, found by a walk through its file; the end of the
// log when p is not before it. It is where a log that differs from another at byte p can be cut.
func (s *MessageStore) RecordStart(p PhyOffset) (PhyOffset, error) {
	start, _, err := s.cl.recordStart(p)
	return start, err
}

// TruncateLog cuts a slave's log at p, the start of a record, because the master's goes on differently there. What is cut
// goes to a directory RootDir/diverged-<p>-<ms>, all of it, and it does not come back after a crash: when TruncateLog
// returns the new end is durable. Consumers, who may hold bytes of what is cut, keep them: the file in which the log ends
// then is written anew. Whoever calls AppendLog calls it. p at the start of the log, or before, empties it (see DropLog).
func (s *MessageStore) TruncateLog(p PhyOffset) error {
	if !s.Following() {
		return ErrNotSlave
	}
	start, before, err := s.cl.recordStart(p)
	switch {
	case err != nil:
		return err
	case start != p:
		return fmt.Errorf("store: the log cannot be cut at %d, a record starts at %d", p, start)
	case p >= s.cl.wroteEnd():
		return nil
	}
	s.log.Warn("commit log is cut where the master's differs", "phyOffset", p, "end", s.cl.wroteEnd())
	if err := s.beginCut(p); err != nil {
		return err
	}
	if err := s.cl.keepCut(p); err != nil {
		return err
	}
	return s.cutLog(p, before)
}

// DropLog empties a slave's log, which has nothing in common with the master's any more, and its queues. keep puts the files
// aside as TruncateLog does.
func (s *MessageStore) DropLog(keep bool) error {
	if !s.Following() {
		return ErrNotSlave
	}
	s.log.Warn("commit log is given up and copied anew", "minPhyOffset", s.cl.minOffset(), "end", s.cl.wroteEnd(),
		"kept", keep)
	if err := s.beginCut(s.cl.minOffset()); err != nil {
		return err
	}
	if keep {
		if err := s.cl.keepCut(s.cl.minOffset()); err != nil {
			return err
		}
	}
	return s.cutLog(-1, 0)
}

// beginCut withdraws the promise that the log is durable behind p, or a crash during the cut would look like a loss.
// Checks and repairs under way are void.
func (s *MessageStore) beginCut(p PhyOffset) error {
	s.queues.Lock()
	s.voidChecks(p)
	s.queues.Unlock()
	if p <= s.cl.minOffset() {
		p = logDropped
	}
	return s.checkpoint.log.limit(int64(p))
}

// voidChecks is called under writeMu before and after the log is cut at p.
func (s *MessageStore) voidChecks(p PhyOffset) {
	s.repairs.forget(offsetRange{int64(p), math.MaxInt64})
	s.cl.cuts.Add(1)
	s.queues.version().Add(1)
}

// cutLog makes p the end of everything; -1 is an empty store. before is the store time of the record before p, ms.
//
// Everybody who works behind the log is held at the place where he takes the next record: the dispatch by its lock, the
// flusher by flushMu, the index by a note that it reads before its next batch. Order of locks: reput.mu, writeMu, putLock,
// flushMu, commitMu, mu.
func (s *MessageStore) cutLog(p PhyOffset, before int64) error {
	s.reput.mu.Lock()
	defer s.reput.mu.Unlock()
	s.queues.Lock()
	err := s.queues.cut(p)
	if err == nil {
		err = s.cl.cutFiles(max(p, 0), p < 0)
	}
	s.reput.cut(max(p, 0))
	s.voidChecks(max(p, 0))
	s.queues.Unlock()
	s.index.cut(max(p, 0))
	s.checkpoint.cut(before)
	return errors.Join(err, s.queues.saveMarks(), s.checkpoint.flush(), s.checkpoint.log.limit(math.MaxInt64))
}

// zero clears [from, to) behind the end of a file, on the disk too.
func (mf *mappedFile) zero(from, to int64) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	if from >= to {
		return nil
	}
	if err := mf.reserve(to); err != nil { // a file of an earlier run is mapped read-only
		return err
	}
	v := mf.view.Load()
	clear(v.bytes[from:to])
	if err := v.mapping.Sync(from, to-from); err != nil {
		return fmt.Errorf("store: clear %s from %d: %w", mf.path, from, err)
	}
	return nil
}

// replaceEnd makes offset the end of the queue while it is read. The file in which it lies is copied up to there and takes
// the place of the old one by its name, so that nobody sees bytes change; later files go, the last first: a crash in
// between leaves a whole, longer log. The caller holds flushMu and commitMu.
func (q *mappedFileQueue) replaceEnd(offset int64, all bool) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	files := q.list()
	n := len(files)
	for n > 0 && (all || files[n-1].fileFrom >= offset) {
		n--
		q.files.Store(new(append([]*mappedFile(nil), files[:n]...)))
		if err := files[n].destroy(); err != nil {
			return err
		}
	}
	keep := append([]*mappedFile(nil), files[:n]...)
	if n > 0 && keep[n-1].contains(offset) {
		old := keep[n-1]
		fresh, err := old.copyTo(offset-old.fileFrom, &q.live)
		if err != nil {
			return err
		}
		keep[n-1] = fresh
		q.files.Store(&keep)
		old.Release()
	}
	if n > 0 {
		q.commitFrom = keep[n-1].fileFrom
	}
	q.committedWhere.Store(offset)
	q.flushedWhere.Store(min(offset, q.flushedWhere.Load()))
	if n == 0 {
		q.flushedWhere.Store(0)
		q.committedWhere.Store(0)
		q.commitFrom = 0 // the next file may lie before those that are gone
	}
	return q.fs.SyncDir(q.dir)
}

// copyTo makes a file with the first pos bytes of mf and puts it in its place. All of it is durable but the name.
func (mf *mappedFile) copyTo(pos int64, live *atomic.Int64) (*mappedFile, error) {
	dir, name := path.Split(mf.path)
	temporary := path.Join(dir, "new."+name)
	fresh, err := createMappedFile(mf.fs, temporary, mf.fileFrom, mf.size, true, live)
	if err != nil {
		return nil, err
	}
	if err = copyMapped(fresh.data()[:pos], mf.data()[:pos]); err == nil {
		err = fresh.view.Load().mapping.Sync(0, max(pos, 1))
	}
	if err == nil {
		err = mf.fs.Rename(temporary, mf.path)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("store: copy of %s up to %d: %w", mf.path, pos, err), fresh.destroy())
	}
	fresh.path = mf.path
	fresh.setPosition(pos)
	fresh.storeTimestamp.Store(mf.storeTimestamp.Load())
	return fresh, nil
}
