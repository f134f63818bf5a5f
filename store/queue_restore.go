package store

import (
	"errors"
	"maps"
	"math"
)

// restore gives every record that consumers may see (confirmScan) its entry. After a crash the queues first drop what they
// have of the inspected part. A queue that lacks more, down to a deleted tree, is filled by a walk from its first missing
// entry on.
func (t *consumeQueueTable) restore(r queueRecovery) (none recoveredQueues, err error) {
	t.foreign = r.foreign
	if err := t.load(); err != nil {
		return none, err
	}
	maxPhy, err := t.recover(r.clean)
	if err != nil {
		return none, err
	}
	if t.cl.files.last() == nil { // a new store, or a slave that has dropped its log
		return none, errors.Join(t.destroy(), t.rebuild(false, 0))
	}
	checked := r.inspected
	t.repairLog = func(from PhyOffset) error {
		to := checked
		checked = min(from, checked)
		return r.repairLog(int64(from), int64(to))
	}
	shown, err := t.dispatchEnd(r, maxPhy)
	if err != nil {
		return none, err
	}
	marks := make(map[queueKey]queueMark)
	maps.Copy(marks, r.lostEnds)
	for k, mark := range t.loaded.queues {
		if mark.maxOffset >= marks[k].maxOffset {
			marks[k] = mark
		}
	}
	t.loaded.queues = marks
	if err = t.rebuild(r.clean, shown.end); err == nil && len(r.lostEnds) > 0 {
		err = t.flush(manyWorkers()) // the log cannot tell those ends again
	}
	shown.marksMoved = t.marksMoved.Swap(false) || len(r.lostEnds) > 0
	return shown, err
}

// dispatchEnd dispatches the end of the log. The queues have it up to maxPhy.
func (t *consumeQueueTable) dispatchEnd(r queueRecovery, maxPhy PhyOffset) (none recoveredQueues, err error) {
	scan := confirmScan{recoveredQueues: recoveredQueues{end: r.inspected}, dispatch: t.dispatch, to: math.MaxInt64}
	if t.o.ConfirmedOnly {
		scan.to = max(maxPhy, PhyOffset(t.checkpoint.confirmPhyOffset.Load()))
	}
	if r.clean || r.rebuild {
		scan.from, scan.end = maxPhy, max(min(r.inspected, maxPhy), t.cl.minOffset())
	} else if err := t.truncate(r.inspected); err != nil {
		return none, err
	}
	if err := t.replay(scan.end, t.cl.maxOffset(), scan.record); err != nil {
		return none, err
	}
	if !scan.withheld {
		scan.end = t.cl.maxOffset()
	}
	return scan.recoveredQueues, t.truncate(scan.end)
}

// replay calls f with the records of [from, end), after it has had their damage dealt with.
func (t *consumeQueueTable) replay(from, end PhyOffset, f func(d *dispatchRecord) error) error {
	log := newLogReader(t.o, false)
	if from = max(from, t.cl.minOffset()); from < end && !log.intact(int64(from)) {
		from = PhyOffset(log.files.fileStart(int64(from))) // it may come from a damaged entry
	}
	log.files.close()
	if err := t.repairLog(from); err != nil {
		return err
	}
	w := t.cl.walkFrom(from)
	defer w.release()
	var d dispatchRecord
	for {
		ok, err := w.next(end, &d)
		if err != nil || !ok {
			return err
		}
		d.setTagsCode(t.o)
		if err := f(&d); err != nil {
			return err
		}
	}
}

// confirmScan dispatches of the records that recovery finds those that consumers saw before, and no others
// (Options.ConfirmedOnly; Java recoverNormally and recoverAbnormally in controller mode). A replica does not know by itself
// what of the end of its log is confirmed: its master may cut it.
//
// What they saw is what the checkpoint says (confirmPhyOffset, as in Java), at most a second or two old after a crash, or
// what the queues have on the disk, if that is more: an entry is made of what is confirmed only. Java keeps those entries
// as well.
type confirmScan struct {
	recoveredQueues
	dispatch func(d *dispatchRecord) error
	to       PhyOffset // what may be shown
	from     PhyOffset // records before it have their entries, or belong to deleted topics
}

func (c *confirmScan) record(d *dispatchRecord) error {
	end := d.phyOffset + PhyOffset(d.size)
	c.lastAt, c.lastTimestamp = d.phyOffset, d.storeTimestamp
	if c.withheld = c.withheld || end > c.to; c.withheld {
		return nil
	}
	c.end, c.storeTimestamp = end, d.storeTimestamp
	if d.phyOffset < c.from {
		return nil
	}
	return c.dispatch(d)
}
