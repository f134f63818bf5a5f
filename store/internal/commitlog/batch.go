package commitlog

import (
	"errors"
	"fmt"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// Batch is encoded records of any queues that are put with one lock and one clock read.
type Batch struct {
	Buf   []byte // records one behind the other
	Items []BatchItem
	Epoch uint64 // in which the queues were looked up
	// Copies, unless nil, has an element for each item. The items are of one queue then.
	Copies []Copy
}

// Copy is the place and time that a record has in another broker.
type Copy struct {
	// After is the queue's next offset before the record, which takes Count offsets. With -1 it goes to any end.
	After, Offset, Count int64
	StoreTimestamp       int64
}

// ErrQueueMoved says that a queue does not end where a Copy belongs.
var ErrQueueMoved = errors.New("store: the queue does not end where the copy belongs")

// BatchItem is one record of a Batch.
type BatchItem struct {
	Start, End int // in buf
	QueueID    int32
	Seal       bool // it ends in a placeholder for its checksum
	Topic      string
	Next       *Counter // of the queue; nil: it gets no place in one

	// Where it went, or why it did not.
	PhyOffset      codec.PhyOffset
	QueueOffset    codec.QueueOffset
	StoreTimestamp int64
	Err            error
}

// PutBatch places the records of a batch from the first-th on: n of them, all that fit in one file unless n says less, with
// one store timestamp. Errors are those of put; what was placed before one stays.
func (cl *Log) PutBatch(b *Batch, first int) (at Placed, n int, err error) {
	since := int64(0)
	for {
		if !cl.putLock.TryLock() {
			if cl.Busy() {
				return Placed{}, 0, ErrLogBusy
			}
			if since == 0 {
				since = clock.Steady(cl.Settings.Clock)
			}
			cl.putLock.Lock()
		}
		at, n, roll, err := cl.placeBatch(b, first)
		cl.putLock.Unlock()
		if roll == nil {
			if since != 0 {
				at.SinceMillis, at.Waited = since, true
			}
			return at, n, err
		}
		if since == 0 {
			since = clock.Steady(cl.Settings.Clock)
		}
		if err := cl.Alloc.wait(roll.from); err != nil {
			return Placed{}, 0, fmt.Errorf("%w: %w", ErrNoFile, err)
		}
	}
}

// placeBatch is PutBatch under the lock.
func (cl *Log) placeBatch(b *Batch, first int) (at Placed, n int, roll *rollNeeded, err error) {
	now := clock.Steady(cl.Settings.Clock)
	cl.lockedAt.Store(now)
	defer cl.lockedAt.Store(0)
	if err := cl.flags.Refusal(base.FlagsUnderLock); err != nil {
		return Placed{}, 0, nil, err
	}
	if b.Epoch != cl.epoch.Load() {
		return Placed{}, 0, nil, ErrStaleQueue
	}
	items := b.Items[first:]
	if b.Copies != nil && b.Copies[first].After >= 0 && b.Copies[first].After != items[0].Next.Load() {
		return Placed{}, 0, nil, ErrQueueMoved
	}
	start := items[0].Start
	mf, roll, err := cl.room(int64(items[0].End - start))
	if mf == nil {
		return Placed{}, 0, roll, err
	}
	cl.lastTimestamp = max(cl.Settings.Clock.Millis(), cl.lastTimestamp)
	pos := mf.WrotePosition()
	origin := codec.PhyOffset(mf.FileFrom+pos) - codec.PhyOffset(start) // phyOffset of buf[0]
	at = Placed{PhyOffset: origin + codec.PhyOffset(start), StoreTimestamp: cl.lastTimestamp, SinceMillis: now,
		lockedMillis: now}
	rest := mf.Size - pos - codec.BlankRecordBytes + int64(start) // where in buf the file ends
	for n = 0; n < len(items) && int64(items[n].End) <= rest; n++ {
		it := &items[n]
		it.PhyOffset, it.StoreTimestamp = origin+codec.PhyOffset(it.Start), at.StoreTimestamp
		if it.Next != nil {
			it.QueueOffset = codec.QueueOffset(it.Next.Load())
			it.Next.Set(int64(it.QueueOffset) + 1)
		}
		if b.Copies != nil {
			c := &b.Copies[first+n]
			if it.StoreTimestamp = c.StoreTimestamp; c.After >= 0 {
				it.QueueOffset = codec.QueueOffset(c.Offset)
			}
			it.Next.Set(int64(it.QueueOffset) + c.Count)
		}
		codec.PatchRecord(b.Buf[it.Start:it.End], it.QueueOffset, it.PhyOffset, it.StoreTimestamp)
		if it.Seal {
			record.Seal(b.Buf[it.Start:it.End])
		}
	}
	if err := cl.write(mf, pos, b.Buf[start:items[n-1].End], at.StoreTimestamp); err != nil {
		return Placed{}, 0, nil, err
	}
	return at, n, nil, nil
}
