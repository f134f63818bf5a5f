package remoting

import (
	"cmp"

	"skylark/broker/internal/access"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/produce"
	"skylark/broker/lock"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/reqtable"
	"skylark/reactor/rpc"
)

func (g guard) authorizeCluster(c *access.Caller, row *reqtable.Row) error {
	name := g.o.Config.Broker().BrokerClusterName
	if row.Code == codec.ReqReadCommitLog && !c.Unrestricted() {
		return c.Deny("Cluster:"+name, "only super users may read the raw log")
	}
	return c.Cluster(name, row.Action)
}

// authorize checks every resource that a request touches. It refuses arguments of a type that it does not know.
func (g guard) authorize(r *rpc.Request, c *access.Caller, row *reqtable.Row, args any) error {
	if row.Resource == reqtable.Cluster {
		return g.authorizeCluster(c, row)
	}
	switch a := args.(type) {
	case *produce.Request:
		return authorizeSend(c, a)
	case *consume.Pull:
		return c.Consume(access.Borrow(a.Header.Topic), access.Borrow(a.Header.ConsumerGroup))
	case *codec.EndTransactionHeader:
		return nil // the handler calls authorizeEnd, because only a handler can move from the loop to a pool
	case *codec.ViewMessageRequestHeader:
		return g.authorizeRecord(c, a.Offset, "", row.Action)
	case *codec.ResumeCheckHalfMessageRequestHeader:
		return g.authorizeMessageID(c, a.MsgID, "", row.Action)
	case *codec.ConsumerSendMsgBackRequestHeader:
		// On the loop it is about to be forwarded, and the broker that serves it checks the record.
		if err := c.Group(a.Group, row.Action); err != nil || r.OnLoop() {
			return err
		}
		return g.authorizeRecord(c, a.Offset, a.Group, row.Action)
	case *codec.ConsumeMessageDirectlyRequestHeader:
		if err := c.Group(a.ConsumerGroup, row.Action); err != nil {
			return err
		}
		return g.authorizeMessageID(c, a.MsgID, a.ConsumerGroup, row.Action)
	case *allTopicsArgs:
		if a.replicaOf != "" { // a follower is asked for log bytes in a repair
			return c.Deny("Topic:*", "only super users may act as replicas")
		}
	}
	targets, known := targetsOf(row, args)
	if !known {
		return c.Deny(codec.RequestCodeName(row.Code), "the request names no known resource")
	}
	for _, t := range targets {
		if err := t.check(c, row.Action); err != nil {
			return err
		}
	}
	return nil
}

// target is a topic, a group, or a group in a topic.
type target struct {
	kinds        reqtable.Resource
	topic, group string
}

func ofTopic(name string) target        { return target{reqtable.Topic, name, ""} }
func ofGroup(name string) target        { return target{reqtable.Group, "", name} }
func ofBoth(topic, group string) target { return target{topicAndGroup, topic, group} }

func (t target) check(c *access.Caller, action reqtable.Action) error {
	switch t.kinds {
	case reqtable.Topic:
		return c.Topic(t.topic, action)
	case reqtable.Group:
		return c.Group(t.group, action)
	}
	return c.TopicAndGroup(t.topic, t.group, action)
}

// targetsOf lists the resources that the arguments name.
func targetsOf(row *reqtable.Row, args any) (list []target, known bool) {
	if t := cmp.Or(clientTarget(args), adminTarget(args)); t.kinds != 0 {
		return []target{t}, true
	}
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
		list = []target{ofGroup(a.ConsumerGroup)}
	case *body.CheckClientRequestBody:
		list = subscriptionTargets(a.Group, a.SubscriptionData)
	case *lock.Request:
		list = []target{ofGroup(a.Group)}
		for _, q := range a.Queues {
			list = append(list, ofBoth(q.Topic, a.Group))
		}
	case *body.BatchAckMessageRequestBody:
		list = eachTarget(a.Acks, func(a *body.BatchAck) target { return ofReceipt(a.Topic, a.ConsumerGroup) })
	case *body.CreateTopicListRequestBody:
		list = eachTarget(a.TopicConfigList, func(c *body.TopicConfig) target { return ofTopic(c.TopicName) })
	case *body.SubscriptionGroupList:
		list = eachTarget(a.GroupConfigList, func(c *body.SubscriptionGroupConfig) target { return ofGroup(c.GroupName) })
	case *codec.CloneGroupOffsetRequestHeader:
		list = []target{ofBoth(a.Topic, a.SrcGroup), ofGroup(a.DestGroup)}
	case *consumeStatsArgs:
		list = []target{ofGroup(a.header.ConsumerGroup)}
		for _, topic := range append([]string{a.header.Topic}, a.topics...) {
			if topic != "" {
				list = append(list, ofBoth(topic, a.header.ConsumerGroup))
			}
		}
	default:
		if row.Action != reqtable.List {
			return nil, false
		}
	}
	if len(list) == 0 { // only a wildcard permits it
		list = []target{{kinds: row.Resource}}
	}
	return list, true
}

