package queuetable

import (
	"errors"
	"fmt"
	"math"
	"sort"
	"sync/atomic"

	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/queue"
)

// maxHoleEntries bounds how many blank entries are written for one jump of the queue offset (80 MB of files). A larger
// jump can only come from a damaged record, which is left out.
const maxHoleEntries = 4 << 20

// errQueueOrder answers an entry whose queue offset does not fit behind the last one.
var errQueueOrder = errors.New("store: queue offset out of order")

// Queue maps queue offsets of one topic and queue to records of the CommitLog (Java ConsumeQueue).
//
// One goroutine at a time writes (recovery, then the dispatch), under Table.writeMu. Readers load maxOffset, which moves
// after the entry is in the strip.
type Queue struct {
	queue.Head
	topic *topicQueues
	batch *batchRange // of the kind base.BatchKind, whose entries are queue.Entry; else nil

	// [minOffset, maxOffset) can be consumed.
	minOffset atomic.Int64
	maxOffset atomic.Int64
	// maxPhy is where the record of the last entry ends, -1 without entries: whatever lies before it is in the queue.
	maxPhy  atomic.Int64
	entries strip
	// minPhy is where the record at minOffset starts, -1 if there is none or it is unknown.
	minPhy atomic.Int64
	ext    atomic.Pointer[ConsumeQueueExt]
	saved  savedMark

	// For recovery: entries are missing; the backend may have something behind the end.
	damaged, untidy bool
}

func newQueue(tq *topicQueues, queueID int32) *Queue {
	cq := &Queue{Head: queue.Head{QueueKey: base.QueueKey{Topic: tq.name, QueueID: queueID}, Kind: tq.kind}, topic: tq}
	cq.entries.cq, cq.entries.part = cq, queue.PartOf(tq.kind)
	if tq.kind == base.BatchKind {
		cq.batch = &batchRange{}
	}
	cq.minPhy.Store(-1)
	cq.maxPhy.Store(-1)
	return cq
}

// unit is the length of an entry.
func (cq *Queue) unit() int64 { return cq.entries.part.ItemBytes() }

// perSegment is the number of entries in a segment of the backend.
func (cq *Queue) perSegment() int64 { return cq.entries.segmentBytes() / cq.unit() }

// absent tells that neither the backend nor the buffer has anything of the queue.
func (cq *Queue) absent() bool { return !cq.untidy && cq.firstStored() == cq.maxOffset.Load() }

// close lets go of mappings and buffers; readers find nothing any more.
func (cq *Queue) close() {
	cq.entries.setExtent(base.Range{})
	if x := cq.ext.Load(); x != nil {
		x.units.setExtent(base.Range{})
	}
}

// append adds the entry of the message with queue offset q. One whose record ends before maxPhy is there already, and
// nothing happens: dispatching a record twice is harmless.
//
// A q beyond the end leaves a hole of blank entries; in an empty queue the hole is everything before q and minOffset
// becomes q. A q of 0 in a queue that has entries means that the topic was deleted and made again: the old entries go.
// Any other q before the end is errQueueOrder (Java logs "repeatedly" and drops the message, too).
func (cq *Queue) append(e queue.Ref, q int64) error {
	if e.End() <= cq.maxPhy.Load() {
		return nil
	}
	if err := cq.makePlace(q); err != nil {
		return err
	}
	return cq.appendEntry(e, q)
}

// makePlace makes q the next free place if it is not.
func (cq *Queue) makePlace(q int64) error {
	if end := cq.maxOffset.Load(); q != end {
		return cq.align(q, end)
	}
	return nil
}

// appendEntry writes the entry of queue offset q, the next free place.
func (cq *Queue) appendEntry(e queue.Ref, q int64) error {
	var b [queue.RefBytes]byte
	e.Put(b[:])
	if err := cq.entries.append(b[:]); err != nil {
		return err
	}
	cq.publish(e, q)
	return nil
}

// publish shows readers the i-th entry, which has just been appended.
func (cq *Queue) publish(e queue.Ref, i int64) {
	if cq.minOffset.Load() == i {
		cq.minPhy.Store(e.PhyOffset)
	}
	cq.maxPhy.Store(e.End())
	cq.maxOffset.Store(i + 1)
}

// appendsAtOnce tells whether the entry of queue offset q goes to the end without waiting.
func (cq *Queue) appendsAtOnce(q int64) bool {
	_, end := cq.Bounds()
	return q == end && cq.entries.appendsAtOnce(cq.unit())
}

