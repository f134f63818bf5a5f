package queuetable

import (
	"errors"

	"skylark/store/internal/base"
	"skylark/store/internal/queue"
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
			defer cq.overwritten(p)
		}
		var b [queue.EntryBytes]byte
		p.Entry.Put(b[:])
		changes = cq.entries.overwrite(b[:cq.unit()], p.Index*cq.unit(), changes)
	}
	return errors.Join(t.backend.Apply(changes...), t.backend.Sync())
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
		cq.minPhy.Store(first.Entry.PhyOffset)
	}
	cq.renumberFront()
	cq.topic.touch()
}
