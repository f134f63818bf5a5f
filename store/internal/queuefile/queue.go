package queuefile

import (
	"errors"
	"fmt"
	"math"
	"path"
	"sort"
	"strconv"
	"sync/atomic"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

// maxHoleEntries bounds how many blank entries are written for one jump of the queue offset (80 MB of files). A larger
// jump can only come from a damaged record, which is left out.
const maxHoleEntries = 4 << 20

// errQueueOrder answers an entry whose queue offset does not fit behind the last one.
var errQueueOrder = errors.New("store: queue offset out of order")

// Queue maps queue offsets of one topic and queue to records of the CommitLog (Java ConsumeQueue).
//
// Per entry written: 20 bytes copied into a mapping, no system call but one for each step of reserved blocks, nothing
// allocated. Per read: no lock, no allocation.
//
// One goroutine at a time writes (recovery, then the ReputMessageService), under Table.writeMu. Readers load
// MaxOffset, which moves after the entry is in the mapping. What a queue costs while nothing happens: this struct, its
// list of files and one mapping for each file.
type Queue struct {
	queue.Head
	cl    *commitlog.Log
	Files *mapped.FileQueue
	unit  int64            // bytes of an entry
	batch *batchRange      // of the kind base.BatchKind, whose entries are queue.Entry; else nil
	Ext   *ConsumeQueueExt // nil without enableConsumeQueueExt

	// [MinOffset, MaxOffset) can be consumed.
	MinOffset atomic.Int64
	MaxOffset atomic.Int64
	// MaxPhy is where the record of the last entry ends, -1 without entries: whatever lies before it is in the queue.
	MaxPhy atomic.Int64

	// namesDirty tells that a file was created whose name and length may not be durable.
	namesDirty atomic.Bool
	// saved is what is on the disk; owned by the flusher.
	saved atomic.Pointer[checkpoint.QueueMark]
	// damaged tells recovery that entries are missing.
	damaged bool
	// readyTo is the byte of the file set up to which pages behind the end are in memory; owned by the writer.
	readyTo int64
}

func newConsumeQueue(o *base.Settings, kind base.QueueKind, topic string, queueID int32) *Queue {
	queueDir := path.Join(Dir(o, kind), topic, strconv.Itoa(int(queueID)))
	cq := &Queue{Head: queue.Head{QueueKey: base.QueueKey{Topic: topic, QueueID: queueID}, Kind: kind}, unit: queue.RefBytes}
	if kind == base.BatchKind {
		cq.unit, cq.batch = queue.EntryBytes, &batchRange{}
		cq.Files = mapped.NewFileQueue(o, queueDir, o.MappedFileSizeBatchConsumeQueue, false)
	} else {
		cq.Files = mapped.NewFileQueue(o, queueDir, o.MappedFileSizeConsumeQueue, false)
		cq.Ext = newConsumeQueueExt(o, topic, queueID)
	}
	cq.MaxPhy.Store(-1)
	return cq
}

// append adds the entry of the message with queue offset q. One whose record ends before maxPhy is there already, and
// nothing happens: dispatching a record twice is harmless.
//
// A q beyond the end leaves a hole of blank entries; in an empty queue the hole is everything before q and MinOffset
// becomes q. A q of 0 in a queue that has entries means that the topic was deleted and made again: the old entries go.
// Any other q before the end is errQueueOrder (Java logs "repeatedly" and drops the message, too).
func (cq *Queue) append(e queue.Ref, q int64) error {
	if e.End() <= cq.MaxPhy.Load() {
		return nil
	}
	if err := cq.makePlace(q); err != nil {
		return err
	}
	return cq.appendEntry(e, q)
}

// makePlace makes q the next free place if it is not.
func (cq *Queue) makePlace(q int64) error {
	if end := cq.MaxOffset.Load(); q != end {
		return cq.align(q, end)
	}
	return nil
}

// appendEntry writes the entry of queue offset q, the next free place.
func (cq *Queue) appendEntry(e queue.Ref, q int64) error {
	var b [queue.RefBytes]byte
	e.Put(b[:])
	if err := cq.write(q, b[:]); err != nil {
		return err
	}
	cq.MaxPhy.Store(e.End())
	cq.MaxOffset.Store(q + 1)
	return nil
}

const (
	// firstReadyBytes and maxReadyBytes bound how many bytes of a queue are faulted in ahead of its writer: as much as
	// the file holds already, in between. Ten thousand queues of a few messages cost a page each.
	firstReadyBytes = 4 << 10
	maxReadyBytes   = 64 << 10
)

// appendsAtOnce tells whether the entry of queue offset q goes to the end, into pages that are in memory.
func (cq *Queue) appendsAtOnce(q int64) bool {
	if cq.batch != nil {
		return cq.appendsBatchAtOnce(q)
	}
	return q == cq.MaxOffset.Load() && (q+2)*queue.RefBytes <= cq.readyTo
}

// makeReady faults in the pages behind the end if the next entry lies outside those that are. pos is the end in mf.
func (cq *Queue) makeReady(mf *mapped.File) {
	pos := mf.WrotePosition.Load()
	end := min(pos+2*cq.unit, mf.Reserved)
	if mf.FileFrom+end <= cq.readyTo {
		return
	}
	n := min(max(pos, firstReadyBytes), maxReadyBytes)
	n = min((end+n)/vfs.PageSize*vfs.PageSize, mf.Reserved) - pos
	if mf.Populate(pos, n) == nil {
		cq.readyTo = mf.FileFrom + pos + n
	}
}

// align makes q the next free place.
func (cq *Queue) align(q, end int64) error {
	switch {
	case q < 0 || q > math.MaxInt64/queue.RefBytes-1:
		return fmt.Errorf("%w: %s-%d: %d", errQueueOrder, cq.Topic, cq.QueueID, q)
	case q == 0:
		return cq.reset()
	case q < end:
		return orderError(cq, q, end)
	case cq.Files.Last() == nil:
		return cq.startAt(q)
	case q-end > maxHoleEntries:
		return fmt.Errorf("%w: %s-%d: %d leaves a hole of %d", errQueueOrder, cq.Topic, cq.QueueID, q, q-end)
	}
	return cq.fill(end, q, max(0, cq.MaxPhy.Load()))
}

// orderError says that a message comes too late for its offset.
func orderError(cq *Queue, q, end int64) error {
	return fmt.Errorf("%w: %s-%d: %d behind %d", errQueueOrder, cq.Topic, cq.QueueID, q, end)
}

// startAt makes q the first offset of an empty queue.
func (cq *Queue) startAt(q int64) error {
	perFile := cq.Files.FileSize / queue.RefBytes
	if err := cq.fill(q-q%perFile, q, 0); err != nil {
		return err
	}
	cq.MinOffset.Store(q)
	cq.MaxOffset.Store(q)
	return nil
}

// reset empties the queue; its files go.
func (cq *Queue) reset() error {
	cq.MinOffset.Store(0)
	cq.MaxOffset.Store(0)
	cq.MaxPhy.Store(-1)
	cq.saved.Store(nil)
	cq.readyTo = 0
	cq.renumber()
	return errors.Join(cq.Files.Destroy(), cq.Ext.reset())
}

// blankBlock is how many blank entries are written at a time.
const blankBlock = 512

// fill writes blank entries for the offsets [from, to).
func (cq *Queue) fill(from, to, phyOffset int64) error {
	block := make([]byte, min(to-from, blankBlock)*queue.RefBytes)
	for at := 0; at < len(block); at += queue.RefBytes {
		queue.Ref{PhyOffset: phyOffset, Size: queue.BlankEntrySize}.Put(block[at:])
	}
	perFile := cq.Files.FileSize / queue.RefBytes
	for q := from; q < to; {
		count := min(to-q, blankBlock, perFile-q%perFile)
		if err := cq.write(q, block[:count*queue.RefBytes]); err != nil {
			return err
		}
		q += count
		cq.MaxOffset.Store(q)
	}
	return nil
}

// write copies whole entries to the place of the q-th, which is the end. They do not cross a file.
func (cq *Queue) write(q int64, b []byte) error {
	mf, err := cq.Files.Appendable(q*cq.unit, int64(len(b)))
	if err != nil {
		return err
	}
	if mf.WrotePosition.Load() == 0 {
		cq.namesDirty.Store(true)
	}
	// This comes first: a write that fails is repeated, and must not have moved the end.
	if err := cq.endWithZero(mf, mf.WrotePosition.Load()+int64(len(b))); err != nil {
		return err
	}
	if err := mf.Append(b); err != nil {
		return err
	}
	if (q+1)*cq.unit+int64(len(b)) > cq.readyTo {
		cq.makeReady(mf)
	}
	return nil
}

// endWithZero clears pos, the place behind the last entry of a file: after a crash it may hold an entry of an earlier
// life, and whoever looks for the end of the queue must find it here.
func (cq *Queue) endWithZero(mf *mapped.File, pos int64) error {
	if pos >= mf.Size {
		return nil
	}
	if err := mf.Reserve(pos + cq.unit); err != nil {
		return err
	}
	if next := mf.Data()[pos : pos+cq.unit]; !queue.DecodeRef(next).IsZero() || cq.batch != nil {
		clear(next)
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
	n := int64(len(dst))
	b, mf, ok := cq.Files.Slice(i*cq.unit, n)
	if !ok {
		return false
	}
	defer mf.Release()
	if pos := i*cq.unit - mf.FileFrom; !mf.Resident(pos, n) {
		_ = mf.Prefetch(pos, n) // else the fault reads it in
	}
	if mapped.Copy(dst, b) != nil {
		clear(dst)
	}
	return true
}

// orderedEntry is entry that also tells whether the entry fits behind the one before it. One that does not is damaged,
// or its neighbour is, and decides nothing.
func (cq *Queue) orderedEntry(q int64) (e queue.Ref, ok, ordered bool) {
	e, ok = cq.Entry(q)
	before, hasBefore := cq.Entry(q - 1)
	return e, ok, e.Size > 0 && e.PhyOffset >= 0 && (!hasBefore || before.Size > 0 && before.PhyOffset <= e.PhyOffset)
}

// firstStored is the first queue offset that has a place in the files.
func (cq *Queue) firstStored() int64 { return cq.Files.MinOffset() / cq.unit }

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

// correctMin moves MinOffset to the first entry whose record starts at MinPhy, the start of the CommitLog, or later; to
// the end when there is none: min and max are then equal and numbering goes on (Java correctMinOffset).
func (cq *Queue) correctMin(minPhy int64) {
	defer cq.renumber()
	from, to := max(cq.MinOffset.Load(), cq.firstStored()), cq.MaxOffset.Load()
	if from >= to {
		cq.MinOffset.Store(min(from, to))
		return
	}
	alive := func(e queue.Ref) bool { return e.PhyOffset >= minPhy && (e.PhyOffset > 0 || !e.IsBlank()) }
	if e, ok := cq.Entry(from); ok && alive(e) {
		cq.MinOffset.Store(from)
		return
	}
	if cq.MaxPhy.Load() <= minPhy {
		cq.MinOffset.Store(to)
		return
	}
	cq.MinOffset.Store(cq.search(from, to, alive))
}

// DeleteExpired deletes the leading files whose last entry points before MinPhy, never the last one.
func (cq *Queue) DeleteExpired(minPhy int64, limit int) ([]string, error) {
	deleted, err := cq.Files.DeleteLeading(limit, func(mf *mapped.File) bool {
		e, _, ordered := cq.orderedEntry((mf.FileFrom+mf.Size)/cq.unit - 1)
		return ordered && e.PhyOffset < minPhy || mf.FileFrom+mf.Size <= cq.MinOffset.Load()*cq.unit
	})
	cq.correctMin(minPhy)
	units, extErr := cq.deleteExpiredExt(limit)
	return append(deleted, units...), errors.Join(err, extErr)
}
