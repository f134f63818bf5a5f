package pop

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"skylark/broker/pop/internal/keyorder"
	"skylark/codec"
	"skylark/store"
)

// A group with order.scope=key has a keyorder.Queue among the deliveries of each queue. Every change of it is a note in the
// log. It is valid while the group's offset equals its floor: whoever moves the offset elsewhere has the group begin anew.
//
// A master changes it with both q.mu and the lock of its deliveries.

const (
	// maxKeyed bounds the messages that all such queues keep together, about 110 bytes each.
	maxKeyed = 1 << 21
	// minKeyed is how many a queue may keep whatever the others do.
	minKeyed = 256
	// keyedPerRecord bounds the messages of a change that no request has asked for.
	keyedPerRecord = 512
)

// setKeyed replaces the order by key, or with nil drops it.
func (d *deliveries) setKeyed(k *keyorder.Queue) {
	if (k == nil) != (d.keyed == nil) {
		d.t.mu.Lock()
		if d.t.keyed[d.queueKey] = d; k == nil {
			delete(d.t.keyed, d.queueKey)
		}
		d.t.mu.Unlock()
	}
	size := 0
	if k != nil {
		size = k.Len()
	}
	d.t.keyedSize.Add(int64(size - d.keyedSize))
	d.keyed, d.keyedSize = k, size
}

func (d *deliveries) dropKeyedBefore(end codec.PhyOffset) {
	if d.keyed != nil && d.keyed.Last < end {
		d.setKeyed(nil)
	}
}

// keyedOf returns the deliveries of a queue that is ordered by key, or nil. It waits for no lock that is held during I/O.
func (t *table) keyedOf(k queueKey) *deliveries {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.keyed[k]
}

// withKeyed calls f with the lock of a queue that is ordered by key, and reports whether it is.
func (t *table) withKeyed(k queueKey, f func(*keyorder.Queue)) (found bool) {
	t.with(k, func(d *deliveries) {
		if found = d.keyed != nil; found {
			f(d.keyed)
		}
	})
	return found
}

// eachKeyed is each for the queues that are ordered by key.
func (t *table) eachKeyed(f func(*deliveries)) {
	t.mu.RLock()
	list := slices.Collect(maps.Values(t.keyed))
	t.mu.RUnlock()
	for _, d := range list {
		if d.Lock(); d.keyed != nil {
			f(d)
		}
		d.Unlock()
	}
}

// isFull reports whether a queue may read no further messages.
func (t *table) isFull(k *keyorder.Queue, set *Settings) bool {
	return set.MaxHeld > 0 && k.Held() >= set.MaxHeld || k.Len() >= minKeyed && t.keyedSize.Load() >= maxKeyed
}

// hasMore reports whether a pop may find something in a queue. Called with the lock of its deliveries.
func (s *Service) hasMore(t *table, q queueKey, k *keyorder.Queue) bool {
	if ready, locked := k.Expire(s.steady()); s.acting.Load() {
		return locked == 0 && k.Floor() < s.o.Store.MaxOffset(q.topic, q.queueID)
	} else if ready > 0 || k.Next >= s.o.Store.MaxOffset(q.topic, q.queueID) {
		return ready > 0
	}
	return k.Len() == 0 || s.ordersByKey(q.group) && !t.isFull(k, new(s.o.Settings()))
}

func (s *Service) ordersByKey(group string) bool {
	return s.o.OrdersByKey != nil && !s.acting.Load() && s.o.OrdersByKey(group)
}

// changeKeyed appends a change and applies it. The first one of a queue must have From. Called with q.mu.
func (s *Service) changeKeyed(t *table, q *queue, c *keyorder.Change) (end codec.PhyOffset, err error) {
	s.noteProgress(q)
	d := t.lock(brokerQueue{queueKey: q.queueKey}, true)
	defer d.Unlock()
	floor := c.From
	switch k := d.keyed; {
	case t.serving.Load() && s.acting.Load() && k != nil && c.Op != keyorder.Deliver: // in memory only
		c.Previous, c.From = k.Last, k.Next
		d.setKeyed(k.Apply(c, k.Last+1, s.steady()+c.Millis))
		return 0, nil
	case !t.serving.Load() || s.acting.Load():
		return 0, ErrNotServing
	case k != nil:
		c.Previous, c.From, floor = k.Last, k.Next, k.Floor()
	case c.Op != keyorder.Add || floor != s.committed(q.queueKey):
		return 0, fmt.Errorf("%w: the group was moved, or its topic deleted", ErrSettled)
	}
	put, err := s.putNote(&note{kind: noteKeyed, queueKey: q.queueKey, detail: c.Append(make([]byte, 0, 128))})
	if err != nil {
		return 0, err
	}
	d.setKeyed(d.keyed.Apply(c, put.PhyOffset, s.steady()+c.Millis))
	if d.keyed.Floor() != floor && s.standsAt(q.queueKey, floor) {
		q.own = d.keyed.Floor()
		s.setOffset(q.queueKey, q.own)
	}
	return put.EndOffset, nil
}

