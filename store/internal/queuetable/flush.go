package queuetable

import (
	"math"
	"slices"

	"skylark/internal/vfs"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/queue"
)

const (
	// maxBufferedBytes of entries wait in memory at most; then the dispatch writes them itself. Half asks for a flush.
	maxBufferedBytes = 64 << 20
	// maxPromptTopics is the most topics whose buffered entries are written at each interval. More wait for FlushAll, so
	// that each write carries more entries.
	maxPromptTopics = 256
	// maxNewStrips without a file ask for a flush: making files is too slow to be left to a stop.
	maxNewStrips = 4096
	// maxReplayBytes of the log between two flushes bound the work of a start with many queues after a crash.
	maxReplayBytes = 512 << 20
)

func (t *Table) overfull() bool { return t.bufferedBytes.Load() >= maxBufferedBytes }

func (t *Table) Backlog() queue.Backlog {
	b := queue.Backlog{Changed: t.changed.Load()}
	switch files := t.mapper != nil; {
	case t.bufferedBytes.Load() >= maxBufferedBytes/2, files && t.newStrips.Load() >= maxNewStrips:
	case !t.Many():
		b.MaxLogBytes = math.MaxInt64
	case files:
		b.MaxLogBytes = 2 * maxReplayBytes // a write to a file costs several sends, so it has to carry more entries
	default:
		b.MaxLogBytes = maxReplayBytes
	}
	return b
}

// touch has the next flush look at the topic. The caller holds writeMu.
func (tq *topicQueues) touch() {
	if t := tq.table; !tq.dirty {
		tq.dirty, t.dirty = true, append(t.dirty, tq)
		t.changed.Store(true)
	}
}

// writeBatch is what one call of the backend writes.
type writeBatch struct {
	changes []queue.Change
	strips  []*strip // of each change
	queues  []*Queue
	marks   []checkpoint.QueueMark // of each queue
	logEnd  int64                  // of the last record
}

// add takes in what has changed in a queue. The caller holds writeMu and ioMu.
func (b *writeBatch) add(cq *Queue) {
	before, mark := len(b.changes), cq.Mark()
	if x := cq.ext.Load(); x != nil {
		b.addStrip(&x.units)
	}
	if b.addStrip(&cq.entries); len(b.changes) > before || mark != cq.savedMark() {
		b.queues, b.marks, b.logEnd = append(b.queues, cq), append(b.marks, mark), max(b.logEnd, mark.MaxPhy)
	}
}

func (b *writeBatch) addStrip(s *strip) {
	stored := s.stored.Load()
	if w := s.direct; w != nil && w.flushedTo < stored {
		c := queue.Change{Stream: s.stream(), Op: queue.Touch, Pos: w.flushedTo, End: stored}
		b.changes, b.strips = append(b.changes, c), append(b.strips, s)
	}
	if len(s.tail) > 0 {
		c := queue.Change{Stream: s.stream(), Op: queue.Append, Pos: stored, Data: s.tail}
		b.changes, b.strips = append(b.changes, c), append(b.strips, s)
	}
}

// write applies a batch and empties it. The caller has held ioMu since the batch was made.
func (t *Table) write(b *writeBatch) error {
	defer func() { *b = writeBatch{b.changes[:0], b.strips[:0], b.queues[:0], b.marks[:0], 0} }()
	if t.buffered.Load() && b.logEnd > int64(t.cl.FlushedWhere()) {
		if err := t.cl.Files.Flush(0); err != nil {
			return err
		}
	}
	if err := t.backend.Apply(b.changes...); err != nil {
		return err
	}
	for i, s := range b.strips {
		if c := &b.changes[i]; c.Op == queue.Append {
			s.written(len(c.Data))
		} else {
			s.direct.flushedTo = c.End
		}
	}
	for i, cq := range b.queues {
		cq.setSaved(b.marks[i])
	}
	return nil
}

// writePending writes one batch of the pending topics. The caller holds writeMu; with yield it is released meanwhile.
func (t *Table) writePending(b *writeBatch, yield bool) error {
	t.ioMu.Lock()
	n := 0
	for ; n < len(t.pending) && len(b.queues) < t.backend.BatchSize(); n++ {
		tq := t.pending[n]
		if tq.dirty = false; !tq.deleted.Load() {
			for cq := range tq.queues {
				b.add(cq)
			}
		}
	}
	taken := t.pending[:n:n]
	if t.pending = t.pending[n:]; yield {
		t.writeMu.Unlock()
	}
	err := t.write(b)
	if t.ioMu.Unlock(); yield {
		t.writeMu.Lock()
	}
	if err != nil {
		t.putBack(taken)
	}
	return err
}

// putBack makes topics pending again after a failure. No topic is ever listed twice.
func (t *Table) putBack(topics []*topicQueues) {
	for _, tq := range topics {
		if !tq.dirty {
			tq.dirty, t.pending = true, append(t.pending, tq)
		}
	}
}

// writeAll writes what has changed so far, in the order of the topics, which is that of Pebble's keys. The caller holds
// writeMu; with yield it is released most of the time.
func (t *Table) writeAll(yield bool) (err error) {
	topics := t.dirty
	if t.dirty = nil; yield {
		t.writeMu.Unlock()
		topics = t.sortDirty(topics)
		t.writeMu.Lock()
	} else {
		slices.SortFunc(topics, byName)
	}
	n := min(4*len(topics), t.backend.BatchSize()+16)
	b := writeBatch{changes: make([]queue.Change, 0, n), strips: make([]*strip, 0, n), queues: make([]*Queue, 0, n),
		marks: make([]checkpoint.QueueMark, 0, n)}
	for t.pending = append(t.pending, topics...); len(t.pending) > 0 && err == nil; {
		err = t.writePending(&b, yield)
	}
	return err
}

// writeSome writes the changed queues that wanted chooses. They still count as changed.
func (t *Table) writeSome(wanted func(cq *Queue) bool) (n int, err error) {
	var b writeBatch
	t.writeMu.Lock()
	t.ioMu.Lock()
	defer t.ioMu.Unlock()
	for _, tq := range slices.Concat(t.pending, t.dirty) {
		for cq := range tq.queues {
			if !tq.deleted.Load() && wanted(cq) {
				b.add(cq)
			}
		}
	}
	t.writeMu.Unlock()
	n = len(b.queues)
	return n, t.write(&b)
}

// unmarkedBytes is how much the backend has of a queue behind its mark.
func (cq *Queue) unmarkedBytes() int64 {
	return cq.entries.stored.Load() - cq.saved.maxOffset*cq.unit()
}

func (t *Table) FlushPages(leastPages int) error {
	if !t.buffered.Load() {
		n, err := t.writeSome(func(cq *Queue) bool { return cq.unmarkedBytes() >= int64(leastPages)*vfs.PageSize })
		if n == 0 || err != nil {
			return err
		}
		return t.backend.Sync()
	}
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	if len(t.dirty) > maxPromptTopics {
		return nil
	}
	return t.writeAll(true)
}

func (t *Table) FlushAll(dispatchedMillis int64) error {
	t.sortTopics()
	if err := t.completeMarks(); err != nil {
		return err
	}
	t.writeMu.Lock()
	t.newStrips.Store(0)
	err := t.writeAll(true)
	t.changed.Store(len(t.dirty)+len(t.pending) > 0)
	t.writeMu.Unlock()
	if err == nil {
		t.flushedTo.Store(max(dispatchedMillis, t.flushedTo.Load()))
	}
	return err
}
