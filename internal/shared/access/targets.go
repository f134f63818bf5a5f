package access

import (
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/reqtable"
)

// Target is a topic, a group, or a group in a topic.
type Target struct {
	Kinds        reqtable.Resource
	Topic, Group string
}

// OfTopic returns the target for a topic.
func OfTopic(name string) Target { return Target{reqtable.Topic, name, ""} }

// OfGroup returns the target for a group.
func OfGroup(name string) Target { return Target{reqtable.Group, "", name} }

// OfBoth returns the target for a group in a topic.
func OfBoth(topic, group string) Target { return Target{reqtable.Topic | reqtable.Group, topic, group} }

// Check checks an action on the target.
func (t Target) Check(c *Caller, action reqtable.Action) error {
	switch t.Kinds {
	case reqtable.Topic:
		return c.Topic(t.Topic, action)
	case reqtable.Group:
		return c.Group(t.Group, action)
	}
	return c.TopicAndGroup(t.Topic, t.Group, action)
}

// clientTargets lists the resources of a producer's or consumer's request that may name several.
func clientTargets(args any) (list []Target, known bool) {
	switch a := args.(type) {
	case *body.HeartbeatData: // producer groups are not resources
		for _, cd := range a.ConsumerDataSet {
			if cd != nil {
				list = append(list, subscriptionTargets(cd.GroupName, cd.SubscriptionDataSet...)...)
			}
		}
		return list, true
	case *codec.UnregisterClientRequestHeader:
		if a.ConsumerGroup == "" {
			return nil, true
		}
		list = []Target{OfGroup(a.ConsumerGroup)}
	case *body.CheckClientRequestBody:
		list = subscriptionTargets(a.Group, a.SubscriptionData)
	case *body.BatchAckMessageRequestBody:
		list = EachTarget(a.Acks, func(a *body.BatchAck) Target { return OfReceipt(a.Topic, a.ConsumerGroup) })
	case *body.LiteSubscriptionCtlRequestBody:
		list = EachTarget(a.SubscriptionSet, func(s *body.LiteSubscription) Target { return clientTarget(s) })
	case *body.LockBatchRequestBody:
		list = []Target{OfGroup(a.ConsumerGroup)}
		for _, q := range a.MQSet {
			list = append(list, OfBoth(q.Topic, a.ConsumerGroup))
		}
	default:
		return nil, false
	}
	if len(list) == 0 { // only a wildcard permits it
		list = []Target{OfBoth("", "")}
	}
	return list, true
}

// EachTarget returns the targets of the items that are not nil.
func EachTarget[T any](items []*T, of func(*T) Target) (list []Target) {
	for _, item := range items {
		if item != nil {
			list = append(list, of(item))
		}
	}
	return list
}

func subscriptionTargets(group string, subs ...*body.SubscriptionData) []Target {
	return append(EachTarget(subs, func(s *body.SubscriptionData) Target { return OfBoth(s.Topic, group) }), OfGroup(group))
}

// OfReceipt is the target of an ack, which may name the group's POP retry topic in place of the topic.
func OfReceipt(topic, group string) Target { return OfBoth(codec.NormalTopicOf(topic, group), group) }

// clientTarget returns the one target of a request of producers or consumers, or the zero value.
func clientTarget(args any) Target {
	switch a := args.(type) {
	case *codec.PopMessageRequestHeader:
		return OfBoth(a.Topic, a.ConsumerGroup)
	case *codec.AckMessageRequestHeader:
		return OfReceipt(a.Topic, a.ConsumerGroup)
	case *codec.ChangeInvisibleTimeRequestHeader:
		return OfReceipt(a.Topic, a.ConsumerGroup)
	case *codec.PeekMessageRequestHeader:
		return OfBoth(a.Topic, a.ConsumerGroup)
	case *codec.NotificationRequestHeader:
		return OfBoth(a.Topic, a.ConsumerGroup)
	case *codec.PollingInfoRequestHeader:
		return OfBoth(a.Topic, a.ConsumerGroup)
	case *codec.UpdateConsumerOffsetRequestHeader:
		return OfBoth(a.Topic, a.ConsumerGroup)
	case *codec.QueryConsumerOffsetRequestHeader:
		return OfBoth(a.Topic, a.ConsumerGroup)
	case *body.QueryAssignmentRequestBody:
		return OfBoth(a.Topic, a.ConsumerGroup)
	case *body.LiteSubscription:
		return OfBoth(a.Topic, a.Group)
	case *codec.ConsumerSendMsgBackRequestHeader:
		return OfGroup(a.Group)
	case *codec.ConsumerGroupRequestHeader:
		return OfGroup(a.ConsumerGroup)
	case *codec.RecallMessageRequestHeader: // the handler compares the handle's topic with this one
		return OfTopic(a.Topic)
	case *codec.QueryMessageRequestHeader:
		return OfTopic(a.Topic)
	case *codec.SearchOffsetRequestHeader:
		return OfTopic(a.Topic)
	case *codec.GetMaxOffsetRequestHeader:
		return OfTopic(a.Topic)
	case *codec.TopicQueueRequestHeader:
		return OfTopic(a.Topic)
	}
	return Target{}
}
