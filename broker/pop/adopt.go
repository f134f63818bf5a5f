package pop

import (
	"bytes"

	"skylark/codec"
)

// freshMillis is how soon a pop stores its check point. One that an earlier release has buffered may be older than a reset.
const freshMillis = 1000

// AdoptCheckPoints moves offsets over the last check points of the previous master, which wrote [from, end) of the log. It
// may have died between a check point and the state record with the offset. Its messages would be popped again at once.
func (s *Service) AdoptCheckPoints(from, end codec.PhyOffset) {
	s.lead(true, end)
	t, err := s.serving()
	_, recorded := s.seek(codec.StateTopic, 0, end)
	if err != nil || recorded < from { // a master without state records may have reset the offsets since
		return
	}
	s.adopt(recorded, end, func(r *logRecord, ck *CheckPoint) bool {
		fresh := r.StoreTimestamp-ck.PopTime <= freshMillis
		if fresh {
			s.discount(ck.queue(), ck.StartOffset, ck.PopTime) // that pop was not confirmed
		}
		return fresh
	})
	s.adoptKeyed(t)
	s.dropRedundant(t)
}

// adopt moves each group's offset along the unbroken chain of records in [from, end) that begins at that offset.
func (s *Service) adopt(from, end codec.PhyOffset, accept func(*logRecord, *CheckPoint) bool) {
	reached, orders := map[*queue]codec.QueueOffset{}, map[*queue][]byte{}
	at := func(k queueKey) (*queue, codec.QueueOffset) {
		q := s.queue(k) // which makes sure that a later reset is noted
		if next, ok := reached[q]; ok {
			return q, next
		}
		return q, s.committed(k)
	}
	s.eachOriginal(from, end, func(r *logRecord) {
		if ck, ok := s.ownCheckPoint(r); ok && !ck.isDetached() && ck.Num > 0 {
			if q, next := at(ck.queue()); next == ck.StartOffset && accept(r, &ck) {
				reached[q] = ck.offset(int(ck.Num)-1) + 1
			}
		} else if n, ok := s.ownNote(r); ok {
			if q, next := at(n.queueKey); n.kind == noteReset || n.kind == noteDeleted {
				delete(reached, q)
				delete(orders, q)
			} else if n.kind != noteKeyed && n.from <= next && next <= n.to {
				if reached[q] = n.to; n.kind == noteProgress && len(n.detail) > 0 {
					orders[q] = bytes.Clone(n.detail)
				}
			}
		}
	})
	for q, next := range reached {
		if q.mu.Lock(); q.next < 0 && next >= 0 && !s.o.Offsets.HasReset(q.topic, q.group, q.queueID) {
			s.setOffset(q.queueKey, next)
			s.order.restore(q.queueKey, orders[q])
		}
		q.mu.Unlock()
	}
}

func (s *Service) ownCheckPoint(r *logRecord) (ck CheckPoint, ok bool) {
	if r.tag != tagCheckPoint {
		return ck, false
	}
	ck, err := parseCheckPoint(r.Body)
	ck.BrokerName = s.currentName(r, ck.BrokerName)
	return ck, err == nil && s.own(&ck) && !s.outdated(&ck, r.PhyOffset)
}

func (s *Service) ownNote(r *logRecord) (n note, ok bool) {
	if r.tag != tagNote {
		return n, false
	}
	n, err := parseNote(r.Body)
	return n, err == nil && r.PhyOffset >= s.o.DeletedBefore(n.topic)
}

// dropRedundant acknowledges the inherited pops that their group's offset has not passed. Their messages will be popped
// again, and must not return after that delivery is acknowledged.
func (s *Service) dropRedundant(t *table) {
	t.each(func(d *deliveries) {
		at := s.committed(d.queueKey)
		var list []*open
		for _, e := range d.byTime {
			if at >= 0 && e.start >= at && e.phy < t.ownFrom && !e.is(detached) && d.broker == "" && d.keyed == nil {
				list = append(list, e)
			}
		}
		if list == nil {
			return
		}
		_, err := s.putNote(&note{kind: noteReset, queueKey: d.queueKey}) // nobody may adopt them any more
		if err == nil {
			err = s.cancel(d, list)
		}
		if err != nil {
			s.o.Log.Warn("the previous run's last pops may come twice", "topic", d.topic, "group", d.group, "error", err)
		}
	})
}

// cancel acknowledges all open messages of some check points, up to the first error. Called with d's lock.
func (s *Service) cancel(d *deliveries, list []*open) error {
	for _, e := range list {
		if _, err := s.putAck(entry{d, e}, e.offsets(^e.acked), false, e.reviveTime()); err != nil {
			return err
		}
		d.settle(e, e.all())
	}
	return nil
}
