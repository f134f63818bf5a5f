package static

import (
	"slices"

	"skylark/broker/internal/resets"
	"skylark/broker/internal/stale"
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
	if d == nil {
		return nil
	}
	for q := range after {
		svc.endTurn(stale.Place{Group: h.Group, Topic: topic, QueueID: q.QueueID})
	}
	if svc.o.Stale.Save(); h.Timestamp < 0 {
		return nil
	}
	for id, items := range d.HostedQueues {
		for i, item := range items[:len(items)-1] {
			to, reset := after[svc.o.Self.Queue(topic, item.QueueID)]
			if item.BrokerName != d.BrokerName || !reset {
				continue
			}
			q := queueOf(topic, items)
			if !svc.leavesMessages(q, i, h.Group, to) {
				continue
			}
			var err error
			unlock := svc.lockPassing(topic, item.QueueID, true)
			if q.Segments[i+1].Placed() {
				err = svc.passOn(q, i, h.Group, h.Timestamp)
			} else if taken, _, _ := svc.askSuccessor(topic, id, items[i+1]); taken { // it may have messages from before that time
				_ = svc.passOn(q, i, h.Group, h.Timestamp) // it is still owed
			}
			if unlock(); err != nil {
				return err
			}
		}
	}
	svc.OfferResets(d)
	return nil
}

// lockPassing keeps a reset of a physical queue from being passed on again after its request was answered, which would make
// the consumer replay twice. Unless it may wait, it returns nil if another caller has the lock.
func (svc *Service) lockPassing(topic string, queueID int32, wait bool) (unlock func()) {
	key, done := body.MessageQueue{Topic: topic, QueueID: queueID}, make(chan struct{})
	for {
		other, busy := svc.passing.LoadOrStore(key, done)
		if !busy {
			return func() { svc.passing.Delete(key); close(done) }
		} else if !wait {
			return nil
		}
		<-other.(chan struct{})
	}
}

// A queue that moves takes along the resets that consumers have yet to hear of. The former leader owes that until it records
// where the next segment begins. It may not be able to do so earlier, because the next leader can be the last to be told.

// OfferResets hands on the resets of the queues that are leaving this broker, where the next leader can take them already.
// It waits for no lock, because the holder may be waiting for the broker that has sent the request at hand.
func (svc *Service) OfferResets(d *body.TopicQueueMappingDetail) {
	for id, items := range d.HostedQueues {
		_ = svc.handOn(d.Topic, id, items, false) // it is still owed
	}
}

// HandOnResets must succeed before the broker stores a mapping, since that may end the move of a queue.
func (svc *Service) HandOnResets(next *body.TopicQueueMappingDetail) error {
	d := svc.o.Statics.Get(next.Topic)
	if d == nil {
		return nil
	}
	for id, was := range d.HostedQueues {
		if _, place := segmentIn(next.HostedQueues[id], was[len(was)-1]); place >= 0 {
			if err := svc.handOn(d.Topic, id, was, true); err != nil {
				return err
			}
		}
	}
	return nil
}

// handOn does nothing unless the queue is leaving this broker.
func (svc *Service) handOn(topic string, id int32, items []body.LogicQueueMappingItem, wait bool) error {
	q, i := queueOf(topic, items), len(items)-2
	if i < 0 || !svc.IsLocal(q.Segments[i]) || q.Last().Placed() {
		return nil
	}
	former, next := svc.segment(q, i), svc.segment(q, i+1)
	unlock := svc.lockPassing(topic, former.QueueID, wait)
	if unlock == nil {
		return nil
	}
	defer unlock()
	groups := slices.DeleteFunc(svc.o.Resets.Owed(topic, former.QueueID), func(group string) bool {
		at, _, _ := former.progress(group, false)
		return !svc.leavesMessages(q, i, group, at)
	})
	if len(groups) == 0 {
		return nil
	}
	if taken, _, err := svc.askSuccessor(topic, id, items[i+1]); err != nil {
		return err
	} else if !taken {
		return wording.Errorf("%s does not have queue %d of the static topic %s yet", next.BrokerName, id, topic)
	}
	for _, group := range groups {
		if err := svc.passOn(q, i, group, 0); err != nil {
			return err
		}
	}
	return nil
}

// passOn takes a group back in the segment after the local one at i. From then on, the consumers hear of the reset there.
func (svc *Service) passOn(q *statictopic.Queue, i int, group string, millis int64) error {
	return svc.o.Resets.HandOn(pop.GroupQueue{Topic: q.Topic, Group: group, QueueID: q.Segments[i].QueueID}, func() error {
		next := svc.segment(q, i+1)
		if err := next.rewind(group, millis); err != nil {
			return wording.Errorf("the reset has not reached %s, which has later messages of the static topic %s: %w",
				next.BrokerName, q.Topic, err)
		}
		return nil
	})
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
	from, known := svc.realign(q, physical.Group)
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
	if known {
		return &resets.Back{From: from, To: to}
	}
	return &resets.Back{From: -1, To: to}
}
