package pop

import (
	"skylark/broker/stats"
	"skylark/codec"
)

// A pop is answered when the replicas have confirmed its check point and the state record after it. A new master cannot
// know whether that happened to the last pops of its log. Their messages stay invisible, since a consumer may have them,
// but their return counts as no attempt.

// uncounted is the offset of an ack record that says so. It is no message's, so other brokers ignore the record.
const uncounted codec.QueueOffset = -2

// DiscountInherited is for a new master that inherited the log up to end, and knew it to be confirmed up to confirmed.
func (s *Service) DiscountInherited(confirmed, end codec.PhyOffset) {
	if confirmed >= end {
		return
	}
	at, recorded, ok := s.lastBefore(codec.StateTopic, confirmed)
	for _, e := range s.o.Store.QueueEntries(codec.StateTopic, 0, at+1, 1) {
		if rec, err := s.recordAt(e.PhyOffset); err == nil && e.PhyOffset < end {
			s.order.discountSince(rec.StoreTimestamp - freshMillis)
			if ok {
				confirmed = recorded // the pops after it waited for this record
			}
		}
	}
	s.eachCheckPoint(confirmed, end, func(rec *codec.Record, ck *CheckPoint) { s.discount(ck, reviveQueueOf(rec)) })
}

// Discount records that a response reaches no consumer, in case that another master takes over before its Release.
func (s *Service) Discount(resp *Response) {
	if r := (Receipt{ReviveQID: resp.ReviveQID}); r.Orderly() {
		_ = s.Release(resp) // it needs no record of its own
		return
	}
	for _, h := range resp.held {
		s.discount(&CheckPoint{BrokerName: s.o.BrokerName, Topic: h.topic, Group: h.group, QueueID: h.queueID,
			StartOffset: h.start, PopTime: resp.PopTime, Invisible: resp.req.Invisible}, resp.ReviveQID)
	}
}

func (s *Service) discount(ck *CheckPoint, reviveQID int32) {
	a := ck.ack(uncounted)
	m, err := s.ackRecord(&a, reviveQID, ck.PopTime+ck.Invisible-checkPointAhead)
	if err == nil {
		m.WaitStoreMsgOK = false // it is stored without replicas too
		_, err = s.putCounted(m, stats.AckWritten, a.key())
	}
	if err != nil {
		s.o.Log.Warn("an unconfirmed pop may count as an attempt", "topic", ck.Topic, "group", ck.Group, "error", err)
	}
}

// discountSince makes the orderly pops from a time on count as no attempt, unless their consumers have been heard of.
func (t *orderTable) discountSince(popTime int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, queues := range t.table {
		for id, o := range queues {
			if o.PopTime >= popTime && o.CommitBits == 0 && len(o.NextVisible) == 0 {
				o.Suspended = 1<<len(o.Offsets) - 1
				t.changed(keyOf(name, id))
			}
		}
	}
}
