package pop

import (
	"errors"

	"skylark/broker/pop/internal/keyorder"
	"skylark/codec"
)

// A pop is answered when the replicas have confirmed its check point and the state record after it. A new master cannot
// know whether that happened to the last pops of its log. Their messages stay invisible, since a consumer may have them,
// but their return counts as no attempt.

// uncounted is the offset of an ack record that says so. It is no message's, so other brokers ignore the record.
const uncounted codec.QueueOffset = -2

// DiscountInherited is for a new master that inherited the log up to end, and knew it to be confirmed up to confirmed.
func (s *Service) DiscountInherited(confirmed, end codec.PhyOffset) {
	if s.lead(true, end); confirmed >= end {
		return
	}
	at, recorded := s.seek(codec.StateTopic, 0, confirmed)
	for _, e := range s.o.Store.QueueEntries(codec.StateTopic, 0, at, 1) {
		if stored, _ := s.storeTime(e.PhyOffset); stored > 0 && e.PhyOffset < end {
			if s.order.discountSince(stored - freshMillis); recorded >= 0 {
				confirmed = recorded // the pops after it waited for this record
			}
		}
	}
	s.eachOriginal(confirmed, end, func(r *logRecord) {
		if ck, ok := s.ownCheckPoint(r); ok {
			s.discount(ck.queue(), ck.StartOffset, ck.PopTime)
		} else if n, ok := s.ownNote(r); ok && n.kind == noteKeyed {
			if c, err := keyorder.ParseChange(n.detail); err == nil && c.Op == keyorder.Deliver {
				s.discountKeyed(n.queueKey, c.Time, c.Offsets)
			}
		}
	})
}

// Discount records that a response reaches no consumer, in case that another master takes over before its Release.
func (s *Service) Discount(resp *Response) {
	if resp.ReviveQID == codec.PopOrderReviveQueue {
		_ = s.Release(resp) // that needs no replicas
		return
	}
	for _, h := range resp.held {
		s.discount(h.queueKey, h.start, resp.PopTime)
	}
}

func (s *Service) discount(k queueKey, start codec.QueueOffset, popTime int64) {
	s.table.Load().with(k, func(d *deliveries) {
		e := d.find(start, popTime, 0)
		if e == nil || e.is(suspended) || !d.t.serving.Load() {
			return
		}
		e.flags |= suspended
		if _, err := s.putAck(entry{d, e}, []codec.QueueOffset{uncounted}, false,
			e.reviveTime()-checkPointAhead); err != nil {
			s.o.Log.Warn("an unconfirmed pop may count as an attempt", "topic", k.topic, "group", k.group, "error", err)
		}
	})
}

// discountSince makes the orderly pops from a time on count as no attempt, unless their consumers have been heard of.
func (t *orderTable) discountSince(popTime int64) {
	t.each(func(k queueKey, o *orderInfo) {
		if o.PopTime >= popTime && o.CommitBits == 0 && len(o.NextVisible) == 0 {
			o.Suspended = 1<<len(o.Offsets) - 1
			t.changed(k)
		}
	})
}

// held are the messages that a pop took from one queue.
type held struct {
	queueKey
	start   codec.QueueOffset
	offsets []codec.QueueOffset
}

// Held returns as much of a response as Release needs, without the messages and the request's filter.
func (r *Response) Held() *Response {
	return &Response{PopTime: r.PopTime, ReviveQID: r.ReviveQID, held: r.held, req: &Request{Invisible: r.req.Invisible}}
}

// Release makes the messages of a response visible again that no consumer will get. That counts as no attempt. After an
// error, another call releases those that are left.
func (s *Service) Release(resp *Response) error {
	for ; len(resp.held) > 0; resp.held = resp.held[1:] {
		for h := &resp.held[0]; len(h.offsets) > 0; h.offsets = h.offsets[1:] {
			r := Receipt{StartOffset: h.start, PopTime: resp.PopTime, Invisible: resp.req.Invisible, ReviveQID: resp.ReviveQID,
				Flag: FlagOf(h.topic), QueueID: h.queueID, Offset: h.offsets[0]}
			changed, _, _, err := s.change(&r, h.queueKey, r.Offset, 0, keyorder.Suspend)
			if err != nil && changed == 0 && !isFinal(err) {
				return err
			}
		}
	}
	return nil
}

// isFinal reports whether err says that a receipt is of no use any more.
func isFinal(err error) bool {
	return errors.Is(err, ErrLate) || errors.Is(err, ErrSettled) || errors.Is(err, ErrMismatch) || errors.Is(err, ErrElsewhere)
}
