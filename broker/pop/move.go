package pop

import (
	"slices"

	"skylark/codec"
)

// When an operator moves a group, all must end that could take it past the new offset: the position of its pops, its ordered
// batch, and the chain of records that a start follows. The mark of a reset is not enough, since a restart forgets it.

// Moved tells that an operator has set a group's offset. That is durable once the offsets are saved.
func (s *Service) Moved(topic, group string, queueID int32, at codec.QueueOffset) {
	k := queueKey{topic, group, queueID}
	defer s.wakeQueue(k)
	if s.peekQueue(k) == nil && !s.hasOrder(k) {
		return
	}
	q := s.lockQueue(k)
	defer q.mu.Unlock()
	if s.o.Offsets.HasReset(topic, group, queueID) {
		s.beginAt(q, at)
	} else if keyed, _ := s.checkKeyed(s.table.Load(), q, true); !keyed { // a pop or a pull has taken the mark already
		if len(q.wait) == 0 {
			q.next = -1
		}
		s.noteMove(q, noteReset, s.order.lastPop(k)-1)
	}
}

// Committed tells that a tool has changed a group's offset without the mark of a reset. to is -1 if none is left. Committed
// does not wait: a move back takes effect at the queue's next use, or within a tick.
func (s *Service) Committed(gq GroupQueue, from, to codec.QueueOffset) {
	k := queueKey{gq.Topic, gq.Group, gq.QueueID}
	q := s.peekQueue(k)
	if q == nil && to < from && s.hasOrder(k) {
		q = s.queue(k)
	}
	if q != nil && (to < from || q.movedTo.Load() != nil) && s.table.Load().serving.Load() {
		q.movedTo.Store(new(to))
		s.activate(q)
		s.wakeQueue(k)
	}
}

// anyMovedBack reports whether a consumer has committed an offset before that of its group's pops, as after a seek. No note
// tells of that, so a start would undo it until the table is saved.
func (s *Service) anyMovedBack() bool {
	return slices.ContainsFunc(s.allQueues(), func(q *queue) bool {
		if !q.mu.TryLock() { // a pop sees to that itself, and may wait for the disk
			return false
		}
		defer q.mu.Unlock()
		return s.committed(q.queueKey) < q.own
	})
}

// hasOrder reports whether a queue has an order of either scope. It waits for no lock that is held during I/O.
func (s *Service) hasOrder(k queueKey) bool {
	return s.IsKeyed(GroupQueue{k.topic, k.group, k.queueID}) || s.order.get(k) != nil
}

// IsKeyed reports whether a queue has an order by key. It waits for no lock that is held during I/O.
func (s *Service) IsKeyed(q GroupQueue) bool {
	return s.table.Load().keyedOf(queueKey{q.Topic, q.Group, q.QueueID}) != nil
}

// followMove completes Committed. Called with q.mu.
func (s *Service) followMove(q *queue) {
	if to := q.movedTo.Swap(nil); to != nil && s.table.Load().serving.Load() {
		s.beginAt(q, *to)
	}
}

// beginAt sets the offset again, since a pop or an ack that was under way may have moved it. Called with q.mu.
func (s *Service) beginAt(q *queue, at codec.QueueOffset) {
	ended := s.order.lastPop(q.queueKey)
	s.order.clear(q.queueKey)
	if q.wait, q.next = nil, -1; at >= 0 {
		s.setOffset(q.queueKey, at)
	}
	s.noteMove(q, noteReset, ended)
}

// lastPop returns the time of the pop that has made a queue's entry, or 0 if there is none.
func (t *orderTable) lastPop(k queueKey) int64 {
	if o := t.get(k); o != nil {
		return o.PopTime
	}
	return 0
}
