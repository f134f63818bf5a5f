package queue

import (
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
)

// Floor says that a horizon hides all messages of a queue before an offset. It is derived from the records and never stored.
type Floor struct {
	base.Horizon
	Offset int64
	// Changes is the sum of the queue's resets and the log's cuts before the search. Another one voids the floor.
	Changes uint64
	// Final means that a search for the same horizon finds the same while the first stored offset is First.
	Final bool
	First int64
}

// HiddenEnd is the offset behind the last entry whose record a horizon hides. ok is false if that is not beyond from.
// It may wait for the disk.
func HiddenEnd(cl *commitlog.Log, cq Queue, h base.Horizon, from int64) (offset int64, ok bool) {
	shown := func(e Ref) bool { return e.PhyOffset >= int64(h.End) || cl.TimeFrom(e.PhyOffset) >= h.Before }
	start, end := cq.Bounds()
	if from = max(from, start); from >= end || h.Before <= 0 {
		return 0, false
	}
	if e, ok := cq.EntryOf(from); ok && shown(e) && cl.StoreTime(e.PhyOffset) > 0 {
		return 0, false
	}
	offset = cq.SearchOffset(shown, false)
	// One damaged time must not hide the messages before it, so the entry before the last one has to agree.
	if witness := cq.SearchOffset(shown, true) - 1; witness >= from {
		if e, ok := cq.EntryOf(witness); !ok || shown(e) {
			offset = cq.SearchOffset(func(x Ref) bool { return x.PhyOffset >= e.PhyOffset || shown(x) }, false)
		}
	}
	start, _ = cq.Bounds()
	return offset, offset > max(from, start)
}
