package manage

import (
	"slices"

	"skylark/broker/conn"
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

// PulledQueues returns the queues of the topics that a group has pulled, and that EachQueue leaves out.
func (svc *Service) PulledQueues(group string) (list []insight.PulledQueue) {
	members := svc.o.Consumers.Get(group)
	if members != nil && members.Pushes() {
		return nil // they read only what they subscribe to
	}
	counted := svc.consumedTopics(group)
	for _, name := range svc.o.Offsets.TopicsReadBy(group) {
		t := svc.o.Topics.Get(name)
		if _, ok := slices.BinarySearch(counted, name); ok || t == nil || codec.IsLMQ(name) || codec.IsRetryTopic(name) {
			continue
		}
		list = append(list, svc.pullsIn(group, members, name, t.Config.ReadQueueNums)...)
	}
	return list
}

// pullsIn returns every queue of a topic, or none if the group does not pull it.
func (svc *Service) pullsIn(group string, members *conn.Consumers, topic string, queues int32,
) (list []insight.PulledQueue) {
	pulls := false
	for id := range queues {
		last := svc.o.Offsets.LastPull(group, topic, id)
		done, committed := svc.o.Offsets.Query(group, topic, id)
		committed = committed && members != nil && !members.Broadcasting()
		if committed { // a deploy may have dropped the topic
			pulls = pulls || slices.ContainsFunc(members.Clients(),
				func(c *conn.Client) bool { return c.Conn.ID() == last.Conn })
		} else if done = 0; last.Conn != 0 {
			pulls, done = true, svc.o.Offsets.Received(group, topic, id)
		}
		list = append(list, insight.PulledQueue{Topic: topic, ID: id, Done: done, Begun: committed || last.Conn != 0})
	}
	if !pulls {
		return nil
	}
	return list
}
