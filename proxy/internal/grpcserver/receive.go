package grpcserver

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"skylark/broker/group"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/fanout"
	"skylark/internal/shared/backend"
)

// maxReceived is the most messages that brokers return for one pop.
const maxReceived = 32

// Field numbers of ReceiveMessageResponse.
const fieldReceivedMessage, fieldReceivedAt = 2, 3

var (
	statusNoMessage = &v2.Status{Code: v2.Code_MESSAGE_NOT_FOUND, Message: "no new message"}
	recordBuffers   = sync.Pool{New: func() any { return new([]byte) }}
	outgoingLists   = sync.Pool{New: func() any { return new([maxReceived]outgoing) }}
)

// receiver is a valid ReceiveMessageRequest.
type receiver struct {
	header     codec.PopMessageRequestHeader
	broker     string
	namespace  string
	tags       []string
	maxRetries int32
	traced     bool
	byKey      bool    // its group has order.scope=key
	client     *client // for which the messages are renewed, or nil
	queue      assignedQueue
	brokers    []body.QueueData // of the topic, if the messages may come from any of several
}

// receiveMessage responds with a status, the messages and the time of delivery.
func (s *Server) receiveMessage(c *call) error {
	req := &v2.ReceiveMessageRequest{}
	if err := c.receive(req); err != nil {
		return err
	}
	r, err := s.newReceiver(c, req)
	if err != nil {
		return err
	}
	ctx, cancel := s.untilDrain(c.ctx)
	defer cancel()
	pop := s.pop
	if r.brokers != nil {
		pop = s.popAnywhere
	}
	popped, err := pop(ctx, c, r)
	c.conn.hold(cap(popped.Records))
	defer c.conn.hold(-cap(popped.Records))
	switch {
	case statusOf(err).Code == v2.Code_ILLEGAL_FILTER_EXPRESSION:
		return fmt.Errorf("filter_expression %.100q: %w", r.header.Exp, err)
	case err != nil && ctx.Err() == nil:
		return cmp.Or(c.mayConsume(r.header.Topic, r.header.ConsumerGroup), err)
	case len(popped.Records) == 0:
		return c.sendNoMessage()
	}
	defer recycle(&recordBuffers, new(popped.Records))
	return s.deliver(c, r, &popped)
}

func (c *call) sendNoMessage() error {
	if err := c.sendStatus(statusNoMessage); err != nil {
		return err
	}
	return c.sendReceivedAt()
}

func (c *call) sendReceivedAt() error {
	out := newOutput()
	*out = appendTimestamp(*out, fieldReceivedAt, time.Now().UnixMilli())
	return c.sendEncoded(out)
}

// maxLentBytes bounds the reused buffers that pops hold while they wait.
const maxLentBytes = 4 << 20

func (s *Server) pop(ctx context.Context, c *call, r *receiver) (backend.Popped, error) {
	var buf []byte
	if s.lentBytes.Load() < maxLentBytes {
		buf = *recordBuffers.Get().(*[]byte)
	}
	s.lentBytes.Add(int64(cap(buf)))
	defer s.lentBytes.Add(-int64(cap(buf)))
	return s.o.Backend.Pop(ctx, &c.Call, r.broker, &r.header, buf)
}

