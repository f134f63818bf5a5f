package pop

import (
	"strconv"

	"skylark/broker/pop/internal/keyorder"
	"skylark/broker/stats"
	"skylark/codec"
)

// Lag is how far a group that pops is behind in a queue (Java ConsumerLagCalculator with PopInflightMessageCounter).
type Lag struct {
	// Ready are the messages that a pop can have.
	Ready int64
	// Inflight are those that were popped and are neither acknowledged nor returned.
	Inflight int64
	// Next is the offset behind what was popped, where Ready begins.
	Next codec.QueueOffset
}

// Lag counts; a group that has never popped the queue is at its begin.
func (s *Service) Lag(topic, group string, queueID int32) (l Lag) {
	l.Next, _ = s.Position(topic, group, queueID)
	l.Ready = max(int64(s.o.Store.MaxOffset(topic, queueID)-l.Next), 0)
	t, key := s.table.Load(), queueKey{topic, group, queueID}
	l.Inflight = t.invisible(key) + int64(len(s.order.get(key).openFrom(l.Next)))
	t.withKeyed(key, func(k *keyorder.Queue) {
		l.Ready = max(l.Ready-int64(k.Next-l.Next), 0) + int64(k.Held())
		l.Inflight += int64(k.Open())
	})
	return l
}

// GroupLag sums up the queues of a topic, and those of the retry topics that the group's pops of it read.
func (s *Service) GroupLag(topic, group string) (own, retry Lag) {
	for k := range s.queuesOf(&Request{Topic: topic, Group: group, QueueID: -1}) {
		l, sum := s.Lag(k.topic, group, k.queueID), &retry
		if k.topic == topic {
			sum = &own
		}
		sum.Ready, sum.Inflight = sum.Ready+l.Ready, sum.Inflight+l.Inflight
	}
	return own, retry
}

// RuntimeInfo adds the state of POP, under names of our own.
func (s *Service) RuntimeInfo(into map[string]string) {
	inflight := int64(0)
	s.order.each(func(k queueKey, o *orderInfo) { inflight += int64(len(o.openFrom(s.committed(k)))) })
	s.table.Load().each(func(d *deliveries) { inflight += d.messages })
	s.table.Load().eachKeyed(func(d *deliveries) { inflight += int64(d.keyed.Open()) })
	into["popInflightMessages"] = strconv.FormatInt(inflight, 10)
	into["popOpenCheckPoints"] = strconv.Itoa(s.Open())
	into["popBufferedCheckPoints"] = strconv.FormatInt(s.buffered.Load(), 10)
	into["popWaiting"] = strconv.Itoa(s.polling.Len())
	into["popReviveBehindMillis"] = strconv.FormatInt(s.Behind().Milliseconds(), 10)
}

func (s *Service) count(e stats.Event, group, topic string) {
	if s.o.Count != nil {
		s.o.Count(e, group, topic)
	}
}
