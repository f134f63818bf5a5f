package commitlog

import (
	"fmt"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/record"
)

// Walker goes through the records of the CommitLog in order. It holds a reference of the file it is in, so the
// slices of the record it stands at stay valid until the next call.
type Walker struct {
	cl *Log
	At codec.PhyOffset // of the next record
	mf *mapped.File
	// Stay keeps the walker in its file, so that the slices of earlier records of it stay valid, too.
	Stay bool
	// Hurried has it answer base.ErrWouldWait at damage, instead of reading its way past.
	Hurried bool
	// Written is the end of the log when this process began to write: what lies before may have to come from the disk.
	Written codec.PhyOffset
	warmTo  codec.PhyOffset // looked at for being in memory
	Needs   codec.PhyOffset // end of a record at at that the end of a walk has cut, see cuts
}

// WalkFrom returns a walker that stands at p, in a log that is not in memory yet.
func (cl *Log) WalkFrom(p codec.PhyOffset) Walker {
	return Walker{cl: cl, At: p, Written: cl.WroteEnd()}
}

const (
	// walkAheadBytes are read in at once when a walk comes to a part of the log that is not in memory.
	walkAheadBytes = 1 << 20
	// walkHotBytes behind the end of the log are in memory, if this process wrote them.
	walkHotBytes = 64 << 20
)

// warm makes sure that no record of the next stretch causes a page fault, which would stop a thread of the scheduler.
// limit is the end of what can be read in the file.
func (w *Walker) warm(pos, limit int64) {
	if w.At < w.warmTo || w.At >= w.Written && int64(w.cl.MaxOffset()-w.At) < walkHotBytes {
		return
	}
	n := min(walkAheadBytes, limit-pos)
	w.warmTo = w.At + codec.PhyOffset(n)
	if w.mf.Resident(pos, n) {
		return
	}
	if err := w.mf.Prefetch(pos, n); err != nil {
		w.cl.Settings.Log.Debug("no read-ahead", "file", w.mf.Path, "err", err)
	}
}

// Release lets go of the file. The walker can go on.
func (w *Walker) Release() {
	if w.mf != nil {
		w.mf.Release()
		w.mf = nil
	}
}

// enter makes the file that holds w.at current. Where a file is missing, because it expired or was lost, w.at moves to
// the start of the next one. false: there is nothing behind w.at.
func (w *Walker) enter() bool {
	if w.mf != nil && w.mf.Contains(int64(w.At)) {
		return true
	}
	if w.mf != nil && w.Stay {
		return false
	}
	w.Release()
	for {
		mf := w.cl.Files.Find(int64(w.At))
		if mf == nil {
			if mf = w.cl.Files.After(int64(w.At)); mf == nil {
				return false
			}
			w.At = codec.PhyOffset(mf.FileFrom)
		}
		if mf.Acquire() {
			w.mf = mf
			return true
		}
		w.At = codec.PhyOffset(mf.FileFrom + mf.Size) // deleted this moment
	}
}

// cuts tells that a walk to limit would end within the record at pos, and notes where that record ends: what is confirmed
// by others ends anywhere (ConfirmTo). wrote is the end of what can be read.
func (w *Walker) cuts(pos, limit, wrote int64) bool {
	if wrote-pos < codec.BlankRecordBytes {
		return false
	}
	size, _ := codec.RecordSize(w.mf.Data()[pos:wrote])
	if size <= 0 || int64(size) > wrote-pos || pos+int64(size) <= limit {
		return false
	}
	w.Needs = w.At + codec.PhyOffset(size)
	return true
}

// Next reads the record at w.at into d, but for the tagsCode, and moves on; false: everything before end is done. What
// cannot be a record is an error, and the walker stands behind it then.
func (w *Walker) Next(end codec.PhyOffset, d *record.Dispatch) (bool, error) {
	for w.At < end && w.enter() && w.At < end {
		pos := int64(w.At) - w.mf.FileFrom
		limit := min(w.mf.ReadPosition(), int64(end)-w.mf.FileFrom)
		if pos >= limit {
			return false, nil
		}
		fileEnd := codec.PhyOffset(w.mf.FileFrom + w.mf.Size)
		if w.mf.Size-pos < codec.BlankRecordBytes {
			w.At = fileEnd
			continue
		}
		if wrote := w.mf.ReadPosition(); limit < wrote && w.cuts(pos, limit, wrote) {
			return false, nil
		}
		w.warm(pos, limit)
		b := w.mf.Data()[pos:limit:limit]
		if !d.Read(b, w.At) {
			rec, err := codec.ParseRecord(b, false)
			if err != nil {
				return false, w.SkipDamage(end, err)
			}
			if rec.IsBlank() {
				w.At = fileEnd
				continue
			}
			d.From(&rec, w.At)
		}
		if d.Copied {
			d.CheckCopy(b)
		}
		w.At += codec.PhyOffset(d.Size)
		return true, nil
	}
	return false, nil
}

// SkipDamage moves past the bytes at w.at, which are no record, and returns cause with their place. It stays where it is
// if the files cannot be read.
func (w *Walker) SkipDamage(end codec.PhyOffset, cause error) error {
	if w.Hurried {
		return base.ErrWouldWait
	}
	bad, fileEnd := int64(w.At), w.mf.FileFrom+w.mf.Size
	next, err := w.cl.DamageEnd(bad, min(max(int64(end), w.cl.RecordBoundary()), fileEnd))
	if base.IgnoreNotExist(err) != nil {
		return err
	}
	if w.At = codec.PhyOffset(next); err != nil { // the file has expired
		w.At = codec.PhyOffset(fileEnd)
	}
	return fmt.Errorf("%w: %s at %d: %w", base.ErrCorrupt, w.mf.Path, bad, cause)
}

// Seek moves the walker to a record boundary, and lets go of its file, which may have been replaced.
func (w *Walker) Seek(p codec.PhyOffset) {
	w.Release()
	w.At, w.warmTo, w.Needs = p, 0, 0
}

// Each visits the records in [from, to) up to the first error. The caller catches faults.
func (cl *Log) Each(from, to codec.PhyOffset, skipDamage bool, visit func(*record.Dispatch) error) error {
	w := cl.WalkFrom(from)
	defer w.Release()
	var d record.Dispatch
	for {
		ok, err := w.Next(to, &d)
		if skipDamage && base.IsCorrupt(err) {
			continue
		}
		if err != nil || !ok {
			return err
		}
		if err := visit(&d); err != nil {
			return err
		}
	}
}