func (s *Service) standsAt(k queueKey, at codec.QueueOffset) bool {
	return s.committed(k) == at && !s.o.Offsets.HasReset(k.topic, k.group, k.queueID)
}

// applyKeyed applies a change that another run or master has made.
func (s *Service) applyKeyed(t *table, n *note, p codec.PhyOffset) error {
	c, err := keyorder.ParseChange(n.detail)
	if err != nil || p < s.o.DeletedBefore(n.topic) {
		return err
	}
	d := t.lock(brokerQueue{queueKey: n.queueKey}, true)
	defer d.Unlock()
	d.setKeyed(d.keyed.Apply(&c, p, s.deadline(c.Time, c.Millis)))
	return nil
}

// checkKeyed reports whether a queue is ordered by key. It ends an order that is not valid any more, or that is empty and
// not wanted. An acting master can record nothing, so it repeats the queue once no key is open. Called with q.mu.
func (s *Service) checkKeyed(t *table, q *queue, wanted bool) (keyed bool, err error) {
	over := false
	keyed = t.withKeyed(q.queueKey, func(k *keyorder.Queue) {
		_, locked := k.Expire(s.steady())
		over = !s.standsAt(q.queueKey, k.Floor()) || !wanted && k.Len() == 0 || s.acting.Load() && locked == 0
	})
	if over {
		return false, s.endKeyed(t, q)
	}
	return keyed, nil
}

// endKeyed ends the order by key. Called with q.mu.
func (s *Service) endKeyed(t *table, q *queue) (err error) {
	t.with(q.queueKey, func(d *deliveries) {
		if d.keyed == nil || !t.serving.Load() {
			return
		}
		n := note{kind: noteReset, queueKey: q.queueKey}
		// After a crash, nothing else would tell how far the group has come. A commit beyond the floor may be lost then.
		if s.standsAt(q.queueKey, max(d.keyed.Floor(), s.committed(q.queueKey))) {
			n.kind, n.from, n.to = noteKeyedEnd, d.keyed.Base, d.keyed.Floor()
		} else {
			q.own = -1
		}
		if !s.acting.Load() {
			_, err = s.putNote(&n)
		} else if s.standsAt(q.queueKey, d.keyed.Floor()) {
			s.commit(q, d.keyed.FirstUnacked())
		}
		if err == nil {
			d.setKeyed(nil)
		}
	})
	return err
}

// tendKeyed wakes the pops for keys whose time is over, and ends the orders that are invalid or long unused.
func (s *Service) tendKeyed(t *table) {
	var wake, check []queueKey
	t.eachKeyed(func(d *deliveries) {
		if !s.standsAt(d.queueKey, d.keyed.Floor()) || d.keyed.Len() == 0 && !s.Pops(d.topic, d.group, d.queueID) ||
			d.keyed.Len() > 0 && d.keyed.Floor() < s.o.Store.MinOffset(d.topic, d.queueID) || s.outlivesLog(d.keyed) {
			check = append(check, d.queueKey)
		} else if s.hasMore(t, d.queueKey, d.keyed) {
			wake = append(wake, d.queueKey)
		}
	})
	for _, k := range check {
		q := s.lockQueue(k)
		if keyed, _ := s.checkKeyed(t, q, false); keyed { // after an error, the next turn tries again
			s.trimKeyed(t, q)
			t.with(k, func(d *deliveries) {
				if t.serving.Load() {
					s.restateKeyed(d)
				}
			})
		}
		q.mu.Unlock()
	}
	for _, k := range append(wake, check...) {
		s.wakeQueue(k)
	}
}

// trimKeyed finishes the messages that have expired or were purged, unless a consumer has them. Called with q.mu.
func (s *Service) trimKeyed(t *table, q *queue) {
	res := s.getOne(q.queueKey, s.committed(q.queueKey), nil) // unlike MinOffset, it knows what an archive may still have
	end := res.HiddenEnd
	if res.Messages.Release(); res.Status == store.GetOffsetTooSmall {
		end = res.NextOffset
	}
	var gone []codec.QueueOffset
	t.withKeyed(q.queueKey, func(k *keyorder.Queue) {
		for m := range k.All {
			if m.Offset >= end {
				return
			} else if m.Pop == nil || m.Visible <= s.steady() {
				gone = append(gone, m.Offset)
			}
		}
	})
	for offsets := range slices.Chunk(gone, keyedPerRecord) {
		if _, err := s.removeKeyed(t, q, offsets); err != nil {
			return
		}
	}
}

