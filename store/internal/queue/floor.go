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
	// Final means that a search for the same horizon finds the same while the first stored offset is First, and the
	// count of restored ranges is Restorations.
	Final               bool
	First, Restorations int64
}

// Floor is nil unless the topic has had a horizon.
func (h *Head) Floor() *Floor { return h.floor.Load() }

// ReplaceFloor sets the floor if it is still old.
func (h *Head) ReplaceFloor(old, f *Floor) bool { return h.floor.CompareAndSwap(old, f) }

// CountReset notes that the queue was emptied, to begin again at offset 0.
func (h *Head) CountReset() { h.resets.Add(1) }

// Resets counts the calls of CountReset.
func (h *Head) Resets() uint64 { return uint64(h.resets.Load()) }

// HiddenEnd is the offset behind the entries from an offset on whose records a horizon hides. ok is false if there are none.
// It may wait for the disk.
func HiddenEnd(cl *commitlog.Log, cq Queue, h base.Horizon, from int64) (offset int64, ok bool) {
	limit := int64(h.End)
	shown := func(e Ref) bool {
		if e.IsBlank() && e.PhyOffset < limit { // its message may lie anywhere before the queue's next record
			next := timeBehind(cl, cq, e.PhyOffset)
			return next.At > limit || !h.Hides(next.Millis, next.At-1)
		}
		return e.PhyOffset >= limit || e.PhyOffset >= int64(h.All) && TimeOf(cl, cq, e) >= h.Before
	}
	start, end := cq.Bounds()
	if from = max(from, start); from >= end || h.Before <= 0 {
		return 0, false
	}
	// The search stays near the front, so that later records from a time when the clock was behind do not mislead it.
	for step := int64(0); from+step < end; step = 2*step + 1 {
		if e, ok := cq.EntryOf(from + step); ok && shown(e) {
			if limit = min(limit, e.PhyOffset); step == 0 {
				return 0, false
			}
			break
		}
	}
	offset = cq.SearchOffset(shown, false)
	// One damaged time must not hide the messages before it, so the entry before the last one has to agree.
	if witness := cq.SearchOffset(shown, true) - 1; witness >= from {
		if e, ok := cq.EntryOf(witness); !ok || shown(e) {
			limit = min(limit, e.PhyOffset)
			offset = cq.SearchOffset(shown, false)
		}
	}
	start, _ = cq.Bounds()
	return offset, offset > max(from, start)
}
