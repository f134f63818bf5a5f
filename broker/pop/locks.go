package pop

// A queue is consumed in order either by a puller that has locked it, or by orderly pops. Each kind announces itself before
// it looks for the other: a pop sets queue.ordering, and the lock table calls Delivering with its own lock.

// awaitsUnlock reports whether a puller has locked the queue. If so, waiters are woken when that ends. Called with q.mu.
func (s *Service) awaitsUnlock(q *queue) bool {
	if !s.isLocked(q.queueKey) {
		return false
	}
	q.locked = true
	s.activate(q)
	return true
}

func (s *Service) isLocked(k queueKey) bool {
	return s.o.Locked != nil && s.o.Locked(GroupQueue{k.topic, k.group, k.queueID})
}

// Delivering reports whether a consumer may have messages of a queue from an orderly pop. It does not wait.
func (s *Service) Delivering(of GroupQueue) bool {
	k := queueKey{of.Topic, of.Group, of.QueueID}
	if q := s.peekQueue(k); q != nil && q.ordering.Load() || s.order.isOpen(k) {
		return true
	}
	t := s.table.Load()
	t.mu.RLock()
	d := t.queues[brokerQueue{queueKey: k}]
	keyed := t.keyed[d]
	t.mu.RUnlock()
	if !keyed || !d.TryLock() {
		return keyed
	}
	defer d.Unlock()
	if d.keyed == nil || !s.standsAt(k, d.keyed.Floor()) {
		return false
	}
	_, open := d.keyed.Expire(s.steady())
	return open > 0
}
