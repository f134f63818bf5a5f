package pop

import (
	"skylark/codec"
	"skylark/internal/atomicmax"
)

// A queue is consumed in order either by a puller that has locked it, or by orderly pops. Each kind announces itself before
// it looks for the other: a pop sets queue.ordering, and the lock table calls Delivering with its own lock.
//
// No order outlives a lock: the puller repeats the messages that were acknowledged beyond the offset, and may stop among
// them. Pops that then skipped the rest would leave a key at an old message. An acting master records nothing, so its locks
// end the orders again whenever a broker begins to serve; see Options.WasLocked.

// lastCommitTime is how long pops wait after a lock has ended, in ms. A Java consumer that shuts down commits after it has
// unlocked. Pops would repeat some of its messages, and then jump over the later ones of the same keys.
const lastCommitTime = 1000

// awaitsUnlock reports whether a puller has the queue. If so, waiters are woken when that ends. Called with q.mu.
func (s *Service) awaitsUnlock(q *queue) bool {
	if q.wasLocked && s.table.Load().serving.Load() {
		q.wasLocked = false
		s.endOrder(q)
	}
	if s.isLocked(q.queueKey) {
		q.lockedUntil = s.steady() + lastCommitTime
		s.activate(q)
		if !s.isOpen(q.queueKey) { // else a start has revived a lock that had expired before the pop
			s.endOrder(q)
		}
	}
	return q.lockedUntil != 0 && q.lockedUntil > s.steady()
}

// endOrder has the pops of either scope begin again at the group's offset. Called with q.mu.
func (s *Service) endOrder(q *queue) {
	if s.hasOrder(q.queueKey) {
		q.ends.Add(1)
		s.beginAt(q, -1)
		s.noteForeignCommit(q)            // a start follows no record from before beginAt
		_ = s.endKeyed(s.table.Load(), q) // for an acting master, which records nothing
	}
}

// HasOrder reports whether EndOrders has work to do. It does not wait.
func (s *Service) HasOrder(q GroupQueue) bool {
	k := queueKey{q.Topic, q.Group, q.QueueID}
	return (s.acting.Load() || !s.o.Follower()) && (s.hasOrder(k) || s.isEndUnflushed(k))
}

func (s *Service) isEndUnflushed(k queueKey) bool {
	q := s.peekQueue(k)
	return q != nil && q.flushedEnds.Load() < q.ends.Load()
}

// EndOrders follows the grant or renewal of locks. The puller may be told once the log is durable up to the result.
// It flushes the log whatever flushDiskType says: a lost ack only repeats a message, but a lost end revives the order.
func (s *Service) EndOrders(locked []GroupQueue) codec.PhyOffset {
	ends := map[*queue]int64{}
	for _, of := range locked {
		if s.HasOrder(of) {
			q := s.lockQueue(queueKey{of.Topic, of.Group, of.QueueID})
			s.endOrder(q)
			ends[q] = q.ends.Load()
			q.mu.Unlock()
		}
	}
	var end codec.PhyOffset
	if len(ends) > 0 && s.leads() {
		end = codec.PhyOffset(s.lastRecord.Load())
		if err := s.o.FlushLog(); err != nil { // consumers go on, and the next renewal tries again
			s.o.Log.Warn("a power cut may revive an order that a lock has ended", "group", locked[0].Group, "error", err)
			return end
		}
	}
	for q, n := range ends {
		atomicmax.Raise(&q.flushedEnds, n)
	}
	return end
}

// beginServing lets requests in, and ends the orders of the queues that were locked before.
func (s *Service) beginServing(t *table) {
	var ordered []queueKey
	s.order.each(func(k queueKey, _ *orderInfo) { ordered = append(ordered, k) })
	t.eachKeyed(func(d *deliveries) { ordered = append(ordered, d.queueKey) })
	for _, k := range ordered {
		if s.o.WasLocked != nil && s.o.WasLocked(GroupQueue{k.topic, k.group, k.queueID}) {
			q := s.lockQueue(k)
			q.wasLocked = true // a pop may come first
			q.mu.Unlock()
		}
	}
	t.serving.Store(true)
	for _, k := range ordered {
		s.leavesToPuller(&Request{Order: true}, k)
	}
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
	q := s.peekQueue(k)
	return q != nil && q.ordering.Load() || s.isOpen(k)
}

// isOpen is Delivering without the pops that are at work.
func (s *Service) isOpen(k queueKey) bool {
	if s.order.isOpen(k) {
		return true
	}
	t := s.table.Load()
	if !t.serving.Load() && !s.o.Follower() && s.ordersByKey(k.group) { // a new master has not read all of its log yet
		return true
	}
	d := t.keyedOf(k)
	if d == nil || !d.TryLock() {
		return d != nil
	}
	defer d.Unlock()
	if d.keyed == nil || !s.standsAt(k, d.keyed.Floor()) {
		return false
	}
	_, open := d.keyed.Expire(s.steady())
	return open > 0
}