func eachTarget[T any](items []*T, of func(*T) target) (list []target) {
	for _, item := range items {
		if item != nil {
			list = append(list, of(item))
		}
	}
	return list
}

func subscriptionTargets(group string, subs ...*body.SubscriptionData) []target {
	return append(eachTarget(subs, func(s *body.SubscriptionData) target { return ofBoth(s.Topic, group) }), ofGroup(group))
}

// ofReceipt is the target of an ack, which may name the group's POP retry topic in place of the topic.
func ofReceipt(topic, group string) target { return ofBoth(codec.NormalTopicOf(topic, group), group) }

// clientTarget returns the one target of a request of producers or consumers, or the zero value.
func clientTarget(args any) target {
	switch a := args.(type) {
	case *codec.PopMessageRequestHeader:
		return ofBoth(a.Topic, a.ConsumerGroup)
	case *codec.AckMessageRequestHeader:
		return ofReceipt(a.Topic, a.ConsumerGroup)
	case *codec.ChangeInvisibleTimeRequestHeader:
		return ofReceipt(a.Topic, a.ConsumerGroup)
	case *codec.PeekMessageRequestHeader:
		return ofBoth(a.Topic, a.ConsumerGroup)
	case *codec.NotificationRequestHeader:
		return ofBoth(a.Topic, a.ConsumerGroup)
	case *codec.PollingInfoRequestHeader:
		return ofBoth(a.Topic, a.ConsumerGroup)
	case *codec.UpdateConsumerOffsetRequestHeader:
		return ofBoth(a.Topic, a.ConsumerGroup)
	case *codec.QueryConsumerOffsetRequestHeader:
		return ofBoth(a.Topic, a.ConsumerGroup)
	case *body.QueryAssignmentRequestBody:
		return ofBoth(a.Topic, a.ConsumerGroup)
	case *codec.ConsumerGroupRequestHeader:
		return ofGroup(a.ConsumerGroup)
	case *codec.RecallMessageRequestHeader: // the handler compares the handle's topic with this one
		return ofTopic(a.Topic)
	case *codec.QueryMessageRequestHeader:
		return ofTopic(a.Topic)
	case *codec.SearchOffsetRequestHeader:
		return ofTopic(a.Topic)
	case *codec.GetMaxOffsetRequestHeader:
		return ofTopic(a.Topic)
	case *codec.TopicQueueRequestHeader:
		return ofTopic(a.Topic)
	}
	return target{}
}

// adminTarget returns the one target of a request of tools, or the zero value.
func adminTarget(args any) target {
	switch a := args.(type) {
	case *codec.CreateTopicRequestHeader:
		return ofTopic(a.Topic)
	case *staticTopicArgs:
		return ofTopic(a.header.Topic)
	case *codec.TopicRequestHeader:
		return ofTopic(a.Topic)
	case *body.SubscriptionGroupConfig:
		return ofGroup(a.GroupName)
	case *codec.DeleteSubscriptionGroupRequestHeader:
		return ofGroup(a.GroupName)
	case *codec.GroupRequestHeader:
		return ofGroup(a.Group)
	case *codec.GetConsumerRunningInfoRequestHeader:
		return ofGroup(a.ConsumerGroup)
	case *body.SetMessageRequestModeRequestBody:
		return ofBoth(a.Topic, a.ConsumerGroup)
	case *codec.GetConsumerStatusRequestHeader:
		return ofBoth(a.Topic, a.Group)
	case *codec.ResetOffsetRequestHeader:
		return ofBoth(a.Topic, a.Group)
	case *codec.UpdateGroupForbiddenRequestHeader:
		return ofBoth(a.Topic, a.Group)
	case *codec.QuerySubscriptionByConsumerRequestHeader:
		return ofBoth(a.Topic, a.Group)
	case *codec.QueryConsumeTimeSpanRequestHeader:
		return ofBoth(a.Topic, a.Group)
	case *codec.QueryCorrectionOffsetRequestHeader:
		return ofBoth(a.Topic, a.CompareGroup)
	case *codec.QueryConsumeQueueRequestHeader:
		if a.ConsumerGroup == "" {
			return ofTopic(a.Topic)
		}
		return ofBoth(a.Topic, a.ConsumerGroup)
	}
	return target{}
}
