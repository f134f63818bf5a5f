package static

import (
	"errors"
	"slices"
	"time"

	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/codec/body"
)

const (
	// followUpInterval is how often a former leader looks after the queues that it has given up.
	followUpInterval = time.Second
	// trimInterval is how often a leader looks for segments whose messages have expired.
	trimInterval = 5 * time.Minute
	// warnMillis is the least time between two warnings of one task.
	warnMillis = 60_000
)

// Start starts the background work. It must precede the delivery of waiting messages, since Java's store has no seals.
func (svc *Service) Start() {
	for topic, m := range svc.o.Statics.Mappings() {
		if !svc.o.Self.IsSlave() {
			_ = svc.sealNow(topic, m) // followUp repeats it
		}
	}
	svc.every(followUpInterval, svc.followUp)
	svc.o.Tasks.Every(trimInterval, func() {
		svc.mu.Lock()
		clear(svc.commits)
		clear(svc.gates)
		svc.mu.Unlock()
		if !svc.o.Self.IsSlave() {
			svc.dropEntries()
		}
	})
	svc.every(trimInterval, func(topic string, m *statictopic.Mapping) (err error) {
		for retired, id := range m.Retired {
			err = errors.Join(err, svc.giveUpAsFormerLeader(topic, retired, id))
		}
		for _, q := range m.Queues {
			err = errors.Join(err, svc.Trim(q))
		}
		return err
	})
}

// every runs a master's task for each topic.
func (svc *Service) every(interval time.Duration, task func(topic string, m *statictopic.Mapping) error) {
	var warned int64
	svc.o.Tasks.Every(interval, func() {
		for topic, m := range svc.o.Statics.Mappings() {
			if svc.o.Self.IsSlave() {
				return
			}
			if err := task(topic, m); err != nil && svc.o.Clock.Millis()-warned >= warnMillis {
				warned = svc.o.Clock.Millis()
				svc.o.Log.Warn("upkeep of a static topic failed and will be repeated", "topic", topic, "error", err)
			}
		}
	})
}

func (svc *Service) followUp(topic string, m *statictopic.Mapping) error {
	err := svc.sealNow(topic, m) // after a failover
	for retired, id := range m.Retired {
		err = errors.Join(err, svc.forwardLate(topic, retired, id), svc.learnPlace(topic, id))
	}
	return err
}

// learnPlace asks the next leader of a queue where its segment begins. mqadmin does not tell the former leader, and at
// the next move from here it would take this move for unfinished and overwrite newer lists.
func (svc *Service) learnPlace(topic string, id int32) error {
	d := svc.o.Statics.Get(topic)
	if d == nil || len(d.HostedQueues[id]) == 0 {
		return nil
	}
	was := d.HostedQueues[id]
	head := was[len(was)-1]
	if head.LogicOffset >= 0 || head.BrokerName == d.BrokerName {
		return nil
	}
	_, place, err := svc.askSuccessor(topic, id, head)
	if err != nil || place < 0 {
		return err
	}
	if err := svc.handOn(topic, id, was, true); err != nil {
		return err
	}
	return svc.o.Statics.Amend(topic, id, func(items []body.LogicQueueMappingItem) []body.LogicQueueMappingItem {
		if i := slices.Index(items, head); i >= 0 {
			items[i].LogicOffset = place
		}
		return items
	})
}

// askSuccessor is segmentIn for the mapping of the segment's broker.
func (svc *Service) askSuccessor(topic string, id int32, s body.LogicQueueMappingItem) (found bool, place int64, err error) {
	theirs, err := svc.mappingOf(topic, s.BrokerName)
	if err != nil || theirs == nil {
		return false, -1, err
	}
	found, place = segmentIn(theirs.HostedQueues[id], s)
	return found, place, nil
}

// mappingOf returns another broker's mapping of a topic, or nil if it has none.
func (svc *Service) mappingOf(topic, broker string) (*body.TopicQueueMappingDetail, error) {
	answer, err := svc.ask(topic, broker, codec.ReqGetTopicConfig,
		&codec.TopicRequestHeader{TopicHeader: codec.TopicHeader{Logical: new(true)}, Topic: topic})
	var theirs body.TopicConfigAndQueueMapping
	if err == nil {
		err = body.Decode(answer.Body, &theirs)
	}
	return theirs.MappingDetail, err
}

// segmentIn reports whether a queue's list has a segment, and that one's first logical offset there, or -1.
func segmentIn(items []body.LogicQueueMappingItem, s body.LogicQueueMappingItem) (found bool, place int64) {
	for _, it := range items {
		if it.Gen == s.Gen && it.BrokerName == s.BrokerName {
			return true, it.LogicOffset
		}
	}
	return false, -1
}

// Trim drops a queue's first segment on another broker once it is empty, so that the broker can be retired. Groups that
// stand in it move to the next one first: without any offset, they would skip to the end.
func (svc *Service) Trim(q *statictopic.Queue) error {
	i := slices.IndexFunc(q.Segments, func(s *statictopic.Segment) bool { return !svc.IsLocal(s) })
	if i < 0 || i == len(q.Segments)-1 {
		return nil
	}
	old, next := svc.segment(q, i), svc.segment(q, i+1)
	if first, end, err := old.bounds(); err != nil || first < end {
		return err
	}
	lost, err := old.isLost()
	if lost {
		err = svc.giveUpAsLeader(q, i)
	}
	if err == nil {
		_, err = svc.inherit(q.Topic, old.BrokerName)
	}
	if err != nil {
		return err
	}
	groups, err := old.groups()
	if err != nil {
		return err
	}
	for _, group := range groups {
		_, inOld, oldErr := old.progress(group, false)
		_, inNext, err := next.progress(group, false)
		if err = errors.Join(oldErr, err); err == nil && inOld && !inNext && group != lateGroup {
			err = next.commit(group, next.Physical(0))
		}
		if err != nil {
			return err
		}
	}
	if err := svc.o.Offsets.Save(); err != nil {
		return err
	}
	return svc.drop(q.ID, old)
}

// drop removes a segment from this broker's list for a logical queue.
func (svc *Service) drop(id int32, s segment) error {
	return svc.o.Statics.Amend(s.topic, id, func(items []body.LogicQueueMappingItem) []body.LogicQueueMappingItem {
		return slices.DeleteFunc(items, func(it body.LogicQueueMappingItem) bool { return it.Gen == s.Gen })
	})
}
