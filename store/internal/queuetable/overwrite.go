package queuetable

import (
	"bytes"
	"errors"

	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// Overwrite makes missing files anew. A reader that sees half of an entry takes it for damaged and waits for its turn to
// repair.
func (t *Table) Overwrite(patches []queue.Patch) error {
	if len(patches) == 0 {
		return nil
	}
	t.ioMu.Lock()
	defer t.ioMu.Unlock()
	var changes []queue.Change
	for i, p := range patches {
		cq := t.Find(p.Topic, p.QueueID)
		if cq == nil || p.Index < cq.firstStored() || p.Index >= cq.maxOffset.Load() {
			return base.ErrStoreChanged
		}
		if i == 0 || p.QueueKey != patches[i-1].QueueKey {
			if err := cq.reviveBlanks(p); err != nil {
				return err
			}
			defer cq.overwritten(p)
		}
		if !p.Entry.IsBlank() { // it may replace the last blank entry
			cq.maxPhy.Store(max(cq.maxPhy.Load(), p.Entry.End()))
		}
		var b [queue.EntryBytes]byte
		p.Entry.Put(b[:])
		changes = cq.entries.overwrite(b[:cq.unit()], p.Index*cq.unit(), changes)
	}
	return errors.Join(t.backend.Apply(changes...), t.backend.Sync())
}

// prepend makes a place for a restored record that belongs before the stored part of its queue.
func (t *Table) prepend(cq *Queue, d *record.Dispatch, q int64) error {
	first, firstPhy := cq.firstStored(), cq.minPhy.Load()
	if first == 0 || firstPhy >= 0 && firstPhy <= int64(d.PhyOffset) ||
		d.PhyOffset < max(t.cl.MinOffset(), t.deleted.all()[cq.Topic]) {
		return nil
	}
	s := &cq.entries
	if cq.batch != nil { // it has kept its places, but complete marks do not mention them
		t.ioMu.Lock()
		defer t.ioMu.Unlock()
		extent, err := t.backend.Extent(s.stream())
		if err == nil && extent.Len() > 0 {
			s.from.Store(min(extent.From, s.from.Load()))
		}
		return err
	} else if q < 0 || q >= first || first-q > maxHoleEntries {
		return nil
	}
	c := s.change(queue.Overwrite, s.segmentStart(q*queue.RefBytes))
	var blank [queue.RefBytes]byte
	queue.Ref{Size: queue.BlankEntrySize}.Put(blank[:])
	c.Data = bytes.Repeat(blank[:], int(first-c.Pos/queue.RefBytes))
	t.ioMu.Lock()
	err := t.backend.Apply(c)
	if err == nil {
		s.from.Store(c.Pos)
	}
	if t.ioMu.Unlock(); err != nil {
		return err
	}
	return t.Overwrite([]queue.Patch{{QueueKey: cq.QueueKey, Index: q, Entry: queue.EntryFor(d)}})
}

// reviveBlanks lets the blank entries between a new first entry and MinOffset point behind its record, as those of any hole
// do. They would look expired otherwise, and a search for the first offset could end behind them.
func (cq *Queue) reviveBlanks(first queue.Patch) error {
	var changes []queue.Change
	for i := first.Index + 1; i < cq.minOffset.Load() && !first.Entry.IsBlank(); i++ {
		if e := cq.At(i); e.IsBlank() {
			var b [queue.EntryBytes]byte
			e.PhyOffset = first.Entry.End()
			e.Put(b[:])
			changes = cq.entries.overwrite(b[:cq.unit()], i*cq.unit(), changes)
		}
	}
	return cq.topic.table.backend.Apply(changes...)
}

// overwrite changes a buffered entry, or adds the change of a stored one to changes.
func (s *strip) overwrite(entry []byte, pos int64, changes []queue.Change) []queue.Change {
	if stored := s.stored.Load(); pos >= stored {
		s.mu.Lock()
		defer s.mu.Unlock()
		copy(s.tail[pos-stored:], entry)
		return changes
	}
	if n := len(changes) - 1; n >= 0 && changes[n].Stream == s.stream() && changes[n].Pos+int64(len(changes[n].Data)) == pos {
		changes[n].Data = append(changes[n].Data, entry...)
		return changes
	}
	return append(changes, queue.Change{Stream: s.stream(), Op: queue.Overwrite, Pos: pos, Data: entry})
}

// overwritten brings the queue in line with its new entries, from the first on.
func (cq *Queue) overwritten(first queue.Patch) {
	cq.entries.direct.release() // its file may have been deleted
	cq.entries.uncache()
	if !first.Entry.IsBlank() && first.Index <= cq.minOffset.Load() {
		cq.minOffset.Store(first.Index) // it may have been taken for expired
		// Last, since it ends the wait of those who read before the queue's first offset.
		defer cq.minPhy.Store(first.Entry.PhyOffset)
	}
	cq.renumberFront()
	cq.topic.touch()
}