func (s *Server) newReceiver(c *call, req *v2.ReceiveMessageRequest) (*receiver, error) {
	n, err := s.consumed(c, req.MessageQueue.GetTopic(), req.Group)
	if err != nil {
		return nil, err
	}
	r, topic := &receiver{namespace: n.namespace}, n.topic
	renew, invisible := req.AutoRenew && s.cfg.EnableProxyAutoRenew, s.cfg.DefaultInvisibleTimeMills
	var invisibleErr error
	if !renew && (!req.AutoRenew || req.InvisibleDuration != nil) {
		invisible, invisibleErr = s.invisibleMillis(req.InvisibleDuration, s.cfg.MinInvisibleTimeMillsForRecv)
	}
	wait, waitErr := s.pollMillis(c, req.LongPollingTimeout)
	sub, err := subscription(topic, req.FilterExpression)
	if err = cmp.Or(invisibleErr, err, waitErr); err != nil {
		return nil, err
	}
	if req.BatchSize < 1 {
		return nil, refuse(v2.Code_BAD_REQUEST, "batch_size is %d, min is 1", req.BatchSize)
	}
	if n := len(req.GetAttemptId()); n > maxClientIDBytes {
		return nil, refuse(v2.Code_BAD_REQUEST, "attempt_id has %d bytes, max is %d", n, maxClientIDBytes)
	}
	t, err := s.o.Backend.Topic(c.ctx, topic, false)
	if err != nil {
		return nil, err
	}
	if r.broker = readBroker(t, req.MessageQueue.Broker.GetName()); r.broker == "" {
		return nil, refuse(v2.Code_FORBIDDEN, "no readable queue in topic %s", topic)
	}
	g, err := s.o.Backend.Group(c.ctx, n.group)
	if err != nil {
		return nil, err
	}
	r.tags, r.maxRetries, r.traced = sub.TagsSet, g.RetryMaxTimes, t.Traced
	r.byKey = g.ConsumeMessageOrderly && (&group.Group{Config: *g}).OrdersByKey()
	r.header = codec.PopMessageRequestHeader{ConsumerGroup: n.group, Topic: topic, QueueID: -1, InvisibleTime: invisible,
		MaxMsgNums: min(req.BatchSize, maxReceived), PollTime: wait, BornTime: time.Now().UnixMilli(),
		InitMode: codec.ConsumeInitModeMax, ExpType: sub.ExpressionType, Exp: sub.SubString, Order: g.ConsumeMessageOrderly,
		AttemptID: req.GetAttemptId(), RetryLimit: &r.maxRetries}
	if isLite(g) {
		r.header.LiteClient, r.header.Order = c.key.id, true
	}
	// Go's lite push consumer asks for no renewal. The backend may still find that the group is ordered.
	if req.AutoRenew || isLite(g) {
		r.header.OneKey, r.header.OnePerKey = new(true), new(s.overtakes(c, req, g))
	}
	// A push consumer polls all brokers at once, and only the same broker can repeat an attempt.
	if !req.AutoRenew && r.header.AttemptID == "" && len(t.Brokers) > 1 {
		r.brokers = t.Brokers
	}
	if renew {
		if r.client, err = s.client(c); err == nil {
			r.queue = assignedQueue{topic, r.broker, req.MessageQueue.Id}
			s.checkLastResponse(c, r)
			err = r.client.leases.checkRoom()
		}
	}
	return r, err
}

// overtakes reports whether a push consumer may begin a message before it has finished the earlier ones of its response.
// Most take them in sequence, and wait while they retry a failed one, which would hold up other keys. Those of Go and C# go
// on, which would break the order within its key. Their simple consumers send no attempt id.
func (s *Server) overtakes(c *call, req *v2.ReceiveMessageRequest, g *body.SubscriptionGroupConfig) bool {
	mayBeOrdered := g.ConsumeMessageOrderly || !isLite(g) // by the broker's copy; an unordered pop ignores the result
	if cl := s.clients.find(c.key); cl != nil && req.AutoRenew && mayBeOrdered && cl.unordered.Load() {
		return true
	}
	language := c.language()
	return req.GetAttemptId() != "" && (language == codec.LanguageGo || language == codec.LanguageDotNet)
}

func subscription(topic string, f *v2.FilterExpression) (*body.SubscriptionData, error) {
	kind := body.ExpressionTag
	if f.GetType() == v2.FilterType_SQL {
		kind = body.ExpressionSQL92
	}
	sub, err := body.NewSubscription(topic, f.GetExpression(), kind)
	if err != nil {
		return nil, refuse(v2.Code_ILLEGAL_FILTER_EXPRESSION, "filter_expression %.100q: %v", f.GetExpression(), err)
	}
	return sub, nil
}

func (s *Server) invisibleMillis(d *durationpb.Duration, least int64) (int64, error) {
	switch ms := d.AsDuration().Milliseconds(); {
	case ms < least:
		return 0, refuse(v2.Code_ILLEGAL_INVISIBLE_TIME, "invisible_duration is %d ms, min is %d", ms, least)
	case exceeds(ms, s.cfg.MaxInvisibleTimeMills):
		return 0, refuse(v2.Code_ILLEGAL_INVISIBLE_TIME, "invisible_duration is %d ms, max is %d", ms, s.cfg.MaxInvisibleTimeMills)
	default:
		return ms, nil
	}
}

// defaultPollMargin is how long before its deadline a receive without long_polling_timeout ends, in ms.
const defaultPollMargin = 1500

