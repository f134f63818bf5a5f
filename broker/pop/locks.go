package pop

// A queue is consumed in order either by a puller that has locked it, or by orderly pops. Each kind announces itself before
// it looks for the other: a pop sets queue.ordering, and the lock table calls Delivering with its own lock.

// lastCommitTime is how long pops wait after a lock has ended, in ms. A Java consumer that shuts down commits after it has
// unlocked. Pops would repeat some of its messages, and then jump over the later ones of the same keys.
const lastCommitTime = 1000

// awaitsUnlock reports whether a puller has the queue. If so, waiters are woken when that ends. Called with q.mu.
func (s *Service) awaitsUnlock(q *queue) bool {
	if s.isLocked(q.queueKey) {
		q.lockedUntil = s.steady() + lastCommitTime
		s.activate(q)
		if !s.order.isOpen(q.queueKey) { // the puller repeats the acknowledged messages too, and may stop among them
			s.order.clear(q.queueKey)
		}
	}
	return q.lockedUntil != 0 && q.lockedUntil > s.steady()
}

// leavesToPuller is awaitsUnlock for a request that takes nothing. It adds no state for a queue that nobody has locked.
func (s *Service) leavesToPuller(req *Request, k queueKey) bool {
	if !req.Order || req.Lite != nil || s.peekQueue(k) == nil && !s.isLocked(k) {
		return false
	}
	q := s.lockQueue(k)
	defer q.mu.Unlock()
	return s.awaitsUnlock(q)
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
	if !t.serving.Load() && !s.o.Follower() && s.ordersByKey(k.group) { // a new master has not read all of its log yet
		return true
	}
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
