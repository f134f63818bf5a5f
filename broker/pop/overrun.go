package pop

import (
	"slices"

	"skylark/codec"
)

// overrun is a revive offset that lay beyond its queue, and the last record of that queue then, -1 for none. Java leaves one
// when a power cut takes the end of its log, and a slave may copy one from its master.
type overrun struct{ offset, last codec.QueueOffset }

// CorrectReviveOffsets moves the revive offsets back that lie beyond their queues. It reports whether any moved since its
// last call. A master calls it, and saves them, before requests or the timer add records that would hide them.
func (s *Service) CorrectReviveOffsets() (moved bool) {
	for id := range s.ReviveQueues() {
		if at, ok := s.o.Offsets.Query(codec.ReviveGroup, s.reviveTopic, id); ok && s.revive.noteOverrun(id, at) {
			key := queueKey{s.reviveTopic, codec.ReviveGroup, id}
			s.restored = slices.DeleteFunc(s.restored, func(e progressEntry) bool { return e.queueKey == key })
		}
	}
	s.revive.mu.Lock()
	defer s.revive.mu.Unlock()
	moved, s.revive.movedBack = s.revive.movedBack, false
	return moved
}

// noteOverrun reports whether a revive offset lies beyond its queue, and then moves it back: what comes next is new.
func (r *ReviveService) noteOverrun(id int32, at codec.QueueOffset) bool {
	s := r.s
	r.mu.Lock()
	defer r.mu.Unlock()
	last := s.o.Store.MaxOffset(s.reviveTopic, id) - 1
	if at <= last {
		return false
	}
	s.o.Log.Warn("revive offset is outside its queue", "queueId", id, "offset", int64(at), "corrected", int64(last))
	if last < 0 {
		s.o.Offsets.Clear(codec.ReviveGroup, s.reviveTopic, id)
	} else {
		s.commit(&queue{queueKey: queueKey{s.reviveTopic, codec.ReviveGroup, id}}, last)
	}
	r.overruns[id], r.movedBack = overrun{at, last}, true
	return true
}

// correctOffset is called before a queue is read. A new master may have looked at its offset before or after the correction.
func (r *ReviveService) correctOffset(q *reviveQueue) {
	o, ok := r.takeOverrun(q)
	if !ok && r.noteOverrun(q.id, q.next-1) {
		o, ok = r.takeOverrun(q)
	}
	if ok {
		q.next, q.committed = o.last+1, o.last
		q.seen = map[copyKey]struct{}{} // the retries of the last check points may be gone too
	}
}

// takeOverrun forgets the overrun of a queue, and returns it unless the queue has moved on since.
func (r *ReviveService) takeOverrun(q *reviveQueue) (overrun, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o, ok := r.overruns[q.id]
	delete(r.overruns, q.id)
	return o, ok && (q.next-1 == o.offset || q.next-1 == o.last)
}
