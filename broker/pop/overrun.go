package pop

import "skylark/codec"

// correctOverruns moves revive offsets that lie beyond their queues back. Java leaves them when a power cut takes the end of
// its log. They are saved before the timer starts, since its deliveries would hide them from the next start.
func (r *ReviveService) correctOverruns() {
	s := r.s
	clear(r.corrected)
	for id := range s.ReviveQueues() {
		if at, ok := s.o.Offsets.Query(codec.ReviveGroup, s.reviveTopic, id); ok {
			r.correct(id, at)
		}
	}
	if len(r.corrected) == 0 {
		return
	}
	if err := s.o.Offsets.Save(); err != nil {
		s.o.Log.Error("corrected revive offsets not saved", "error", err)
	}
}

// correct returns the revive offset at, or the last record of the queue if at lies beyond it: what comes next is new.
func (r *ReviveService) correct(id int32, at codec.QueueOffset) codec.QueueOffset {
	s := r.s
	last := s.o.Store.MaxOffset(s.reviveTopic, id) - 1
	if at <= last {
		return at
	}
	s.o.Log.Warn("revive offset is outside its queue", "queueId", id, "offset", int64(at), "corrected", int64(last))
	if last < 0 {
		s.o.Offsets.Clear(codec.ReviveGroup, s.reviveTopic, id)
	} else {
		s.commit(&queue{queueKey: queueKey{s.reviveTopic, codec.ReviveGroup, id}}, last)
	}
	r.corrected[id] = last
	return last
}

// correctOffset is called before a queue is read. A slave's offset, copied from its master, can be beyond its queue too.
func (r *ReviveService) correctOffset(q *reviveQueue) {
	if last := r.correct(q.id, q.next-1); last < q.next-1 {
		q.next, q.committed = last+1, last
	}
	if at, ok := r.corrected[q.id]; ok && at == q.committed {
		q.seen = map[copyKey]struct{}{} // the retries of the last check points may be gone too
	}
	delete(r.corrected, q.id)
}
