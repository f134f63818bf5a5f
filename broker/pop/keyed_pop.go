package pop

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"skylark/broker/pop/internal/keyorder"
	"skylark/codec"
	"skylark/store"
)

// maxKeyReads bounds the reads with which one pop looks for free keys in a queue. The next pop goes on from there.
const maxKeyReads = 32

// maxReadAhead is how many messages of a backlog are read ahead for consumers that get one key in a response. With many
// keys, they would otherwise need a pop for each message.
const maxReadAhead = 1 << 14

// unreadablePause is how long a key waits whose message cannot be read, in ms.
const unreadablePause = 5000

// popKeyed takes the oldest messages of the keys that are free. A group that no longer orders by key reads no further, and
// gets those that are left. at is the group's offset. Called with q.mu.
func (s *Service) popKeyed(resp *Response, q *queue, at codec.QueueOffset) {
	t, end := resp.table, s.o.Store.MaxOffset(q.topic, q.queueID)
	var err error
	if !resp.full && resp.room() > 0 && !s.acting.Load() {
		var offsets []codec.QueueOffset
		var alone bool
		if offsets, alone, err = s.pickKeyed(resp, q, at); len(offsets) > 0 && (!alone || resp.Count == 0) {
			err = s.takeKeyed(resp, q, offsets)
			resp.full = resp.full || alone && resp.Count > 0
		}
	}
	if err != nil {
		resp.stuck, resp.err = false, fmt.Errorf("pop: topic %s queue %d: %w", q.topic, q.queueID, err)
		return
	}
	more := end > at
	t.withKeyed(q.queueKey, func(k *keyorder.Queue) {
		ready, _ := k.Expire(s.steady())
		more = ready > 0 || k.Next < end && (k.Len() == 0 || resp.byKey && !t.isFull(k, &resp.set))
		at = k.Next - codec.QueueOffset(ready)
	})
	if more && !resp.stuck && !s.acting.Load() {
		resp.More, resp.Rest = true, resp.Rest+int64(max(end-at, 0))
	}
	resp.stuck = false
}

// pickKeyed reads on in the queue until it has enough messages of free keys. It may return some with an error.
func (s *Service) pickKeyed(resp *Response, q *queue, next codec.QueueOffset) (offsets []codec.QueueOffset,
	alone bool, err error) {
	most, oneKey, set := resp.room(), resp.req.OneKey, &resp.set
	if resp.req.OnePerKey && resp.req.Order {
		most, oneKey = 1, true
	} else if oneKey {
		err = s.readAhead(resp, q)
	}
	for reads := 0; ; reads++ {
		room := min(entriesPerRead, cmp.Or(set.MaxHeld, entriesPerRead))
		resp.table.withKeyed(q.queueKey, func(k *keyorder.Queue) {
			if next = k.Next; resp.repeated {
				offsets = k.HeldBy(resp.req.AttemptID)
				return
			}
			if offsets, alone = k.Pick(most, s.steady(), resp.retryLimit, oneKey); resp.table.isFull(k, set) {
				room = 0
			} else if set.MaxHeld > 0 {
				room = min(room, set.MaxHeld-k.Held())
			}
		})
		if resp.repeated {
			return offsets[:min(len(offsets), resp.room())], false, nil
		}
		end := s.o.Store.MaxOffset(q.topic, q.queueID)
		earlier := s.order.remainder(q.queueKey, next, end)
		switch exhausted := reads == maxKeyReads || resp.stuck || err != nil; {
		case earlier != nil && exhausted:
			return nil, false, err
		case earlier != nil:
			room = entriesPerRead
		case exhausted, alone, !resp.byKey, room == 0, next == end, len(offsets) == resp.room(), len(offsets) > 0 && reads > 1:
			return offsets, alone, err
		case resp.req.Filter != nil && reads == 0: // the next pop may have another filter
			room = min(room, resp.room()-len(offsets))
		}
		err = s.readKeys(resp, q, &selection{start: next, end: math.MaxInt64, room: room, withKeys: true}, earlier)
	}
}

