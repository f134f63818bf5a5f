package queuetable

import (
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
)

// savedMark is the mark of what the backend has of a queue, without the fields of batch queues. It is guarded by ioMu.
type savedMark struct{ minOffset, maxOffset, minPhy, maxPhy int64 }

// Mark is the state of the queue. Its fields agree with each other only under writeMu.
func (cq *Queue) Mark() checkpoint.QueueMark {
	m := checkpoint.QueueMark{MinOffset: cq.minOffset.Load(), MaxOffset: cq.maxOffset.Load(), MinPhy: cq.minPhy.Load(),
		MaxPhy: cq.maxPhy.Load()}
	if b := cq.batch; b != nil {
		m.Batch, m.First, m.Next = true, b.min.Load(), b.max.Load()
	}
	return m
}

func (cq *Queue) savedMark() checkpoint.QueueMark {
	s := &cq.saved
	m := checkpoint.QueueMark{MinOffset: s.minOffset, MaxOffset: s.maxOffset, MinPhy: s.minPhy, MaxPhy: s.maxPhy}
	if b := cq.batch; b != nil {
		m.Batch, m.First, m.Next = true, b.saved.From, b.saved.To
	}
	return m
}

func (cq *Queue) setSaved(m checkpoint.QueueMark) {
	cq.saved = savedMark{m.MinOffset, m.MaxOffset, m.MinPhy, m.MaxPhy}
	if b := cq.batch; b != nil {
		b.saved = base.Range{From: m.First, To: m.Next}
	}
}

// lowerMark keeps the mark from vouching for entries that were cut off.
func (cq *Queue) lowerMark() {
	if cq.saved.maxOffset > cq.maxOffset.Load() {
		cq.setSaved(cq.Mark())
		cq.topic.table.marksMoved.Store(true)
	}
}

// adopt makes a new queue what its mark says.
func (cq *Queue) adopt(m checkpoint.QueueMark) {
	cq.setSaved(m)
	cq.minOffset.Store(m.MinOffset)
	cq.maxOffset.Store(m.MaxOffset)
	cq.minPhy.Store(m.MinPhy)
	cq.maxPhy.Store(m.MaxPhy)
	cq.entries.from.Store(cq.entries.segmentStart(max(min(m.MinOffset, m.MaxOffset-1), 0) * cq.unit()))
	cq.entries.stored.Store(m.MaxOffset * cq.unit())
	if b := cq.batch; b != nil {
		b.min.Store(m.First)
		if b.max.Store(m.Next); m.MaxOffset == 0 {
			b.from = m.Next
		}
	}
}

// completeMarks makes the marks such that a start can trust them, once there are many queues: they must cover all entries
// that were not buffered.
func (t *Table) completeMarks() error {
	if !t.Many() || t.complete.Load() {
		return nil
	}
	if _, err := t.writeSome(func(cq *Queue) bool { return cq.unmarkedBytes() > 0 }); err != nil {
		return err
	}
	t.complete.Store(true)
	return t.SaveMarks()
}

// SaveMarks syncs the backend and writes the queue checkpoint.
func (t *Table) SaveMarks() error {
	return t.mark.Save(func() (checkpoint.QueueMarks, error) {
		m := checkpoint.QueueMarks{LogEnd: t.cl.MaxOffset(), Dispatched: t.flushedTo.Load()}
		t.ioMu.Lock()
		m.Deleted, m.Complete = t.deleted.all(), t.complete.Load() && t.Many()
		m.Grow(int(t.count.Load()))
		for cq := range t.Queues {
			if saved := cq.savedMark(); saved.MaxOffset > 0 || saved.Next > 0 {
				m.Add(cq.QueueKey, saved)
			}
		}
		t.ioMu.Unlock()
		m.Index, m.IndexedTo = t.indexMarks()
		return m, t.backend.Sync()
	})
}
