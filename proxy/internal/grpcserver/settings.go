package grpcserver

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skylark/codec"
	"skylark/codec/body"
)

// maxTopics bounds the topics of one client.
const maxTopics = 4096

// exchangeSettings registers a client, and responds with its settings as the server has completed them.
func (s *Server) exchangeSettings(t *telemetryStream, settings *v2.Settings, size int) (err error) {
	c := t.call
	var change func(*body.HeartbeatData)
	refused := &leftOut{kept: t.client != nil}
	ignoresOrder := c.language() == codec.LanguageRust && !settings.GetSubscription().GetFifo() // it goes by its own option
	switch pub, sub := settings.GetPublishing(), settings.GetSubscription(); {
	case len(pub.GetTopics())+len(sub.GetSubscriptions()) > maxTopics:
		err = refuse(v2.Code_BAD_REQUEST, "settings has too many topics, max is %d", maxTopics)
	case pub != nil:
		change, err = s.completeProducer(c, settings, refused)
	case sub != nil:
		change, err = s.completeConsumer(c, settings, refused)
	default:
		err = refuse(v2.Code_BAD_REQUEST, "settings has neither publishing nor subscription")
	}
	if err != nil {
		return err
	}
	cl, err := s.clientOfSize(c, clientBytes+4*size)
	if err != nil {
		return err
	}
	if ignoresOrder || !settings.GetSubscription().GetFifo() {
		cl.unordered.Store(true)
	}
	select { // some SDKs expect the settings before any other command
	case t.writing <- struct{}{}:
		defer func() { <-t.writing }()
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
	t.client = cl
	t.namespace.Store(new(namespaceOf(c, settings)))
	cl.stream.Store(t)
	if err := cl.register(c, change); err != nil { // its heartbeats try again, and report the error
		s.o.Log.Warn("client not registered", "client", c.key.id, "remote", c.Remote, "error", err)
	}
	settings.Metric, t.pushSettings = &v2.Metric{}, nil
	if kind := settings.GetClientType(); kind == v2.ClientType_PUSH_CONSUMER || kind == v2.ClientType_LITE_PUSH_CONSUMER {
		t.pushSettings = settings
	}
	return c.send(settingsCommand(settings))
}

func settingsCommand(settings *v2.Settings) *v2.TelemetryCommand {
	return &v2.TelemetryCommand{Status: statusOK, Command: &v2.TelemetryCommand_Settings{Settings: settings}}
}

// updateRetryPolicy tells a push consumer of a change to its group's retries. The SDKs decide themselves when an ordered
// message becomes a dead letter, and ask for their settings only every 5 minutes. Each heartbeat calls it.
func (s *Server) updateRetryPolicy(c *call, t *telemetryStream, group string) {
	// A broker may hang, or the client may have stopped reading. Its heartbeat has 3 s, of which registering may take 2.
	ctx, cancel := context.WithTimeout(c.ctx, 500*time.Millisecond)
	defer cancel()
	g, err := s.o.Backend.Group(ctx, group)
	if err != nil {
		return
	}
	policy := retryPolicy(g)
	select {
	case t.writing <- struct{}{}:
	case <-ctx.Done():
		return
	}
	if t.pushSettings == nil || proto.Equal(t.pushSettings.BackoffPolicy, policy) {
		<-t.writing
		return
	}
	t.pushSettings.BackoffPolicy = policy
	go t.sendAndUnlock(settingsCommand(t.pushSettings))
}

// leftOut collects the refusals of single topics in a client's settings. They do not end the stream, which the other topics
// need, unless a new client has no others.
type leftOut struct {
	first   error
	failure error // of a lookup, which the client must repeat
	kept    bool
}

// keeps reports whether a topic is accepted.
func (l *leftOut) keeps(err error) bool {
	if _, refused := errors.AsType[*refusal](err); !refused {
		l.failure = cmp.Or(l.failure, err)
	}
	l.first, l.kept = cmp.Or(l.first, err), l.kept || err == nil
	return err == nil
}

func (l *leftOut) err() error {
	if l.kept {
		return l.failure
	}
	return l.first
}

func namespaceOf(c *call, settings *v2.Settings) string {
	namespace := settings.GetSubscription().GetGroup().GetResourceNamespace()
	for _, topic := range settings.GetPublishing().GetTopics() {
		namespace = cmp.Or(namespace, topic.GetResourceNamespace())
	}
	return cmp.Or(namespace, c.metadata("x-mq-namespace"))
}

func (s *Server) completeProducer(c *call, settings *v2.Settings, refused *leftOut) (func(*body.HeartbeatData), error) {
	pub, cfg := settings.GetPublishing(), s.cfg
	var topics []string
	for _, topic := range pub.Topics {
		if name, err := s.published(c, topic); refused.keeps(err) {
			topics = append(topics, name)
		}
	}
	pub.ValidateMessageType = cfg.EnableTopicMessageTypeCheck
	pub.MaxBodySize = int32(cmp.Or(s.maxMessageBytes(), minSendLimitBytes))
	settings.BackoffPolicy = &v2.RetryPolicy{MaxAttempts: int32(cfg.GrpcClientProducerMaxAttempts),
		Strategy: exponential(&body.ExponentialRetryPolicy{Initial: cfg.GrpcClientProducerBackoffInitialMillis,
			Max: cfg.GrpcClientProducerBackoffMaxMillis, Multiplier: int64(cfg.GrpcClientProducerBackoffMultiplier)})}
	return func(hb *body.HeartbeatData) {
		for _, topic := range topics {
			addProducer(hb, topic)
		}
	}, refused.err()
}

// consumersOf returns a consumer for each group that the subscriptions use. There are two if only some of the topics are in
// the client's namespace; that of the namespace comes first.
func (s *Server) consumersOf(c *call, sub *v2.Subscription, refused *leftOut) (list []*body.ConsumerData, err error) {
	for _, e := range sub.Subscriptions {
		n, err := s.consumed(c, e.Topic, sub.Group)
		if !refused.keeps(err) {
			continue
		}
		data, err := subscription(n.topic, e.Expression)
		if err != nil {
			return nil, err
		}
		data.SubVersion = time.Now().UnixMilli()
		i := slices.IndexFunc(list, func(d *body.ConsumerData) bool { return d.GroupName == n.group })
		if i < 0 {
			if i = len(list); n.namespace != "" {
				i = 0
			}
			list = slices.Insert(list, i, &body.ConsumerData{GroupName: n.group})
		}
		list[i].SubscriptionDataSet = append(list[i].SubscriptionDataSet, data)
	}
	if list == nil {
		return []*body.ConsumerData{{GroupName: sub.Group.GetName()}}, cmp.Or(refused.first, c.mayJoin(sub.Group.GetName()))
	}
	return list, nil
}

func (s *Server) completeConsumer(c *call, settings *v2.Settings, refused *leftOut) (func(*body.HeartbeatData), error) {
	sub, consumeType := settings.GetSubscription(), body.ConsumePassively
	consumers, err := s.consumersOf(c, sub, refused)
	if err = cmp.Or(err, refused.err()); err != nil {
		return nil, err
	}
	switch kind := settings.GetClientType(); kind {
	case v2.ClientType_PUSH_CONSUMER, v2.ClientType_LITE_PUSH_CONSUMER:
	case v2.ClientType_SIMPLE_CONSUMER, v2.ClientType_LITE_SIMPLE_CONSUMER:
		consumeType = body.ConsumeActively
	default:
		return nil, refuse(v2.Code_UNRECOGNIZED_CLIENT_TYPE, "client_type is %v, want PUSH_CONSUMER or SIMPLE_CONSUMER", kind)
	}
	for _, d := range consumers {
		d.ConsumeType, d.MessageModel, d.ConsumeFromWhere = consumeType, body.Clustering, body.FromLastOffset
	}
	s.o.Backend.ReloadGroup(c.ctx, consumers[0].GroupName) // a push consumer decides only at its start whether it keeps order
	g, err := s.groupOrDefault(c.ctx, consumers[0].GroupName)
	if err != nil {
		return nil, err
	}
	sub.Fifo, sub.ReceiveBatchSize = new(g.ConsumeMessageOrderly), new(int32(s.cfg.GrpcClientConsumerLongPollingBatchSize))
	sub.LongPollingTimeout = durationpb.New(millis(s.cfg.GrpcClientConsumerMaxLongPollingTimeoutMillis))
	settings.BackoffPolicy = retryPolicy(g)
	return func(hb *body.HeartbeatData) { hb.ConsumerDataSet = consumers }, s.completeLite(settings, g)
}

func retryPolicy(g *body.SubscriptionGroupConfig) *v2.RetryPolicy {
	out := &v2.RetryPolicy{MaxAttempts: min(max(g.RetryMaxTimes, 0), math.MaxInt32-1) + 1}
	policy := cmp.Or(g.GroupRetryPolicy, &body.GroupRetryPolicy{})
	if policy.Type == body.RetryExponential {
		defaults := &body.ExponentialRetryPolicy{}
		defaults.SetDefaults()
		out.Strategy = exponential(cmp.Or(policy.ExponentialRetryPolicy, defaults))
		return out
	}
	table, backoff := policy.CustomizedRetryPolicy, &v2.CustomizedBackoff{}
	if table == nil || len(table.Next) == 0 {
		table = &body.CustomizedRetryPolicy{}
		table.SetDefaults()
	}
	for _, ms := range table.Next {
		backoff.Next = append(backoff.Next, durationpb.New(millis(ms)))
	}
	out.Strategy = &v2.RetryPolicy_CustomizedBackoff{CustomizedBackoff: backoff}
	return out
}

func exponential(p *body.ExponentialRetryPolicy) *v2.RetryPolicy_ExponentialBackoff {
	return &v2.RetryPolicy_ExponentialBackoff{ExponentialBackoff: &v2.ExponentialBackoff{
		Initial: durationpb.New(millis(p.Initial)), Max: durationpb.New(millis(p.Max)), Multiplier: float32(p.Multiplier)}}
}
