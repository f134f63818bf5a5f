package manage

import (
	"slices"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

// A consumer that picks its own queues subscribes to nothing, and one that keeps its own offsets commits nothing. The broker
// knows what they read only from their pulls.

// PossibleReadersOf returns the groups that GroupsOf may miss: those that have pulled from the topic, and the broadcasting
// ones that name no topics.
func (svc *Service) PossibleReadersOf(topic string) (pulling, unsubscribed []string) {
	return svc.o.Offsets.ReadersOf(topic), slices.DeleteFunc(svc.o.Consumers.Groups(), func(group string) bool {
		members := svc.o.Consumers.Get(group)
		return members == nil || !members.Broadcasting() || members.Pushes() || len(members.Subscriptions()) > 0
	})
}

// PulledQueues returns the queues of the topics that a group has read, and that EachQueue leaves out.
func (svc *Service) PulledQueues(group string) (list []insight.PulledQueue) {
	members := svc.o.Consumers.Get(group)
	broadcasts := members != nil && members.Broadcasting()
	if broadcasts && members.Pushes() {
		return nil // they read only what they subscribe to
	}
	counted := svc.consumedTopics(group)
	for _, name := range svc.o.Offsets.PulledTopics(group) {
		t := svc.o.Topics.Get(name)
		if _, ok := slices.BinarySearch(counted, name); ok || t == nil || codec.IsLMQ(name) || codec.IsRetryTopic(name) {
			continue
		}
		list = append(list, svc.positionsIn(group, name, t.Config.ReadQueueNums, broadcasts)...)
	}
	return list
}

// positionsIn returns every queue of a topic, or none if the group has begun none.
func (svc *Service) positionsIn(group, topic string, queues int32, broadcasts bool) (list []insight.PulledQueue) {
	for id := range queues {
		q := insight.PulledQueue{Topic: topic, ID: id}
		if at, ok := svc.o.Offsets.Query(group, topic, id); ok && !broadcasts {
			q.Done, q.Begun = at, true
		} else if svc.o.Offsets.LastPull(group, topic, id).Conn != 0 {
			q.Done, q.Begun = svc.o.Offsets.Received(group, topic, id), true
		}
		list = append(list, q)
	}
	if !slices.ContainsFunc(list, func(q insight.PulledQueue) bool { return q.Begun }) {
		return nil
	}
	return list
}
