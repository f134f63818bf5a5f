package store

import (
	"skylark/codec"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// skip passes over the entry of a message that is gone, unless a replica may still supply it. An answer ends before such
// an entry, so that its messages have consecutive offsets.
func (g *getter) skip(e queue.Ref, state queue.EntryState) bool {
	if g.res.Count > 0 {
		return false
	}
	g.suspect = state != queue.EntryGone || g.s.repairs.AwaitsEntry(g.head.QueueKey, e) ||
		g.s.repairs.Restorations() != g.restored
	if g.suspect {
		return false
	}
	g.expired = g.expired || e.PhyOffset < int64(g.s.cl.MinOffset())
	g.res.Status, g.pulling = GetMessageWasRemoving, e.PhyOffset
	return true
}

// noteFiller lets a read without messages end behind the record b, if that is a filler which takes the offset at.
func (g *getter) noteFiller(b []byte, at QueueOffset) {
	if at < g.filledTo {
		return
	}
	rec, err := codec.ParseRecord(b, false)
	if err == nil && rec.QueueOffset <= at && rec.QueueID == g.head.QueueID && string(rec.Topic) == g.head.Topic {
		g.filledTo = rec.QueueOffset + QueueOffset(record.Filled(&rec))
	}
}

// skipUnreadable is skip for an entry whose bytes the log does not have.
func (g *getter) skipUnreadable(e queue.Ref) bool {
	var before queue.Ref
	if !e.IsBlank() {
		if !g.req.AllowCold {
			return false
		}
		before = g.cq.At(g.index - 1).Ref
	}
	return g.skip(e, queue.CheckUnreadable(g.s.cl, e, before))
}

// checkRecord checks a record before it is handed out. The checksum costs as much as the rest of a read, so it is left
// out for what this process wrote and still has in memory, unless it is a state record.
func (g *getter) checkRecord(b []byte, e *queue.Entry) queue.EntryState {
	fresh := e.PhyOffset >= max(g.s.reads.recoveredTo, g.maxPhy-g.hotBytes) && !g.cursor.Pages.Fetched
	check := record.CheckState
	if !fresh || g.req.Verify {
		check = record.CheckOf(g.s.o)
	}
	state := g.head.CheckEntry(b, e, check)
	if state == queue.EntryShifted && g.head.Shifted() {
		return queue.EntryIntact
	}
	return state
}