// readAhead makes one read, and leaves most of the limits on held messages to blocked keys. It reads nothing with a filter,
// because the next pop may have another.
func (s *Service) readAhead(resp *Response, q *queue) error {
	if !resp.byKey || resp.repeated || resp.Count > 0 || resp.req.Filter != nil || resp.table.keyedSize.Load() >= maxKeyed/4 {
		return nil
	}
	next, end, limit := codec.QueueOffset(-1), s.o.Store.MaxOffset(q.topic, q.queueID), maxReadAhead
	if resp.set.MaxHeld > 0 {
		limit = min(limit, resp.set.MaxHeld/4)
	}
	resp.table.withKeyed(q.queueKey, func(k *keyorder.Queue) {
		if k.Held()+entriesPerRead <= limit && k.Next+entriesPerRead <= end {
			next = k.Next
		}
	})
	if next < 0 || s.order.remainder(q.queueKey, next, end) != nil {
		return nil
	}
	return s.readKeys(resp, q, &selection{start: next, end: math.MaxInt64, room: entriesPerRead, withKeys: true}, nil)
}

// remainder returns the counts and acks that the order by queue has left from an offset on, or nil if there are none.
func (t *orderTable) remainder(k queueKey, from, end codec.QueueOffset) *orderInfo {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.table[k]
	if old == nil {
		return nil
	}
	o := &orderInfo{Offsets: []int64{int64(from)}, Acked: old.ackedFrom(from)}
	if o.inherit(old); from < end && len(o.Acked)+len(o.Consumed)+len(o.Repeats) > 0 {
		return o
	}
	t.remove(k)
	return nil
}

// readKeys adds the next messages of the queue to its order.
func (s *Service) readKeys(resp *Response, q *queue, pick *selection, earlier *orderInfo) error {
	before := len(resp.Body)
	next, err := s.readRange(resp, q, pick)
	if resp.Body = resp.Body[:before]; err != nil || next <= pick.start {
		if resp.stuck = true; resp.res.Status == store.GetOffsetOverflowBadly {
			s.commit(q, resp.res.NextOffset)
		}
		return err
	}
	c := keyorder.Change{Op: keyorder.Add, From: pick.start, Next: next, Added: make([]keyorder.Added, 0, len(pick.offsets))}
	for i, at := range pick.offsets {
		a := keyorder.Added{Offset: at, Key: pick.keys[i]}
		if earlier != nil {
			follows := slices.ContainsFunc(c.Added, func(o keyorder.Added) bool { return o.Key == a.Key })
			resp.table.withKeyed(q.queueKey, func(k *keyorder.Queue) { follows = follows || k.Has(a.Key) })
			if !follows && slices.Contains(earlier.Acked, int64(at)) {
				continue
			}
			a.Failures, a.Repeats = int32(earlier.Consumed[int64(at)]), int32(earlier.Repeats[int64(at)])
		}
		c.Added = append(c.Added, a)
	}
	_, err = s.changeKeyed(resp.table, q, &c)
	return err
}

// readRange appends the selected messages to the response's body. The others before next are gone or filtered out.
func (s *Service) readRange(resp *Response, q *queue, pick *selection) (next codec.QueueOffset, err error) {
	res := &resp.res
	s.o.Store.Get(s.getRequest(resp, q, pick.start, pick.room), res)
	defer res.Messages.Release()
	switch res.Status {
	case store.GetFound:
		pick.filter = resp.req.Filter
		untouched := *pick
		if resp.Body, err = pick.appendTo(resp, q.topic); errors.Is(err, errDamagedBatch) {
			*pick = untouched
			return s.readRange(resp, q, pick)
		}
	case store.GetNoMatchedMessage, store.GetOffsetFoundNull, store.GetMessageWasRemoving, store.GetOffsetTooSmall:
	default:
		return pick.start, res.Err
	}
	if next = res.NextOffset; pick.full {
		next = pick.next
	}
	if to := min(next, pick.end); err == nil && resp.req.Filter != nil && s.o.Filtered != nil && to > pick.start {
		s.o.Filtered(GroupQueue{q.topic, q.group, q.queueID}, resp.req.Filter, pick.start, to)
	}
	return next, err
}

