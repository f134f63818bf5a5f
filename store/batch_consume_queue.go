package store

import (
	"strconv"
	"sync/atomic"

	"skylark/codec"
)

// batchRange are the queue offsets of a queue of the kind BatchCQ: [min, max) can be consumed. The minOffset and maxOffset
// of its consumeQueue, and of its mark, count entries. Offsets of which there is no message leave no trace but the next
// base.
type batchRange struct {
	min, max atomic.Int64
	// from is where the numbering goes on when there is no entry.
	from int64
}

// bounds are the offsets of the queue that can be consumed.
func (cq *consumeQueue) bounds() (minOffset, maxOffset int64) {
	if b := cq.batch; b != nil {
		return b.min.Load(), b.max.Load()
	}
	return cq.minOffset.Load(), cq.maxOffset.Load()
}

// renumber makes the range that of the entries, after these have changed other than by an append.
func (cq *consumeQueue) renumber() {
	b := cq.batch
	if b == nil {
		return
	}
	from, to := cq.minOffset.Load(), cq.maxOffset.Load()
	end := b.from
	if last, ok := cq.batchEntry(to - 1); ok {
		end = last.next()
	}
	start := end
	if first, ok := cq.batchEntry(from); ok && from < to {
		start = min(max(first.base, 0), end)
	}
	b.min.Store(start)
	b.max.Store(end)
}

// batchEntry reads the i-th entry; false when it is not there. It may wait for the disk.
func (cq *consumeQueue) batchEntry(i int64) (batchEntry, bool) {
	var b [batchEntryBytes]byte
	ok := cq.readEntry(i, b[:])
	return decodeBatchEntry(b[:]), ok
}

// position is the index of the entry that holds the message at a queue offset, or of the first behind it; the number of
// entries if there is none. It may wait for the disk.
func (cq *consumeQueue) position(q int64) int64 {
	from, to := max(cq.minOffset.Load(), cq.firstStored()), cq.maxOffset.Load()
	for from < to {
		mid := from + (to-from)/2
		// An entry that vanishes meanwhile is one of the oldest.
		if e, ok := cq.batchEntry(mid); !ok || e.next() <= q {
			from = mid + 1
		} else {
			to = mid
		}
	}
	return to
}

// entryOf is the entry of the message at a queue offset, false when there is none. It may wait for the disk.
func (cq *consumeQueue) entryOf(q int64) (cqEntry, bool) {
	if cq.batch == nil {
		return cq.entry(q)
	}
	e, ok := cq.batchEntry(cq.position(q))
	return e.cqEntry, ok && e.base <= q
}

// offsetAt is the queue offset of the first message of the i-th entry; behind the last one the end of the queue.
func (cq *consumeQueue) offsetAt(i int64) int64 {
	if cq.batch == nil {
		return i
	}
	if e, ok := cq.batchEntry(i); ok && i < cq.maxOffset.Load() {
		return e.base
	}
	return cq.batch.max.Load()
}

// appendBatch adds the entry of a record. As with consumeQueue.append one that is there already changes nothing, a base of
// 0 in a queue that has entries means that the topic was made anew, and any other base before the end is errQueueOrder. A
// base beyond the end is taken.
func (cq *consumeQueue) appendBatch(e *batchEntry) error {
	b := cq.batch
	if e.end() <= cq.maxPhy.Load() {
		return nil
	}
	if end := b.max.Load(); e.base < end {
		if e.base != 0 {
			return orderError(cq, e.base, end)
		}
		if err := cq.reset(); err != nil {
			return err
		}
	}
	i := cq.maxOffset.Load()
	var unit [batchEntryBytes]byte
	e.put(unit[:])
	if err := cq.write(i, unit[:]); err != nil {
		return err
	}
	if b.min.Load() == b.max.Load() {
		b.min.Store(e.base)
	}
	cq.maxPhy.Store(e.end())
	cq.maxOffset.Store(i + 1)
	b.max.Store(e.next())
	return nil
}

// appendsBatchAtOnce is appendsAtOnce for a queue of the kind BatchCQ.
func (cq *consumeQueue) appendsBatchAtOnce(base int64) bool {
	return base == cq.batch.max.Load() && (cq.maxOffset.Load()+2)*batchEntryBytes <= cq.readyTo
}

var innerNumPattern = []byte(codec.PropInnerNum + "\x01")

// innerCount is how many messages a record stands for (Java CommitLog.setBatchSizeIfNeeded): its INNER_NUM, which only
// inner batches have, else 1.
func innerCount(properties []byte) int16 {
	value := propertyValue(properties, innerNumPattern)
	if value == nil {
		return 1
	}
	n, err := strconv.ParseInt(string(value), 10, 16)
	if err != nil || n < 1 {
		return 1
	}
	return int16(n)
}
