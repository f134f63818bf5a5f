package pop

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/atomicmax"
)

// queueKey names a group's view of a queue.
type queueKey struct {
	topic, group string
	queueID      int32
}

// queue is a group's position in a queue. mu is held while somebody pops.
type queue struct {
	queueKey
	mu      sync.Mutex
	next    codec.QueueOffset                 // behind what was popped, -1 = nothing was
	wait    []waiting                         // pops whose offset is not committed yet, oldest first
	used    atomic.Int64                      // ms
	woken   atomic.Int64                      // Service.wakeUps at its last one
	movedTo atomic.Pointer[codec.QueueOffset] // see Committed
	// throttled means that a pop has left messages because of atLimit.
	throttled bool
	// lockedUntil, unless 0, is the steady time in ms until which orderly pops leave the queue to a puller.
	lockedUntil int64
	// ordering means that an orderly pop is at work.
	ordering atomic.Bool
	// wasLocked means that the order is older than a lock on an acting master, and must end before it is used.
	wasLocked bool
	// ends counts the orders that locks have ended. A power cut may still revive those beyond flushedEnds.
	ends, flushedEnds atomic.Int64
	// unordered means that no acks of orderly pops lie ahead, which spares other pops the order table.
	unordered bool
	// unnoted means that the offset has moved on from noted, and no record says so.
	unnoted bool
	noted   codec.QueueOffset
	// own is the offset that pops have set or noted last, or -1.
	own codec.QueueOffset
	// ackedAhead means that the log or the order file may show acks beyond the offset.
	ackedAhead bool
}

// atLimit reports whether a queue has too many open pops for another. Called with q.mu.
func (t *table) atLimit(q *queue, set *Settings) bool {
	return len(q.wait) >= set.OffsetQueueMax || set.InflightThreshold > 0 && t.invisible(q.queueKey) > set.InflightThreshold
}

// invisible counts the open messages of a queue's unordered pops.
func (t *table) invisible(k queueKey) (n int64) {
	t.with(k, func(d *deliveries) { n = d.messages })
	return n
}

// waiting is a pop whose messages the group's offset has not passed.
type waiting struct {
	entry // of a buffered check point: it waits until that is done or stored
	next  codec.QueueOffset
}

// queue finds or makes the state of a queue.
func (s *Service) queue(k queueKey) *queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queues[k]
	if q == nil {
		q = &queue{queueKey: k, next: -1, own: -1, ackedAhead: true}
		s.queues[k] = q
	}
	q.used.Store(s.steady())
	return q
}

// lockQueue is queue with q.mu taken.
func (s *Service) lockQueue(k queueKey) *queue {
	q := s.queue(k)
	q.mu.Lock()
	s.followMove(q)
	return q
}

// peekQueue is queue without making one.
func (s *Service) peekQueue(k queueKey) *queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queues[k]
}

func (s *Service) allQueues() []*queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.queues))
}

// wakeQueue has one waiter of each kind look at a queue.
func (s *Service) wakeQueue(k queueKey) {
	if q := s.peekQueue(k); q != nil {
		atomicmax.Raise(&q.woken, s.wakeUps.Add(1))
	}
	if s.o.Freed != nil {
		s.o.Freed(k.topic, k.group)
	}
	s.polling.notifyOf(k)
	s.watchers.notifyOf(k)
}

// FreedSince reports whether an ack, a timeout or a reset has freed one of the queues since a pop began to read them. Call
// it after Polling.Park, since that wake-up may have come too early. Lite topics have Options.Freed instead.
func (s *Service) FreedSince(resp *Response) bool {
	if resp.req.Lite != nil || s.wakeUps.Load() == resp.wakeUps {
		return false
	}
	for k := range s.queuesOf(resp.req) {
		if q := s.peekQueue(k); q != nil && q.woken.Load() > resp.wakeUps {
			return true
		}
	}
	return false
}

// later has the offset of a pop committed when it is time, which may be now. Called with q.mu.
func (s *Service) later(q *queue, w waiting) {
	q.next = w.next
	q.wait = append(q.wait, w)
	s.activate(q)
	s.advance(q)
}

// activate has advanceAll look at a queue.
func (s *Service) activate(q *queue) {
	s.mu.Lock()
	s.active[q] = struct{}{}
	s.mu.Unlock()
}