// readPicked appends as many of some messages to the response's body as fit. It lists those that cannot be had any more.
func (s *Service) readPicked(resp *Response, q *queue, offsets []codec.QueueOffset) (taken selection,
	gone []codec.QueueOffset, err error) {
	for first := offsets[0]; len(offsets) > 0 && offsets[0]-first < math.MaxInt32/2; {
		n := 1
		for n < len(offsets) && offsets[n] == offsets[n-1]+1 {
			n++
		}
		run := selection{start: offsets[0], end: offsets[n-1] + 1, room: n}
		before := len(resp.Body)
		next, err := s.readRange(resp, q, &run)
		if err != nil || next <= run.start && !run.full { // the other keys go on
			resp.table.withKeyed(q.queueKey, func(k *keyorder.Queue) { k.Postpone(run.start, s.steady()+unreadablePause) })
			if resp.Body = resp.Body[:before]; run.start > first {
				err = nil
			}
			return taken, gone, err
		}
		for _, at := range offsets[:n] {
			if at < next && !slices.Contains(run.offsets, at) {
				gone = append(gone, at)
			}
		}
		taken.offsets, taken.unpacked = append(taken.offsets, run.offsets...), taken.unpacked || run.unpacked
		if offsets = offsets[n:]; next < run.end {
			resp.full = run.full
			break
		}
	}
	return taken, gone, nil
}

// takeKeyed delivers messages, and finishes those that cannot be had any more.
func (s *Service) takeKeyed(resp *Response, q *queue, offsets []codec.QueueOffset) error {
	t, req, before := resp.table, resp.req, len(resp.Body)
	if !req.Order { // acks count once the earlier messages of their keys have a check point
		t.withKeyed(q.queueKey, func(k *keyorder.Queue) {
			offsets = slices.DeleteFunc(offsets, func(at codec.QueueOffset) bool {
				m := k.Find(at)
				return m != nil && m.Acked && !k.IsFirst(m)
			})
		})
	}
	taken, gone, err := s.readPicked(resp, q, offsets)
	if resp.stuck = len(gone)+len(taken.offsets) == 0 && !resp.full; err == nil && len(gone) > 0 {
		resp.Body = resp.Body[:before] // it may have acknowledged messages that need not come again now
		gone, err = s.removeKeyed(t, q, gone)
		offsets = slices.DeleteFunc(offsets, func(at codec.QueueOffset) bool { return slices.Contains(gone, at) })
		if err != nil || len(offsets) == 0 {
			return err
		}
		return s.takeKeyed(resp, q, offsets)
	}
	if err == nil && len(taken.offsets) > 0 {
		taken.start = taken.offsets[0]
		err = s.recordKeyed(resp, q, &taken)
	}
	if err != nil || len(taken.offsets) == 0 {
		resp.Body = resp.Body[:before]
		return err
	}
	if req.Order {
		t.withKeyed(q.queueKey, func(k *keyorder.Queue) {
			resp.addCounts(q.queueKey, taken.offsets, before, func(at codec.QueueOffset) (int, int) {
				m := k.Find(at)
				return int(m.Failures), int(m.Repeats)
			})
		})
	}
	s.addTaken(resp, q, &taken, before)
	return nil
}

// recordKeyed records a delivery. A pop without order gets a check point, which ends the order of its messages.
func (s *Service) recordKeyed(resp *Response, q *queue, taken *selection) (err error) {
	t, req := resp.table, resp.req
	if req.Order {
		_, err = s.changeKeyed(t, q, &keyorder.Change{Op: keyorder.Deliver, Offsets: taken.offsets, Time: resp.PopTime,
			Millis: req.Invisible, Attempt: keyorder.AttemptOf(req.AttemptID)})
		return err
	}
	ck, d := s.checkPointFor(resp, q, taken), t.lock(brokerQueue{queueKey: q.queueKey}, true)
	ck.Suspend = new(false)
	_, err = s.record(d, &ck, s.openNow(&ck, resp.ReviveQID, false))
	if d.Unlock(); err == nil {
		_, err = s.removeKeyed(t, q, taken.offsets)
	}
	return err
}

// heldBy returns those of a request's queues in which an earlier one with the same attempt id has taken messages.
func (s *Service) heldBy(req *Request) []queueKey {
	t, list := s.table.Load(), slices.DeleteFunc(s.order.heldBy(req), func(k queueKey) bool { return !req.reads(k) })
	if req.Lite != nil || req.AttemptID == "" || t.keyedSize.Load() == 0 {
		return list
	}
	for key := range s.queuesOf(req) {
		t.withKeyed(key, func(k *keyorder.Queue) {
			if k.HeldBy(req.AttemptID) != nil && !slices.Contains(list, key) {
				list = append(list, key)
			}
		})
	}
	return list
}
