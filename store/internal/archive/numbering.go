package archive

import (
	"errors"
	"math"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// queueEnd is the next offset of a queue, as of the end of its last archived record.
type queueEnd struct {
	next int64
	asOf codec.PhyOffset
}

// ResumeNumbering makes the queues whose messages are all older than this replica's log continue behind them. Only a
// master does that for a tier, which may hold messages that a failover has lost.
func (a *Archive) ResumeNumbering(master bool) error {
	if !master || a.Idle() {
		return nil
	}
	ends := a.missingEnds()
	if err := a.passOrphans(ends); err != nil {
		a.local.Log.Warn("the log could not be searched for records of deleted topics", "err", err)
	}
	var err error
	for k, end := range ends {
		err = errors.Join(err, a.local.Queues.StartAt(k, end.next, end.asOf))
	}
	return err
}

// missingEnds are the ends of the archived queues that the store lacks.
func (a *Archive) missingEnds() map[base.QueueKey]queueEnd {
	ends := make(map[base.QueueKey]queueEnd)
	for _, k := range a.catalog.keys() {
		if cq := a.local.Queues.Lookup(k.Topic, k.QueueID); cq != nil {
			_, end := cq.Bounds()
			if _, more := a.catalog.from(k, end); !more || a.hadRecords(k) {
				continue
			}
		}
		spans := a.catalog.spans(k, math.MaxInt64)
		if len(spans) == 0 || !a.o.Policy(k.Topic).Known {
			continue
		}
		last := spans[len(spans)-1]
		if asOf := codec.PhyOffset(last.endPhy); asOf <= a.local.Dispatched() && asOf > a.local.Queues.Deletions()[k.Topic] {
			ends[k] = queueEnd{last.To, asOf}
		}
	}
	return ends
}

// passOrphans moves ends behind the records that the log still has of their queues. A start after a crash dispatches those
// again, and would leave out new ones with the same offsets. It reads the log only behind an archived record that is there
// without its queue, as after Java's broker has deleted a topic, so an ordinary takeover does not wait for it.
func (a *Archive) passOrphans(ends map[base.QueueKey]queueEnd) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	to := a.local.Dispatched()
	from := to
	for _, end := range ends {
		if end.asOf > a.local.CommitLog.MinOffset() {
			from = min(from, end.asOf)
		}
	}
	if from == to {
		return nil
	}
	// After a failover no record need begin at from.
	w := a.local.CommitLog.WalkFrom(from - from%codec.PhyOffset(a.local.MappedFileSizeCommitLog))
	defer w.Release()
	var d record.Dispatch
	for {
		ok, err := w.Next(to, &d)
		if base.IsCorrupt(err) {
			continue
		}
		if err != nil || !ok {
			return err
		}
		k := base.QueueKey{Topic: string(d.Topic), QueueID: d.QueueID}
		if end, ok := ends[k]; ok && d.Consumable() && d.PhyOffset >= end.asOf {
			end.next = max(end.next, int64(d.QueueOffset)+int64(record.InnerCount(d.Properties)))
			ends[k] = end
		}
	}
}

// hadRecords is false if a queue's end is not known from a record. It may then be a guess, as after Java's RocksDB.
func (a *Archive) hadRecords(k base.QueueKey) bool {
	cq := a.local.Queues.Lookup(k.Topic, k.QueueID)
	if cq == nil {
		return false
	}
	start, end := cq.Bounds()
	if stored := cq.Indexes(); start == end && stored.Len() > 0 {
		return !cq.At(stored.To - 1).IsBlank()
	}
	return start < end
}
