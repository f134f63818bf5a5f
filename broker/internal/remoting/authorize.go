package remoting

import (
	"errors"

	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/access"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

func (g guard) authorizeCluster(c *access.Caller, row *reqtable.Row) error {
	name := g.o.Config.Broker().BrokerClusterName
	switch {
	case c.Unrestricted():
	case row.Code == codec.ReqReadCommitLog:
		return c.Deny("Cluster:"+name, "only super users may read the raw log")
	case row.Code == codec.ReqListArchive, row.Code == codec.ReqReadArchive:
		return c.Deny("Cluster:"+name, "only super users may read the archive")
	case row.Code == codec.ReqChangeMirror: // it writes to any topic and group
		return c.Deny("Cluster:"+name, "only super users may change mirrors")
	}
	return c.Cluster(name, row.Action)
}

// authorize checks every resource that a request touches. It refuses arguments of a type that it does not know.
func (g guard) authorize(r *rpc.Request, c *access.Caller, row *reqtable.Row, args any) error {
	if row.Resource == reqtable.Cluster {
		return g.authorizeCluster(c, row)
	}
	if access.ClientNeed(row.Code).Action != 0 {
		// A check that must wait is made again where the request is served: in a pool, or by the broker that it is forwarded to.
		if err := g.o.Admit.Authorize(c, row.Code, args, !r.OnLoop()); !errors.Is(err, refusal.ErrWouldBlock) {
			return err
		}
		return nil
	}
	switch a := args.(type) {
	case *codec.ViewMessageRequestHeader:
		return g.o.Admit.AuthorizeRecord(c, a.Offset, "", row.Action)
	case *codec.ResumeCheckHalfMessageRequestHeader:
		return g.o.Admit.AuthorizeMessageID(c, a.MsgID, "", row.Action)
	case *codec.ConsumeMessageDirectlyRequestHeader:
		if err := c.Group(a.ConsumerGroup, row.Action); err != nil {
			return err
		}
		return g.o.Admit.AuthorizeMessageID(c, a.MsgID, a.ConsumerGroup, row.Action)
	case *codec.ConsumerSendMsgBackRequestHeader: // a tool resends a dead letter
		return g.o.Admit.Authorize(c, codec.ReqConsumerSendMsgBack, a, true)
	case *insight.ActivityHeader:
		return g.authorizeActivity(c, row, a)
	case *insight.ReadersHeader:
		if a.Topic == "" { // as SKYLARK_LIST_GROUPS, which also names the topics of each group
			return c.Group("", reqtable.List)
		}
		return c.Topic(a.Topic, row.Action)
	case *allTopicsArgs:
		if a.replicaOf != "" || a.deletions { // a follower is asked for log bytes in a repair
			return c.Deny("Topic:*", "only super users may act as replicas")
		}
	}
	targets, known := targetsOf(row, args)
	if !known {
		return c.DenyUnknown(row.Code)
	}
	return c.CheckAll(targets, row.Action)
}

// targetsOf lists the resources that the arguments of a tool's request name.
func targetsOf(row *reqtable.Row, args any) (list []access.Target, known bool) {
	if t := adminTarget(args); t.Kinds != 0 {
		return []access.Target{t}, true
	}
	switch a := args.(type) {
	case *body.CreateTopicListRequestBody:
		list = access.EachTarget(a.TopicConfigList,
			func(c *body.TopicConfig) access.Target { return access.OfTopic(c.TopicName) })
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
	case *insight.PurgeHeader:
		return access.OfTopic(a.Topic)
	case *insight.SearchHeader:
		return access.OfTopic(a.Topic)
	case *insight.LossHeader:
		return access.OfTopic(a.Topic)
	case *body.SubscriptionGroupConfig:
		return access.OfGroup(a.GroupName)
	case *codec.DeleteSubscriptionGroupRequestHeader:
		return access.OfGroup(a.GroupName)
	case *insight.GroupHeader:
		return access.OfGroup(a.Group)
	case *codec.ConsumerGroupRequestHeader:
		return access.OfGroup(a.ConsumerGroup)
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
