package store

import (
	"fmt"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/clock"
)

// logBatch is encoded records of any queues that are put with one lock and one clock read.
type logBatch struct {
	buf   []byte // records one behind the other
	items []batchItem
	epoch uint64 // in which the queues were looked up
}

// batchItem is one record of a logBatch.
type batchItem struct {
	start, end int // in buf
	queueID    int32
	topic      string
	next       *atomic.Int64 // of the queue; nil: it gets no place in one

	// Where it went, or why it did not.
	phyOffset      PhyOffset
	queueOffset    QueueOffset
	storeTimestamp int64
	err            error
}

// putBatch places the records of a batch from the first-th on: n of them, all that fit in one file unless n says less, with
// one store timestamp. Errors are those of put; what was placed before one stays.
func (cl *commitLog) putBatch(b *logBatch, first int) (at placed, n int, err error) {
	since := int64(0)
	for {
		if !cl.putLock.TryLock() {
			if cl.busy() {
				return placed{}, 0, errLogBusy
			}
			if since == 0 {
				since = clock.Steady(cl.o.Clock)
			}
			cl.putLock.Lock()
		}
		at, n, roll, err := cl.placeBatch(b, first)
		cl.putLock.Unlock()
		if roll == nil {
			if since != 0 {
				at.sinceMillis, at.waited = since, true
			}
			return at, n, err
		}
		if since == 0 {
			since = clock.Steady(cl.o.Clock)
		}
		if err := cl.alloc.wait(roll.from); err != nil {
			return placed{}, 0, fmt.Errorf("%w: %w", errNoFile, err)
		}
	}
}

// placeBatch is putBatch under the lock.
func (cl *commitLog) placeBatch(b *logBatch, first int) (at placed, n int, roll *rollNeeded, err error) {
	now := clock.Steady(cl.o.Clock)
	cl.lockedAt.Store(now)
	defer cl.lockedAt.Store(0)
	if err := cl.flags.refusal(flagsUnderLock); err != nil {
		return placed{}, 0, nil, err
	}
	if b.epoch != cl.epoch.Load() {
		return placed{}, 0, nil, errStaleQueue
	}
	items := b.items[first:]
	start := items[0].start
	mf, roll, err := cl.room(int64(items[0].end - start))
	if mf == nil {
		return placed{}, 0, roll, err
	}
	cl.lastTimestamp = max(cl.o.Clock.Millis(), cl.lastTimestamp)
	pos := mf.wrotePosition.Load()
	base := PhyOffset(mf.fileFrom+pos) - PhyOffset(start) // phyOffset of buf[0]
	at = placed{phyOffset: base + PhyOffset(start), storeTimestamp: cl.lastTimestamp, sinceMillis: now,
		lockedMillis: now}
	rest := mf.size - pos - codec.BlankRecordBytes + int64(start) // where in buf the file ends
	for n = 0; n < len(items) && int64(items[n].end) <= rest; n++ {
		it := &items[n]
		it.phyOffset, it.storeTimestamp = base+PhyOffset(it.start), at.storeTimestamp
		if it.next != nil {
			it.queueOffset = QueueOffset(it.next.Load())
			it.next.Store(int64(it.queueOffset) + 1)
		}
		codec.PatchRecord(b.buf[it.start:it.end], it.queueOffset, it.phyOffset, it.storeTimestamp)
	}
	if err := cl.write(mf, pos, b.buf[start:items[n-1].end], at.storeTimestamp); err != nil {
		return placed{}, 0, nil, err
	}
	return at, n, nil, nil
}