// advance commits the offset of the pops that are safe. Called with q.mu.
func (s *Service) advance(q *queue) {
	at, n := codec.QueueOffset(-1), 0
	for ; n < len(q.wait); n++ {
		w := &q.wait[n]
		if w.open != nil && !w.safe() {
			break
		}
		at = w.next
	}
	q.wait = append(q.wait[:0], q.wait[n:]...)
	if at >= 0 && !s.o.Offsets.HasReset(q.topic, q.group, q.queueID) && s.committed(q.queueKey) < at {
		s.commit(q, at) // nobody else has moved it on
	}
}

// safe tells whether a check point is settled or written.
func (e entry) safe() bool {
	e.d.Lock()
	defer e.d.Unlock()
	return e.done() || !e.is(buffered)
}

// LastPut is the end of what POP has put: before offsets that pass over it are written, the log has to be flushed up to
// there.
func (s *Service) LastPut() codec.PhyOffset { return codec.PhyOffset(s.lastPut.Load()) }

// committed returns a group's offset, or -1.
func (s *Service) committed(k queueKey) codec.QueueOffset {
	if at, ok := s.o.Offsets.Query(k.group, k.topic, k.queueID); ok {
		return at
	}
	return -1
}

// commit moves a group's offset, and has that noted in the log soon. Called with q.mu.
func (s *Service) commit(q *queue, at codec.QueueOffset) {
	if old := s.committed(q.queueKey); !q.unnoted && at > old {
		q.unnoted, q.noted = true, old
		s.activate(q)
	}
	q.own = at
	s.setOffset(q.queueKey, at)
}

func (s *Service) setOffset(k queueKey, at codec.QueueOffset) {
	s.needDurable(s.o.Store.MaxPhyOffset()) // an offset beyond lost messages would skip those that take their places
	if err := s.o.Offsets.Commit(netip.AddrPort{}, k.group, k.topic, k.queueID, at); err != nil {
		s.o.Log.Warn("consumer offset not taken", "group", k.group, "topic", k.topic, "error", err)
	}
}

// Forget drops the positions, open check points and order information of what was deleted, and has those who wait for it
// answered.
func (s *Service) Forget(match func(topic, group string) bool) {
	s.table.Load().each(func(d *deliveries) {
		if match(d.topic, d.group) {
			s.queue(d.queueKey)
		}
	})
	for _, q := range slices.DeleteFunc(s.allQueues(), func(q *queue) bool { return !match(q.topic, q.group) }) {
		q.mu.Lock()
		q.wait, q.next = nil, -1
		q.movedTo.Store(nil)
		s.noteMove(q, noteDeleted)
		q.mu.Unlock()
	}
	s.order.each(func(k queueKey, _ *orderInfo) {
		if match(k.topic, k.group) {
			s.order.remove(k)
		}
	})
	s.polling.FireIf(func(w *Waiter) bool { return match(w.Topic, w.Group) })
}

// queueIdle is how long the state of a queue without anything in it is kept.
const queueIdle = 10 * time.Minute

// advanceAll commits what is safe in all queues, and wakes the pops of those that are below their limits again.
func (s *Service) advanceAll() {
	s.mu.Lock()
	list := slices.Collect(maps.Keys(s.active))
	s.mu.Unlock()
	for _, q := range list {
		q.mu.Lock()
		s.followMove(q)
		s.advance(q)
		freed := q.throttled && !s.table.Load().atLimit(q, new(s.o.Settings()))
		q.throttled = q.throttled && !freed
		if q.lockedUntil != 0 && !s.awaitsUnlock(q) {
			q.lockedUntil, freed = 0, true
		}
		s.noteProgress(q)
		if s.mu.Lock(); len(q.wait) == 0 && !q.throttled && q.lockedUntil == 0 && q.movedTo.Load() == nil {
			delete(s.active, q)
		}
		s.mu.Unlock()
		if q.mu.Unlock(); freed {
			s.wakeQueue(q.queueKey)
		}
	}
}

// sweep forgets queues that nobody uses.
func (s *Service) sweep() {
	limit := s.steady() - queueIdle.Milliseconds()
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, q := range s.queues {
		if q.used.Load() > limit || !q.mu.TryLock() { // a pop takes the two locks in the other order
			continue
		}
		if len(q.wait) == 0 && s.committed(k) >= q.next {
			delete(s.queues, k)
		}
		q.mu.Unlock()
	}
}