func (s *Server) pollMillis(c *call, asked *durationpb.Duration) (int64, error) {
	least, left := s.cfg.GrpcClientConsumerMinLongPollingTimeoutMillis, int64(math.MaxInt64)
	if deadline, ok := c.ctx.Deadline(); ok {
		left = time.Until(deadline).Milliseconds()
	}
	if left < least {
		return 0, refuse(v2.Code_ILLEGAL_POLLING_TIME, "the deadline leaves %d ms for long_polling_timeout, min is %d "+
			"(grpcClientConsumerMinLongPollingTimeoutMillis)", left, least)
	}
	wait := left - defaultPollMargin
	if asked != nil {
		wait = asked.AsDuration().Milliseconds()
	}
	wait = min(max(wait, least), s.cfg.GrpcClientConsumerMaxLongPollingTimeoutMillis)
	return max(min(wait, left-s.cfg.LongPollingReserveTimeInMillis), 0), nil
}

// deliver sends the whole response. If the client cannot get the messages, they become visible again soon.
func (s *Server) deliver(c *call, r *receiver, popped *backend.Popped) error {
	list := outgoingLists.Get().(*[maxReceived]outgoing)
	messages, err := appendPopped(list[:0], popped, r.broker, r.header.Topic)
	defer func() { clear(messages); outgoingLists.Put(list) }()
	if r.header.LiteClient != "" {
		placeInLiteTopics(messages, popped.Header.OrderCountInfo)
	}
	for i := 0; i < len(messages) && r.namespace != ""; i++ {
		messages[i].namespace, messages[i].receipt.marked = r.namespace, true
	}
	messages = s.screen(c, r, messages)
	if err == nil && len(messages) == 0 {
		return c.sendNoMessage()
	}
	err = cmp.Or(err, c.ctx.Err(), c.mayConsume(r.header.Topic, r.header.ConsumerGroup)) // the poll may have outlasted them
	if err == nil && r.client != nil {
		err = r.client.leases.add(c, r, messages)
	}
	if err == nil {
		err = c.sendStatus(statusOK)
	}
	for i, language := 0, c.language(); i < len(messages) && err == nil; i++ {
		buf := newOutput()
		out, start := beginNested(*buf, fieldReceivedMessage)
		*buf = endNested(s.appendMessage(out, &messages[i], language), start)
		err = c.sendEncoded(buf)
	}
	if err == nil {
		err = cmp.Or(c.sendReceivedAt(), c.ctx.Err()) // writes are only queued
	}
	if err != nil { // SDKs discard an incomplete response
		fanout.Each(messages, maxParallel, func(m outgoing) {
			d := r.delivery(&m)
			s.suspendLease(c, &d).finish(nil)
			s.release(&c.Call, &d, s.cfg.InvisibleTimeMillisWhenClear, notTried)
		})
	} else if r.traced {
		s.traceDelivered(c, r, messages)
	}
	return err
}

func (r *receiver) delivery(m *outgoing) delivery {
	return delivery{r.header.Topic, r.header.ConsumerGroup, m.receipt}
}

// screen removes the messages that the client must not get. It acknowledges those whose tag only has the right hash, and
// makes dead letters of those that have had all their attempts.
func (s *Server) screen(c *call, r *receiver, messages []outgoing) []outgoing {
	var withheld []outgoing
	return slices.DeleteFunc(messages, func(m outgoing) bool {
		// A damaged body is withheld, because the digest that is computed on delivery would hide the damage.
		err := m.damage
		switch {
		case slices.ContainsFunc(withheld, func(first outgoing) bool { return r.mustFollow(&m, &first) }), err != nil:
		case !r.wants(&m.Record):
			err = s.ack(c, new(r.delivery(&m)))
		case m.ReconsumeTimes > max(r.maxRetries, 0):
			id, _ := m.Property(codec.PropUniqKey)
			err = s.deadLetter(c, new(r.delivery(&m)), string(id))
		default:
			return false
		}
		if err != nil {
			s.o.Log.Warn("message withheld until its invisible time ends", "topic", m.topic, "group", r.header.ConsumerGroup,
				"broker", r.broker, "phyOffset", int64(m.PhyOffset), "error", err)
			withheld = append(withheld, m)
		}
		return true
	})
}

// mustFollow reports whether m may not overtake an earlier message of its response.
func (r *receiver) mustFollow(m, earlier *outgoing) bool {
	key, _ := m.Property(codec.PropShardingKey)
	other, _ := earlier.Property(codec.PropShardingKey)
	return (r.header.Order || m.receipt.Orderly()) && m.receipt.sameQueue(&earlier.receipt) &&
		(!r.byKey || r.header.LiteClient != "" || bytes.Equal(key, other))
}

func (r *receiver) wants(rec *codec.Record) bool {
	if len(r.tags) == 0 {
		return true
	}
	tag, _ := rec.Property(codec.PropTags)
	return slices.Contains(r.tags, string(tag))
}
