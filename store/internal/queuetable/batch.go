package queuetable

import (
	"math"
	"sync/atomic"

	"skylark/store/internal/base"
	"skylark/store/internal/queue"
)

// batchRange are the queue offsets of a queue of the kind BatchCQ: [min, max) can be consumed. The MinOffset and MaxOffset
// of its Queue, and of its mark, count entries. Offsets of which there is no message have blank entries (see keepPlaces),
// or leave no trace but the next base.
type batchRange struct {
	min, max atomic.Int64
	// from is where the numbering goes on when there is no entry.
	from int64
	// saved is the range of the saved mark.
	saved base.Range
}

// Bounds are the offsets of the queue that can be consumed.
func (cq *Queue) Bounds() (minOffset, maxOffset int64) {
	if b := cq.batch; b != nil {
		return b.min.Load(), b.max.Load()
	}
	return cq.minOffset.Load(), cq.maxOffset.Load()
}

// renumber makes the range that of the entries, after these have changed other than by an append.
func (cq *Queue) renumber() {
	b := cq.batch
	if b == nil {
		return
	}
	if to := cq.maxOffset.Load(); to <= cq.firstStored() {
		b.max.Store(b.from)
	} else if last, ok := cq.batchEntry(to - 1); ok && last.Valid(-1) {
		b.max.Store(last.Next())
	}
	cq.renumberFront()
}

// renumberFront is renumber after MinOffset has moved.
func (cq *Queue) renumberFront() {
	if b, from := cq.batch, cq.minOffset.Load(); b == nil {
		return
	} else if from >= cq.maxOffset.Load() {
		b.min.Store(b.max.Load())
	} else if first, ok := cq.batchEntry(from); ok && first.Valid(-1) {
		b.min.Store(min(first.Base, b.max.Load()))
	}
}

// batchEntry reads the i-th entry; false when it is not there. It may wait for the disk.
func (cq *Queue) batchEntry(i int64) (queue.Entry, bool) {
	var b [queue.EntryBytes]byte
	ok := cq.readEntry(i, b[:])
	return queue.DecodeEntry(b[:]), ok
}

// position is the index of the entry that holds the message at a queue offset, or of the first behind it; the number of
// entries if there is none. It may wait for the disk.
func (cq *Queue) position(q int64) int64 {
	from, to := max(cq.minOffset.Load(), cq.firstStored()), cq.maxOffset.Load()
	for from < to {
		mid := from + (to-from)/2
		// An entry that vanishes meanwhile is one of the oldest.
		if e, ok := cq.batchEntry(mid); !ok || e.Next() <= q {
			from = mid + 1
		} else {
			to = mid
		}
	}
	return to
}

// EntryOf is the entry of the message at a queue offset, false when there is none. It may wait for the disk.
func (cq *Queue) EntryOf(q int64) (queue.Ref, bool) {
	if cq.batch == nil {
		return cq.Entry(q)
	}
	e, ok := cq.batchEntry(cq.position(q))
	return e.Ref, ok && e.Base <= q
}

// offsetAt is the queue offset of the first message of the i-th entry; behind the last one the end of the queue.
func (cq *Queue) offsetAt(i int64) int64 {
	if cq.batch == nil {
		return i
	}
	if e, ok := cq.batchEntry(i); ok && i < cq.maxOffset.Load() {
		return e.Base
	}
	return cq.batch.max.Load()
}

// appendBatch adds the entry of a record. As with Queue.append one that is there already changes nothing, a base of
// 0 in a queue that has entries means that the topic was made anew, and any other base before the end is errQueueOrder. A
// base beyond the end is taken.
func (cq *Queue) appendBatch(e *queue.Entry) error {
	b := cq.batch
	if e.End() <= cq.maxPhy.Load() {
		return nil
	}
	if end := b.max.Load(); e.Base < end {
		if e.Base != 0 {
			return orderError(cq, e.Base, end)
		}
		if err := cq.restart(); err != nil {
			return err
		}
	}
	i := cq.maxOffset.Load()
	var unit [queue.EntryBytes]byte
	e.Put(unit[:])
	if err := cq.entries.append(unit[:]); err != nil {
		return err
	}
	if b.min.Load() == b.max.Load() {
		b.min.Store(e.Base)
	}
	cq.publish(e.Ref, i)
	b.max.Store(e.Next())
	return nil
}

// keepPlaces writes a blank entry for each offset that is missing before e, since each may have been a record of its own.
// Readers wait at these as in a plain queue, and a batch that comes back from a replica gets its entry in all of its places.
// After an error it can be called again.
func (cq *Queue) keepPlaces(e *queue.Entry) error {
	b, from, last := cq.batch, cq.batch.max.Load(), cq.maxPhy.Load()
	if e.Base <= from || e.End() <= last {
		return nil
	} else if last < 0 { // most queues without records have merely expired
		from = max(from, e.Base-cq.entries.part.FileBytes(cq.topic.table.o)/cq.unit())
	}
	if last < 0 && !cq.mayLackFront(e.PhyOffset) || e.Base-from > maxHoleEntries {
		return nil
	}
	blank := queue.Entry{Ref: queue.Ref{PhyOffset: max(last, 0), Size: queue.BlankEntrySize},
		StoreTimestamp: e.StoreTimestamp, Count: 1}
	var unit [queue.EntryBytes]byte
	for blank.Base = from; blank.Base < e.Base; blank.Base++ {
		blank.Put(unit[:])
		if err := cq.entries.append(unit[:]); err != nil {
			return err
		}
		if i := cq.maxOffset.Add(1); last < 0 {
			cq.minOffset.Store(i)
			b.min.Store(blank.Next())
		}
		b.max.Store(blank.Next())
	}
	return nil
}

// mayLackFront tells that a batch queue needs places before its first record, which is at an offset unless that is not
// positive. Its entries are numbered in turn, so it cannot get them later as a plain queue does.
func (cq *Queue) mayLackFront(first int64) bool {
	if first <= 0 {
		first = math.MaxInt64
	}
	return cq.batch != nil && cq.topic.table.lostBefore(first)
}
