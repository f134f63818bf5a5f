package queuetable

import (
	"errors"

	"skylark/codec"
	"skylark/store/internal/queue"
)

// Cut takes the entries of what is cut away, durably. The caller holds writeMu.
func (t *Table) Cut(p codec.PhyOffset) error {
	if err := t.cut(p); err != nil {
		return err
	}
	from, damaged := t.takeDamaged(p)
	if damaged == 0 {
		return nil
	}
	t.log.Warn("rebuilding queues from the log", "queues", damaged, "phyOffset", from, "end", p)
	return errors.Join(t.replay(from, p, t.dispatch), t.writeAll(false))
}

func (t *Table) cut(p codec.PhyOffset) error {
	t.ioMu.Lock()
	defer t.ioMu.Unlock()
	if p < 0 {
		return t.destroy()
	}
	t.deleted.limitTo(p)
	return errors.Join(t.truncate(p), t.tidy(), t.backend.Sync())
}

// truncate drops the entries of records that end behind p. The backend keeps them until tidy: after a crash most come back
// at once.
func (t *Table) truncate(p codec.PhyOffset) error {
	failed := t.readErr.Load()
	for cq := range t.Queues {
		if cq.maxPhy.Load() <= int64(p) {
			continue
		}
		end := cq.search(cq.firstStored(), cq.maxOffset.Load(), func(e queue.Ref) bool {
			if e.IsBlank() {
				return e.PhyOffset >= int64(p) && e.PhyOffset > 0
			}
			return e.End() > int64(p)
		})
		if e, ok := cq.Entry(end); ok && (e.Size <= 0 || e.End() <= int64(p)) {
			cq.damaged = true // lost entries have misled the search, so some of those before p go too
		}
		if err := t.readErrorSince(failed); err != nil {
			return err
		}
		cq.untidy = cq.untidy || end*cq.unit() < cq.entries.stored.Load()
		cq.endAt(end)
		cq.lowerMark()
		cq.topic.touch()
	}
	return t.readErrorSince(failed)
}

// tidy removes what the backend has behind the ends of the queues; of an empty one also the directory, which would look like
// a loss at each start.
func (t *Table) tidy() error {
	var changes []queue.Change
	for cq := range t.Queues {
		if cq.untidy {
			cq.untidy, changes = false, append(changes, cq.entries.change(queue.DropFrom, cq.maxOffset.Load()*cq.unit()))
		}
	}
	return t.backend.Apply(changes...)
}

// endAt drops the entries from an index on.
func (cq *Queue) endAt(end int64) {
	from := cq.firstStored()
	cq.entries.setEnd(end * cq.unit())
	if end <= cq.minOffset.Load() {
		cq.minOffset.Store(end)
		cq.minPhy.Store(-1)
	}
	if x := cq.ext.Load(); x != nil {
		x.lastPhy = -1 // the units stay, because they may be read at this moment
	}
	maxPhy := int64(-1)
	for q := end - 1; q >= from && maxPhy < 0; q-- {
		e, ok := cq.Entry(q)
		switch {
		case ok && !e.IsBlank():
			maxPhy = e.End()
		case ok && e.PhyOffset > 0:
			maxPhy = e.PhyOffset
		default:
			q = from // blanks up to the front
		}
	}
	cq.maxPhy.Store(maxPhy)
	cq.maxOffset.Store(end)
	cq.renumber()
}
