package remoting

import (
	"skylark/broker/internal/consume"
	"skylark/broker/internal/produce"
	"skylark/broker/lock"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/access"
	"skylark/internal/insight"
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
		return c.Send(&a.Header, a.Body)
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
		if a.replicaOf != "" || a.deletions { // a follower is asked for log bytes in a repair
			return c.Deny("Topic:*", "only super users may act as replicas")
		}
	}
	targets, known := targetsOf(row, args)
	if !known {
		return c.Deny(codec.RequestCodeName(row.Code), "the request names no known resource")
	}
	for _, t := range targets {
		if err := t.Check(c, row.Action); err != nil {
			return err
		}
	}
	return nil
}

// targetsOf lists the resources that the arguments name.
func targetsOf(row *reqtable.Row, args any) (list []access.Target, known bool) {
	if list, known = access.ClientTargets(args); known {
		return list, true
	}
	if t := adminTarget(args); t.Kinds != 0 {
		return []access.Target{t}, true
	}
	switch a := args.(type) {
	case *lock.Request:
		list = []access.Target{access.OfGroup(a.Group)}
		for _, q := range a.Queues {
			list = append(list, access.OfBoth(q.Topic, a.Group))
		}
	case *body.CreateTopicListRequestBody:
		list = access.EachTarget(a.TopicConfigList,
			func(c *body.TopicConfig) access.Target { return access.OfTopic(c.TopicName) })
	case *body.LiteSubscriptionCtlRequestBody:
		list = access.EachTarget(a.SubscriptionSet,
			func(s *body.LiteSubscription) access.Target { return access.OfBoth(s.Topic, s.Group) })
	case *codec.LiteInfoRequestHeader:
		list = []access.Target{{Kinds: row.Resource, Topic: a.ParentTopic, Group: a.Group}}
	case *body.SubscriptionGroupList:
		list = access.EachTarget(a.GroupConfigList,
			func(c *body.SubscriptionGroupConfig) access.Target { return access.OfGroup(c.GroupName) })
	case *body.DeleteTopicListRequestBody:
		for _, name := range a.TopicList {
			list = append(list, access.OfTopic(name))
		}
	case *body.DeleteSubscriptionGroupListRequestBody:
		for _, name := range a.GroupNameList {
			list = append(list, access.OfGroup(name))
		}
	case *codec.CloneGroupOffsetRequestHeader:
		list = []access.Target{access.OfBoth(a.Topic, a.SrcGroup), access.OfGroup(a.DestGroup)}
	case *consumeStatsArgs:
		list = []access.Target{access.OfGroup(a.header.ConsumerGroup)}
		for _, topic := range append([]string{a.header.Topic}, a.topics...) {
			if topic != "" {
				list = append(list, access.OfBoth(topic, a.header.ConsumerGroup))
			}
		}
	default:
		if row.Action != reqtable.List {
			return nil, false
		}
	}
	if len(list) == 0 { // only a wildcard permits it
		list = []access.Target{{Kinds: row.Resource}}
	}
	return list, true
}

// adminTarget returns the one target of a request of tools, or the zero value.
func adminTarget(args any) access.Target {
	switch a := args.(type) {
	case *codec.CreateTopicRequestHeader:
		return access.OfTopic(a.Topic)
	case *staticTopicArgs:
		return access.OfTopic(a.header.Topic)
	case *codec.TopicRequestHeader:
		return access.OfTopic(a.Topic)
	case *body.SubscriptionGroupConfig:
		return access.OfGroup(a.GroupName)
	case *codec.DeleteSubscriptionGroupRequestHeader:
		return access.OfGroup(a.GroupName)
	case *insight.GroupHeader:
		return access.OfGroup(a.Group)
	case *codec.GroupRequestHeader:
		return access.OfGroup(a.Group)
	case *codec.GetConsumerRunningInfoRequestHeader:
		return access.OfGroup(a.ConsumerGroup)
	case *body.SetMessageRequestModeRequestBody:
		return access.OfBoth(a.Topic, a.ConsumerGroup)
	case *codec.GetConsumerStatusRequestHeader:
		return access.OfBoth(a.Topic, a.Group)
	case *codec.ResetOffsetRequestHeader:
		return access.OfBoth(a.Topic, a.Group)
	case *codec.UpdateGroupForbiddenRequestHeader:
		return access.OfBoth(a.Topic, a.Group)
	case *codec.QuerySubscriptionByConsumerRequestHeader:
		return access.OfBoth(a.Topic, a.Group)
	case *codec.QueryConsumeTimeSpanRequestHeader:
		return access.OfBoth(a.Topic, a.Group)
	case *codec.QueryCorrectionOffsetRequestHeader:
		return access.OfBoth(a.Topic, a.CompareGroup)
	case *codec.QueryConsumeQueueRequestHeader:
		if a.ConsumerGroup == "" {
			return access.OfTopic(a.Topic)
		}
		return access.OfBoth(a.Topic, a.ConsumerGroup)
	}
	return access.Target{}
}