// removeKeyed makes the change of keyorder.Queue.Remove, and returns what that has finished. Called with q.mu.
func (s *Service) removeKeyed(t *table, q *queue, offsets []codec.QueueOffset) ([]codec.QueueOffset, error) {
	var c keyorder.Change
	t.withKeyed(q.queueKey, func(k *keyorder.Queue) { c = k.Remove(offsets) })
	_, err := s.changeKeyed(t, q, &c)
	return c.Finished, err
}

// outlivesLog reports whether a master's log no longer tells a new replica which messages are unfinished.
func (s *Service) outlivesLog(k *keyorder.Queue) bool {
	first, _ := s.logBounds()
	return k.Len() > 0 && k.Origin < first && !s.acting.Load()
}

// restateKeyed records the unfinished messages again, since an archive keeps them longer than their notes. After an error,
// the next turn starts over. Called with d's lock, and with q.mu unless the table does not serve yet.
func (s *Service) restateKeyed(d *deliveries) {
	k := d.keyed
	if k == nil || !s.outlivesLog(k) {
		return
	}
	origin := k.Origin
	for _, c := range append(k.Restate(keyedPerRecord), k.RestateDeliveries(s.skew())...) {
		c.Previous = k.Last
		put, err := s.putNote(&note{kind: noteKeyed, queueKey: d.queueKey, detail: c.Append(nil)})
		if err != nil {
			k.Origin = origin
			return
		}
		k.Apply(&c, put.PhyOffset, 0)
	}
}

// adoptKeyed moves offsets up to their floors, since offsets are recorded later than acks. Even the first one may be
// missing, which does no harm if the order is known from its own start or from that of the queue.
func (s *Service) adoptKeyed(t *table) {
	t.eachKeyed(func(d *deliveries) {
		at := s.committed(d.queueKey)
		known := at >= d.keyed.Base || at < 0 && (d.keyed.Whole || d.keyed.Base <= s.o.Store.MinOffset(d.topic, d.queueID))
		if known && at < d.keyed.Floor() && s.standsAt(d.queueKey, at) {
			s.setOffset(d.queueKey, d.keyed.Floor())
		}
	})
}

// findKeyed returns the message of a receipt. As in the order by queue, a late one counts until its key is popped again.
func findKeyed(k *keyorder.Queue, r *Receipt, at codec.QueueOffset) (*keyorder.Message, error) {
	m := k.Find(at)
	if m == nil || m.Pop == nil || m.Pop.Time != r.PopTime || m.Acked {
		return nil, ErrSettled
	}
	return m, nil
}

// ackKeyed acknowledges messages. errs is nil unless the queue is ordered by key. Called with q.mu.
func (s *Service) ackKeyed(r *Receipt, q *queue, offsets []codec.QueueOffset) (end codec.PhyOffset, errs []error,
	free bool) {
	var c keyorder.Change
	t := s.table.Load()
	t.withKeyed(q.queueKey, func(k *keyorder.Queue) {
		messages := make([]*keyorder.Message, 0, 32)
		errs = make([]error, len(offsets))
		for i, at := range offsets {
			if m, err := findKeyed(k, r, at); err != nil || slices.Contains(messages, m) {
				errs[i] = ErrSettled
			} else {
				messages = append(messages, m)
			}
		}
		if !s.acting.Load() {
			c = k.Acknowledge(messages)
			return
		}
		// The offset waits for endKeyed. At another one, a master that returns would forget the keys that are still open.
		for _, m := range messages {
			c.Op, c.Offsets = keyorder.Ack, append(c.Offsets, m.Offset)
		}
	})
	if !slices.Contains(errs, nil) {
		return 0, errs, false
	}
	end, err := s.changeKeyed(t, q, &c)
	for i := range errs {
		errs[i] = cmp.Or(errs[i], err)
	}
	if s.polling.Len()+s.watchers.Len() > 0 {
		t.withKeyed(q.queueKey, func(k *keyorder.Queue) { free = s.hasMore(t, q.queueKey, k) })
	}
	return end, errs, free
}

// discountKeyed records that some messages of a pop may have reached no consumer.
func (s *Service) discountKeyed(key queueKey, popTime int64, offsets []codec.QueueOffset) {
	t, q, c := s.table.Load(), s.lockQueue(key), keyorder.Change{Op: keyorder.Discount}
	defer q.mu.Unlock()
	t.withKeyed(key, func(k *keyorder.Queue) {
		for _, at := range offsets {
			if _, err := findKeyed(k, &Receipt{PopTime: popTime}, at); err == nil {
				c.Offsets = append(c.Offsets, at)
			}
		}
	})
	if c.Offsets == nil {
		return
	}
	if _, err := s.changeKeyed(t, q, &c); err != nil {
		s.o.Log.Warn("an unconfirmed pop may count as an attempt", "topic", key.topic, "group", key.group, "error", err)
	}
}
