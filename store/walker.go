package store

import (
	"fmt"

	"skylark/codec"
)

// logWalker goes through the records of the CommitLog in order. It holds a reference of the file it is in, so the
// slices of the record it stands at stay valid until the next call.
type logWalker struct {
	cl *commitLog
	at PhyOffset // of the next record
	mf *mappedFile
	// stay keeps the walker in its file, so that the slices of earlier records of it stay valid, too.
	stay bool
	// hurried has it answer errWouldWait at damage, instead of reading its way past.
	hurried bool
	// written is the end of the log when this process began to write: what lies before may have to come from the disk.
	written PhyOffset
	warmTo  PhyOffset // looked at for being in memory
	needs   PhyOffset // end of a record at at that the end of a walk has cut, see cuts
}

// walkFrom returns a walker that stands at p, in a log that is not in memory yet.
func (cl *commitLog) walkFrom(p PhyOffset) logWalker {
	return logWalker{cl: cl, at: p, written: cl.wroteEnd()}
}

const (
	// walkAheadBytes are read in at once when a walk comes to a part of the log that is not in memory.
	walkAheadBytes = 1 << 20
	// walkHotBytes behind the end of the log are in memory, if this process wrote them.
	walkHotBytes = 64 << 20
)

// warm makes sure that no record of the next stretch causes a page fault, which would stop a thread of the scheduler.
// limit is the end of what can be read in the file.
func (w *logWalker) warm(pos, limit int64) {
	if w.at < w.warmTo || w.at >= w.written && int64(w.cl.maxOffset()-w.at) < walkHotBytes {
		return
	}
	n := min(walkAheadBytes, limit-pos)
	w.warmTo = w.at + PhyOffset(n)
	if w.mf.resident(pos, n) {
		return
	}
	if err := w.mf.prefetch(pos, n); err != nil {
		w.cl.o.Log.Debug("no read-ahead", "file", w.mf.path, "err", err)
	}
}

// release lets go of the file. The walker can go on.
func (w *logWalker) release() {
	if w.mf != nil {
		w.mf.Release()
		w.mf = nil
	}
}

// enter makes the file that holds w.at current. Where a file is missing, because it expired or was lost, w.at moves to
// the start of the next one. false: there is nothing behind w.at.
func (w *logWalker) enter() bool {
	if w.mf != nil && w.mf.contains(int64(w.at)) {
		return true
	}
	if w.mf != nil && w.stay {
		return false
	}
	w.release()
	for {
		mf := w.cl.files.find(int64(w.at))
		if mf == nil {
			if mf = w.cl.files.after(int64(w.at)); mf == nil {
				return false
			}
			w.at = PhyOffset(mf.fileFrom)
		}
		if mf.Acquire() {
			w.mf = mf
			return true
		}
		w.at = PhyOffset(mf.fileFrom + mf.size) // deleted this moment
	}
}

// cuts tells that a walk to limit would end within the record at pos, and notes where that record ends: what is confirmed
// by others ends anywhere (ConfirmTo). wrote is the end of what can be read.
func (w *logWalker) cuts(pos, limit, wrote int64) bool {
	if wrote-pos < codec.BlankRecordBytes {
		return false
	}
	size, _ := codec.RecordSize(w.mf.data()[pos:wrote])
	if size <= 0 || int64(size) > wrote-pos || pos+int64(size) <= limit {
		return false
	}
	w.needs = w.at + PhyOffset(size)
	return true
}

// next reads the record at w.at into d, but for the tagsCode, and moves on; false: everything before end is done. What
// cannot be a record is an error, and the walker stands behind it then.
func (w *logWalker) next(end PhyOffset, d *dispatchRecord) (bool, error) {
	for w.at < end && w.enter() && w.at < end {
		pos := int64(w.at) - w.mf.fileFrom
		limit := min(w.mf.readPosition(), int64(end)-w.mf.fileFrom)
		if pos >= limit {
			return false, nil
		}
		fileEnd := PhyOffset(w.mf.fileFrom + w.mf.size)
		if w.mf.size-pos < codec.BlankRecordBytes {
			w.at = fileEnd
			continue
		}
		if wrote := w.mf.readPosition(); limit < wrote && w.cuts(pos, limit, wrote) {
			return false, nil
		}
		w.warm(pos, limit)
		b := w.mf.data()[pos:limit:limit]
		if d.read(b, w.at) {
			w.at += PhyOffset(d.size)
			return true, nil
		}
		rec, err := codec.ParseRecord(b, false)
		if err != nil {
			return false, w.skipDamage(end, err)
		}
		if rec.IsBlank() {
			w.at = fileEnd
			continue
		}
		d.from(&rec, w.at)
		w.at += PhyOffset(rec.TotalSize)
		return true, nil
	}
	return false, nil
}

// skipDamage moves past the bytes at w.at, which are no record, and returns cause with their place. It stays where it is
// if the files cannot be read.
func (w *logWalker) skipDamage(end PhyOffset, cause error) error {
	if w.hurried {
		return errWouldWait
	}
	bad, fileEnd := int64(w.at), w.mf.fileFrom+w.mf.size
	next, err := w.cl.damageEnd(bad, min(max(int64(end), w.cl.recordBoundary()), fileEnd))
	if ignoreNotExist(err) != nil {
		return err
	}
	if w.at = PhyOffset(next); err != nil { // the file has expired
		w.at = PhyOffset(fileEnd)
	}
	return fmt.Errorf("%w: %s at %d: %w", ErrCorrupt, w.mf.path, bad, cause)
}

// seek moves the walker to a record boundary, and lets go of its file, which may have been replaced.
func (w *logWalker) seek(p PhyOffset) {
	w.release()
	w.at, w.warmTo, w.needs = p, 0, 0
}
