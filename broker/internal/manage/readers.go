package manage

import (
	"slices"

	"skylark/broker/internal/stale"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

// A consumer that picks its own queues subscribes to nothing, and one that keeps its own offsets commits nothing. The broker
// knows what they read only from their pulls. A stopped group may also be owed a topic in which it has no offsets yet.

// PossibleReadersOf returns the groups that GroupsOf may miss: those that have pulled from the topic or are owed it, and
// the broadcasting ones that name no topics.
func (svc *Service) PossibleReadersOf(topic string) (pulling, unsubscribed []string) {
	pulling = svc.o.Offsets.ReadersOf(topic)
	for _, g := range svc.o.Groups.All() {
		if svc.o.Stale.Consumed(g.Name, topic) || svc.o.Stale.AwaitedSince(stale.Subscriber{Group: g.Name, Topic: topic}) != 0 {
			pulling = append(pulling, g.Name)
		}
	}
	return pulling, slices.DeleteFunc(svc.o.Consumers.Groups(), func(group string) bool {
		members := svc.o.Consumers.Get(group)
		return members == nil || !members.Broadcasting() || members.Pushes() || len(members.Subscriptions()) > 0
	})
}

// unbegunTopics returns the topics that were made again after a group had offsets in them, here or on another broker.
// It may have none there yet.
func (svc *Service) unbegunTopics(group string) (list []string) {
	for _, name := range svc.o.Stale.OwedTopics(group) {
		t := svc.o.Topics.Get(name)
		if t == nil || t.IsLite() || codec.IsLMQ(name) || codec.IsRetryTopic(name) {
			continue
		}
		if svc.o.Stale.HadOffsets(group, name) || svc.o.Statics.Get(name) == nil &&
			svc.o.Stale.AwaitedSince(stale.Subscriber{Group: group, Topic: name}) == stale.Always {
			list = append(list, name)
		}
	}
	return list
}

// PulledQueues returns the queues of the topics that a group has read or is owed, and that EachQueue leaves out.
func (svc *Service) PulledQueues(group string) (list []insight.PulledQueue) {
	members := svc.o.Consumers.Get(group)
	broadcasts := members != nil && members.Broadcasting()
	if broadcasts && members.Pushes() {
		return nil // they read only what they subscribe to
	}
	counted, owed := svc.consumedTopics(group), svc.o.Stale.OwedTopics(group)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(append(svc.o.Offsets.PulledTopics(group), owed...)))) {
		t := svc.o.Topics.Get(name)
		if _, ok := slices.BinarySearch(counted, name); ok || t == nil || codec.IsLMQ(name) || codec.IsRetryTopic(name) {
			continue
		}
		queues := svc.positionsIn(group, name, t.Config.ReadQueueNums, broadcasts)
		if slices.ContainsFunc(queues, func(q insight.PulledQueue) bool { return q.Begun }) ||
			slices.Contains(owed, name) && !t.IsLite() && svc.Subscribes(group, name) {
			list = append(list, queues...)
		}
	}
	return list
}

// positionsIn returns every queue of a topic.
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
	return list
}
