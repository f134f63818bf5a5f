package pop

import (
	"cmp"
	"slices"

	"skylark/broker/pop/internal/keyorder"
	"skylark/codec"
)

// ackOrderly acknowledges messages of an orderly pop: the group's offset moves to the first that is not.
func (s *Service) ackOrderly(r *Receipt, k queueKey, offsets []codec.QueueOffset) (end codec.PhyOffset, errs []error) {
	q, free := s.lockQueue(k), false
	if end, errs, free = s.ackKeyed(r, q, offsets); errs == nil {
		for _, at := range offsets {
			freed, err := s.commitOrderly(r, q, at)
			free, errs = free || freed, append(errs, err)
		}
		if slices.Contains(errs, nil) {
			var err error
			end, err = s.putProgress(q, s.order.toNote(q))
			for i := range errs { // the queue goes on, but a crash may undo the ack
				errs[i] = cmp.Or(errs[i], err)
			}
		}
	}
	q.mu.Unlock()
	if free {
		s.wakeQueue(k)
	}
	return end, errs
}

// FinishedInOrder reports whether the ordered pops of a queue need no ack for a message any more. It is false while the
// queue has open messages from pops without order, since the offset has passed those.
func (s *Service) FinishedInOrder(q GroupQueue, at codec.QueueOffset) (finished bool) {
	key, t := queueKey{q.Topic, q.Group, q.QueueID}, s.table.Load()
	if !t.withKeyed(key, func(k *keyorder.Queue) {
		m := k.Find(at)
		finished = s.standsAt(key, k.Floor()) && at < k.Next && (m == nil || m.Acked)
	}) {
		o, done := s.order.get(key), s.committed(key)
		finished = o != nil && (at < done || slices.Contains(o.ackedFrom(done), int64(at)))
	}
	return finished && t.invisible(key) == 0
}

// toNote returns a copy of a queue's entry if the offset alone does not tell which messages are acknowledged. Called
// with q.mu.
func (t *orderTable) toNote(q *queue) *orderInfo {
	t.mu.Lock()
	defer t.mu.Unlock()
	o, before := t.table[q.queueKey], q.ackedAhead
	if q.ackedAhead = o != nil && len(o.ackedFrom(o.next())) > 0; o == nil || !before && !q.ackedAhead {
		return nil
	}
	return o.clone()
}

func (s *Service) commitOrderly(r *Receipt, q *queue, at codec.QueueOffset) (free bool, err error) {
	done, t := s.committed(q.queueKey), &s.order
	t.mu.Lock()
	defer t.mu.Unlock()
	o, i, err := t.find(r, q.queueKey, at) // also if the offset has passed the message, which still blocks the queue
	if err != nil && at < done {
		return false, ErrSettled
	} else if err != nil {
		return false, err
	}
	if o.CommitBits |= 1 << i; o.finished() {
		t.release(q.queueKey, o)
	}
	t.changed(q.queueKey)
	if at < done {
		return !t.wakeLater(q.queueKey, o), ErrSettled
	}
	if q.unordered = false; !s.o.Offsets.HasReset(q.topic, q.group, q.queueID) {
		s.commit(q, max(o.next(), done)) // pops without order may have passed it
	}
	return !t.wakeLater(q.queueKey, o), nil
}

// changeOrderly has a message of an orderly pop come again at another time.
// It returns that time, and the end of its record or 0.
func (s *Service) changeOrderly(r *Receipt, key queueKey, at codec.QueueOffset, invisible int64, op keyorder.Op,
) (visible int64, end codec.PhyOffset, err error) {
	free := invisible == 0
	defer func() {
		if free { // no timer wakes the waiters
			s.wakeQueue(key)
		}
	}()
	q := s.lockQueue(key)
	defer q.mu.Unlock()
	if at < s.committed(key) {
		return 0, 0, ErrSettled
	}
	if t := s.table.Load(); t.withKeyed(key, func(k *keyorder.Queue) {
		var m *keyorder.Message
		if m, err = findKeyed(k, r, at); err == nil && op == keyorder.Renew && m.Delayed() {
			err = ErrSettled
		}
	}) {
		c := keyorder.Change{Op: op, Offsets: []codec.QueueOffset{at}, Time: s.o.Clock.Millis(), Millis: invisible}
		if err == nil {
			end, err = s.changeKeyed(t, q, &c)
		}
		return c.Time + invisible, end, err
	}
	t := &s.order
	t.mu.Lock()
	defer t.mu.Unlock()
	o, i, err := t.find(r, q.queueKey, at)
	if err != nil {
		return 0, 0, err
	} else if op != keyorder.Renew {
		o.Delayed |= 1 << i
	} else if o.Delayed&(1<<i) != 0 {
		return 0, 0, ErrSettled
	}
	visible = t.now() + invisible
	if o.NextVisible == nil {
		o.NextVisible = map[int64]int64{}
	}
	o.NextVisible[int64(at)] = visible
	if o.Suspended &^= 1 << i; op == keyorder.Suspend {
		o.Suspended |= 1 << i
	}
	t.changed(q.queueKey)
	free = !t.wakeLater(q.queueKey, o)
	return visible, 0, nil
}
