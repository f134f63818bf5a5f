package static

import (
	"skylark/broker/internal/resets"
	"skylark/broker/pop"
	"skylark/broker/statictopic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/wording"
)

// Tools reset the physical queues of each broker, in any order, but a pulling consumer has one position in the logical
// queue. So a reset that goes back in a segment is passed on through the later ones, and the leader, which it reaches last,
// tells the consumer where the group now stands.

// ResetsInBroker reports whether the broker applies a topic's resets itself. Clients would not find the physical queues of a
// static topic among their own.
func (svc *Service) ResetsInBroker(topic string) bool {
	return svc.o.Config.Broker().UseServerSideResetOffset || svc.o.Statics.Get(topic) != nil
}

// PassOnReset takes a group back in the segments after the physical queues that moves have left behind. A request has just
// reset it there. The offsets before that say nothing: the request may be a repeat, and broadcasting members commit none.
func (svc *Service) PassOnReset(h *codec.ResetOffsetRequestHeader, after map[body.MessageQueue]codec.QueueOffset) error {
	topic, d := h.Topic, svc.o.Statics.Get(h.Topic)
	if d == nil || h.Timestamp < 0 {
		return nil
	}
	for _, items := range d.HostedQueues {
		for i, item := range items[:len(items)-1] {
			to, reset := after[svc.o.Self.Queue(topic, item.QueueID)]
			if item.BrokerName != d.BrokerName || !reset {
				continue
			}
			q := queueOf(topic, items)
			if !svc.leavesMessages(q, i, h.Group, to) {
				continue
			}
			if err := svc.segment(q, i+1).passOn(h.Group, h.Timestamp); err != nil {
				return err
			}
		}
	}
	return nil
}

// HandOnResets gives the next leader of each queue that is leaving this broker the resets that consumers have yet to hear of.
func (svc *Service) HandOnResets(d *body.TopicQueueMappingDetail) error {
	for _, items := range d.HostedQueues {
		q, i := queueOf(d.Topic, items), len(items)-2
		if i < 0 || !svc.IsLocal(q.Segments[i]) || q.Last().Placed() {
			continue
		}
		if err := svc.o.Resets.HandOn(d.Topic, items[i].QueueID, func(group string) error {
			return svc.segment(q, i+1).passOn(group, 0)
		}); err != nil {
			return err
		}
	}
	return nil
}

// passOn is rewind with an error for the operator.
func (s segment) passOn(group string, millis int64) error {
	if err := s.rewind(group, millis); err != nil {
		return wording.Errorf("the reset has not reached %s, which has later messages of the static topic %s: %w",
			s.BrokerName, s.topic, err)
	}
	return nil
}

// leavesMessages reports whether a group at an offset of the local segment i has messages left in it or, if that segment is
// empty, in those before it.
func (svc *Service) leavesMessages(q *statictopic.Queue, i int, group string, at codec.QueueOffset) bool {
	if first, end, _ := svc.segment(q, i).bounds(); first < end {
		return at < end
	}
	_, behind, _ := svc.unfinished(q, i, group, false) // a former leader's list may name a broker that has been retired
	return behind
}

// rewind resets a group to the first message at or after a time, unless it is behind that.
func (s segment) rewind(group string, millis int64) error {
	// This creates the group if a consumer's first request would. Otherwise no consumer of it reads there.
	_, err := s.svc.ask(s.topic, s.BrokerName, codec.ReqGetSubscriptionGroupConfig, &codec.GroupRequestHeader{Group: group})
	if client.IsResponse(err, codec.RespSubscriptionGroupNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	at, err := s.search(millis)
	if err != nil {
		return err
	}
	now, _, err := s.progress(group, false) // without an offset, it has all of the segment left
	if err != nil {
		return err
	}
	first, _, err := s.bounds()
	if err != nil {
		return err
	}
	at = max(min(at, now), first)
	_, err = s.svc.ask(s.topic, s.BrokerName, codec.ReqInvokeBrokerToResetOffset, &codec.ResetOffsetRequestHeader{
		Topic: s.topic, Group: group, QueueID: s.QueueID, Offset: &at, Timestamp: millis})
	return err
}

// Behind returns where a group goes on if it is reset to the first offset of a physical queue that leads, and has
// messages left before that. Otherwise it returns nil. The offsets of a broadcasting group are those of its last reset, so
// they count only if the time of this one, in ms, lies before the move.
func (svc *Service) Behind(physical pop.GroupQueue, at codec.QueueOffset, millis int64, broadcasts bool) *resets.Back {
	m := svc.o.Statics.Lookup([]byte(physical.Topic))
	if m == nil || m.ByHead[physical.QueueID] == nil {
		return nil
	}
	q := m.ByHead[physical.QueueID]
	if at != codec.QueueOffset(q.Head.StartOffset) {
		return nil
	}
	earlier := len(q.Segments)
	if q.Head.Placed() {
		earlier--
	}
	if broadcasts {
		if first, err := svc.SearchOffset(q, millis, false); millis < 0 || err == nil && q.Find(first) == earlier {
			return nil
		}
	}
	// A broker that does not answer has not been reset either. When it is, it passes the reset on.
	to, behind, _ := svc.unfinished(q, earlier, physical.Group, false)
	if !behind {
		return nil
	}
	if from, known := svc.realign(q, physical.Group); known {
		return &resets.Back{From: from, To: to}
	}
	return &resets.Back{From: to, To: to}
}
