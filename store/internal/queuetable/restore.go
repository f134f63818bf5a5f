package queuetable

import (
	"cmp"
	"errors"
	"maps"
	"math"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// Restore gives every record that consumers may see (confirmScan) its entry. After a crash the queues first drop what they
// have of the inspected part, unless complete marks vouch for it. A queue that lacks more, down to a deleted tree, is filled
// by a walk from its first missing entry on.
func (t *Table) Restore(r queue.Recovery) (none queue.Recovered, err error) {
	defer func() { t.restored, err = true, cmp.Or(err, t.readErrorSince(nil)) }()
	t.foreign, t.loaded, t.recovering, t.lostBefore = r.Foreign, r.Marks, true, r.LostBefore
	t.deleted.replace(r.Marks.Deleted)
	t.flushedTo.Store(r.Marks.Dispatched)
	if err = t.backend.Purge(); err == nil && !t.adoptMarks(r) {
		err = t.recover(r.Clean)
	}
	if err != nil {
		return none, err
	}
	t.dispatchLiving = t.livingDispatch()
	if t.cl.Files.Last() == nil { // a new store, or a slave that has dropped its log
		return none, errors.Join(t.destroy(), t.rebuild(false, 0))
	}
	checked, repairLog := r.Inspected, r.RepairLog
	t.repairLog = func(from codec.PhyOffset) error {
		to := checked
		checked = min(from, checked)
		return repairLog(int64(from), int64(to))
	}
	shown, err := t.dispatchEnd(r, t.maxPhyOffset())
	if err != nil {
		return none, err
	}
	marks := make(map[base.QueueKey]checkpoint.QueueMark)
	maps.Copy(marks, r.LostEnds)
	for k, mark := range t.loaded.Queues {
		if mark.MaxOffset >= marks[k].MaxOffset {
			marks[k] = mark
		}
	}
	t.loaded.Queues = marks
	if err := t.rebuild(r.Clean, shown.End); err != nil {
		return none, err
	}
	shown.Unexpired = t.setOffsets()
	t.preload()
	if len(r.LostEnds) > 0 || r.Clean && t.bufferedBytes.Load() > 0 { // the next start would not make these entries again
		err = t.FlushAll(0)
	}
	shown.MarksMoved = t.marksMoved.Swap(false) || len(r.LostEnds) > 0
	return shown, err
}

// dispatchEnd dispatches the end of the log. The queues have it up to maxPhy.
func (t *Table) dispatchEnd(r queue.Recovery, maxPhy codec.PhyOffset) (none queue.Recovered, err error) {
	scan := confirmScan{Recovered: queue.Recovered{End: r.Inspected}, dispatch: t.dispatch, to: math.MaxInt64,
		flushedMillis: t.checkpoint.LogTime()}
	if t.o.ConfirmedOnly {
		scan.to = max(maxPhy, codec.PhyOffset(t.checkpoint.Confirmed()))
	}
	if r.Clean || r.Rebuild {
		scan.from, scan.End = maxPhy, max(min(r.Inspected, maxPhy), t.cl.MinOffset())
	} else if !t.complete.Load() {
		if err := t.truncate(r.Inspected); err != nil {
			return none, err
		}
	}
	if r.Clean && !r.Rebuild {
		scan.dispatch = t.dispatchLiving
	}
	t.replayedAll = max(scan.End, scan.from) <= t.cl.MinOffset()
	if err := t.replay(scan.End, t.cl.MaxOffset(), scan.record); err != nil {
		return none, err
	}
	if !scan.Withheld {
		scan.End = t.cl.MaxOffset()
	}
	return scan.Recovered, t.truncate(scan.End)
}

// replay calls f with the records of [from, end), after it has had their damage dealt with.
func (t *Table) replay(from, end codec.PhyOffset, f func(d *record.Dispatch) error) error {
	log := commitlog.NewReader(t.o, record.CheckLengths)
	if from = max(from, t.cl.MinOffset()); from < end && !log.Intact(int64(from)) {
		from = codec.PhyOffset(log.Files.FileStart(int64(from))) // it may come from a damaged entry
	}
	log.Files.Close()
	if !t.restored {
		if err := t.repairLog(from); err != nil {
			return err
		}
	}
	return t.cl.Each(from, end, t.restored, func(d *record.Dispatch) error { // after the start, damage is the scrubber's
		d.SetTagsCode(t.o)
		return f(d)
	})
}

// confirmScan dispatches of the records that recovery finds those that consumers saw before, and no others
// (Options.ConfirmedOnly; Java recoverNormally and recoverAbnormally in controller mode). A replica does not know by itself
// what of the end of its log is confirmed: its master may cut it.
//
// What they saw is what the checkpoint says (ConfirmPhyOffset, as in Java), at most a second or two old after a crash, or
// what the queues have on the disk, if that is more: an entry is made of what is confirmed only. Java keeps those entries
// as well.
type confirmScan struct {
	queue.Recovered
	dispatch func(d *record.Dispatch) error
	to       codec.PhyOffset // what may be shown
	from     codec.PhyOffset // records before it have their entries, or belong to deleted topics
	// flushedMillis is the checkpoint's time of the log, which stands in for that of a copy.
	flushedMillis int64
}

func (c *confirmScan) record(d *record.Dispatch) error {
	end := d.PhyOffset + codec.PhyOffset(d.Size)
	if c.LastAt = d.PhyOffset; d.Copied {
		c.LastTimestamp = max(c.LastTimestamp, c.flushedMillis)
	} else {
		c.LastTimestamp = d.StoreTimestamp
	}
	if c.Withheld = c.Withheld || end > c.to; c.Withheld {
		return nil
	}
	if c.End = end; !d.Copied {
		c.StoreTimestamp = d.StoreTimestamp
	}
	if d.PhyOffset < c.from {
		return nil
	}
	return c.dispatch(d)
}
