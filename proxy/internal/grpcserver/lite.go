package grpcserver

import (
	"cmp"
	"slices"
	"strings"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/proto"

	"skylark/broker/group"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/fanout"
)

func isLite(g *body.SubscriptionGroupConfig) bool { return g.Attributes[group.LiteBindTopic] != "" }

func checkLiteTopic(cfg *config.ProxyConfig, name string) error {
	if err := codec.ValidateLiteTopic(name); err != nil {
		return refuse(v2.Code_ILLEGAL_LITE_TOPIC, "%v", err)
	}
	if exceeds(len(name), cfg.MaxLiteTopicSize) {
		return refuse(v2.Code_ILLEGAL_LITE_TOPIC, "lite_topic %s has over %d bytes (maxLiteTopicSize)", name, cfg.MaxLiteTopicSize)
	}
	return nil
}

// completeLite refuses a consumer of the wrong kind for its group, and tells a lite one its limits.
func (s *Server) completeLite(settings *v2.Settings, g *body.SubscriptionGroupConfig) error {
	kind, sub := settings.GetClientType(), settings.GetSubscription()
	wantsLite := kind == v2.ClientType_LITE_PUSH_CONSUMER || kind == v2.ClientType_LITE_SIMPLE_CONSUMER
	if wantsLite != isLite(g) {
		return refuse(v2.Code_ILLEGAL_CONSUMER_GROUP, "a %v cannot use group %s: lite consumers, and only they, need its "+
			"attribute %s", kind, sub.Group.GetName(), group.LiteBindTopic)
	}
	if isLite(g) {
		sub.LiteSubscriptionQuota, sub.MaxLiteTopicSize = new(group.LiteQuota(g)), new(int32(s.cfg.MaxLiteTopicSize))
	}
	return nil
}

func offsetOption(o *v2.OffsetOption) *body.OffsetOption {
	switch o := o.GetOffsetType().(type) {
	case *v2.OffsetOption_Policy_:
		return &body.OffsetOption{Type: "POLICY", Value: int64(o.Policy)}
	case *v2.OffsetOption_Offset:
		return &body.OffsetOption{Type: "OFFSET", Value: o.Offset}
	case *v2.OffsetOption_TailN:
		return &body.OffsetOption{Type: "TAIL_N", Value: o.TailN}
	case *v2.OffsetOption_Timestamp:
		return &body.OffsetOption{Type: "TIMESTAMP", Value: o.Timestamp}
	}
	return nil
}

// syncLiteSubscription tells every broker of the topic. As in Java one is enough, since clients repeat their subscriptions.
func (s *Server) syncLiteSubscription(c *call, req *v2.SyncLiteSubscriptionRequest) (proto.Message, error) {
	n, err := s.consumed(c, req.Topic, req.Group)
	change := &body.LiteSubscription{Action: body.LiteAction(req.Action.String()), ClientID: c.key.id, Group: n.group,
		Topic: n.topic, LiteTopicSet: req.LiteTopicSet, OffsetOption: offsetOption(req.OffsetOption), Version: req.GetVersion()}
	for _, name := range req.LiteTopicSet {
		err = cmp.Or(err, checkLiteTopic(s.cfg, name))
	}
	if err != nil {
		return nil, err
	}
	t, err := s.o.Backend.Topic(c.ctx, change.Topic, false)
	if err != nil {
		return nil, err
	}
	errs := fanout.Map(t.Brokers, len(t.Brokers), func(b body.QueueData) error {
		return s.o.Backend.SubscribeLite(c.ctx, &c.Call, b.BrokerName, change)
	})
	for _, err := range errs {
		if !slices.Contains(errs, nil) || statusOf(err).Code == v2.Code_LITE_SUBSCRIPTION_QUOTA_EXCEEDED {
			return nil, err
		}
	}
	return &v2.SyncLiteSubscriptionResponse{Status: statusOK}, nil
}

// placeInLiteTopics gives the messages of a lite pop their offsets, receipts and delivery counts.
func placeInLiteTopics(messages []outgoing, orderCounts string) {
	counts := strings.Split(orderCounts, ";")
	for i := range messages {
		m := &messages[i]
		name := liteTopicOf(m)
		m.QueueOffset, m.ReconsumeTimes = m.OffsetIn(codec.LiteQueue(m.topic, name)), 0
		m.receipt.liteTopic, m.receipt.QueueID, m.receipt.StartOffset, m.receipt.Offset = name, 0, 0, m.QueueOffset
		if len(counts) == len(messages) { // Java may put the queue in front of a count
			m.ReconsumeTimes = int32(numberOrZero([]byte(counts[i][strings.LastIndexByte(counts[i], ' ')+1:])))
		}
	}
}

// liteTopicOf goes by the light queues, since a producer can name one without the lite topic's property.
func liteTopicOf(m *outgoing) string {
	queues, _ := m.Property(codec.PropInnerMultiDispatch)
	for queue := range strings.SplitSeq(string(queues), codec.LMQDispatchSeparator) {
		if parent, name, ok := codec.SplitLiteQueue(queue); ok && parent == m.topic {
			return name
		}
	}
	return ""
}