// align makes q the next free place.
func (cq *Queue) align(q, end int64) error {
	switch {
	case q < 0 || q > math.MaxInt64/queue.RefBytes-1:
		return fmt.Errorf("%w: %s-%d: %d", errQueueOrder, cq.Topic, cq.QueueID, q)
	case q == 0:
		return cq.restart()
	case q < end:
		return orderError(cq, q, end)
	case cq.absent():
		return cq.startAt(q)
	case q-end > maxHoleEntries && cq.topic.table.foreign && cq.maxPhy.Load() <= int64(cq.topic.table.cl.MinOffset()):
		// Java has long kept this queue elsewhere, and all that the files know has expired.
		if err := cq.restart(); err != nil {
			return err
		}
		return cq.startAt(q)
	case q-end > maxHoleEntries:
		return fmt.Errorf("%w: %s-%d: %d leaves a hole of %d", errQueueOrder, cq.Topic, cq.QueueID, q, q-end)
	}
	return cq.fill(end, q, max(0, cq.maxPhy.Load()))
}

// orderError says that a message comes too late for its offset.
func orderError(cq *Queue, q, end int64) error {
	return fmt.Errorf("%w: %s-%d: %d behind %d", errQueueOrder, cq.Topic, cq.QueueID, q, end)
}

// startAt makes q the first offset of an empty queue.
func (cq *Queue) startAt(q int64) error {
	if err := cq.fill(cq.moveTo(q), q, 0); err != nil {
		return err
	}
	cq.minOffset.Store(q)
	cq.maxOffset.Store(q)
	return nil
}

// moveTo has an absent queue begin with the segment of q, and returns its first offset.
func (cq *Queue) moveTo(q int64) int64 {
	cq.topic.table.ioMu.Lock()
	defer cq.topic.table.ioMu.Unlock()
	q -= q % cq.perSegment()
	cq.entries.setExtent(base.Range{From: q * queue.RefBytes, To: q * queue.RefBytes})
	cq.maxOffset.Store(q)
	cq.topic.touch()
	return q
}

// restart is reset for the dispatch, which does not hold ioMu.
func (cq *Queue) restart() error {
	cq.topic.table.ioMu.Lock()
	defer cq.topic.table.ioMu.Unlock()
	return cq.reset()
}

// reset empties the queue; its files go.
func (cq *Queue) reset() error {
	if err := errors.Join(cq.Ext().reset(), cq.entries.remove()); err != nil {
		return err
	}
	if cq.untidy = false; cq.batch != nil {
		cq.batch.from = 0
	}
	cq.endAt(0)
	cq.CountReset()
	cq.setSaved(checkpoint.QueueMark{})
	return nil
}

// blankBlock is how many blank entries are written at a time.
const blankBlock = 512

// fill writes blank entries for the offsets [from, to).
func (cq *Queue) fill(from, to, phyOffset int64) error {
	return cq.repeat(queue.Ref{PhyOffset: phyOffset, Size: queue.BlankEntrySize}, from, to)
}

// repeat writes one entry for all offsets in [from, to).
func (cq *Queue) repeat(e queue.Ref, from, to int64) error {
	block := make([]byte, min(to-from, blankBlock)*queue.RefBytes)
	for at := 0; at < len(block); at += queue.RefBytes {
		e.Put(block[at:])
	}
	perFile := cq.perSegment()
	for q := from; q < to; {
		count := min(to-q, blankBlock, perFile-q%perFile)
		if err := cq.entries.append(block[:count*queue.RefBytes]); err != nil {
			return err
		}
		q += count
		cq.maxOffset.Store(q)
	}
	return nil
}

// Entry reads one entry, of the kind BatchCQ the q-th and not that of a queue offset; false when it is not there. One that
// the disk cannot read is all zeros. It may wait for the disk, by a system call and not by a page fault.
func (cq *Queue) Entry(q int64) (queue.Ref, bool) {
	var b [queue.RefBytes]byte
	ok := cq.readEntry(q, b[:])
	return queue.DecodeRef(b[:]), ok
}

func (cq *Queue) readEntry(i int64, dst []byte) bool {
	ok := cq.entries.read(dst, i*cq.unit(), nil) == queue.ReadOK
	if !ok {
		clear(dst)
	}
	return ok
}

// orderedEntry is entry that also tells whether the entry fits behind the one before it. One that does not is damaged,
// or its neighbour is, and decides nothing.
func (cq *Queue) orderedEntry(q int64) (e queue.Ref, ok, ordered bool) {
	e, ok = cq.Entry(q)
	before, hasBefore := cq.Entry(q - 1)
	return e, ok, e.Size > 0 && e.PhyOffset >= 0 && (!hasBefore || before.Size > 0 && before.PhyOffset <= e.PhyOffset)
}

// firstStored is the first queue offset that has a place in the files.
func (cq *Queue) firstStored() int64 { return cq.entries.from.Load() / cq.unit() }

// search is the first offset in [from, to) whose entry satisfies reached, which must stay true once it is true; to if
// there is none. Entries that vanish meanwhile count as not reached: they are the oldest. Damaged entries count
// as the next intact one does.
func (cq *Queue) search(from, to int64, reached func(e queue.Ref) bool) int64 {
	n := sort.Search(int(to-from), func(i int) bool {
		for q := from + int64(i); q < to; q++ {
			if e, ok, ordered := cq.orderedEntry(q); !ok || ordered {
				return ok && reached(e)
			}
		}
		return true
	})
	return from + int64(n)
}
