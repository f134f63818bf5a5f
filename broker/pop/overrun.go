package pop

import "skylark/codec"

// overrun is a revive offset beyond the end of its queue. Java leaves one when a power cut takes the end of its log.
type overrun struct{ offset, end codec.QueueOffset }

// noteOverruns runs before the timer starts, whose deliveries would hide them.
func (r *ReviveService) noteOverruns() {
	s := r.s
	r.overruns = map[int32]overrun{}
	for id := range s.ReviveQueues() {
		at, ok := s.o.Offsets.Query(codec.ReviveGroup, s.reviveTopic, id)
		if end := s.o.Store.MaxOffset(s.reviveTopic, id); ok && at >= end {
			r.overruns[id] = overrun{at, end}
		}
	}
}

// correctOffset moves a revive offset back to where its queue ended, because what comes after that is new.
func (r *ReviveService) correctOffset(q *reviveQueue) {
	s := r.s
	end := s.o.Store.MaxOffset(s.reviveTopic, q.id)
	if o, ok := r.overruns[q.id]; ok && o.offset == q.committed {
		end = min(end, o.end)
	}
	delete(r.overruns, q.id)
	if q.next <= end {
		return
	}
	s.o.Log.Warn("revive offset is outside its queue", "queueId", q.id, "offset", int64(q.next), "corrected", int64(end))
	q.next, q.committed = end, -1
	r.commitTo(q, end-1)
	q.seen = map[copyKey]struct{}{} // the retries of the last check points may be gone too
}
