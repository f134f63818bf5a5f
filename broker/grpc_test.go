package broker

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/testkit/grpcclient"
	"skylark/internal/vfs"
)

// withGRPC adds a gRPC port with the given proxy settings.
func withGRPC(t *testing.T, s setup, settings ...string) setup {
	s.proxy = &ProxyOptions{Config: config.NewProxySet(), Listen: "127.0.0.1:0", CreateTopics: true}
	f, err := config.Parse(strings.Join(settings, "\n")+"\ngrpcClientConsumerMinLongPollingTimeoutMillis=0\n"+
		"grpcClientConsumerMaxLongPollingTimeoutMillis=60000\ngrpcProxyRelayRequestTimeoutInSeconds=60", "proxy")
	require.NoError(t, err)
	_, err = s.proxy.Config.Load(f)
	require.NoError(t, err)
	return s
}

func startGRPC(t *testing.T, conf string, settings ...string) *testBroker {
	b := start(t, withGRPC(t, setup{conf: conf}, settings...))
	b.createTopic("T", 1, codec.PermRead|codec.PermWrite)
	return b
}

// sdk is a gRPC client, by default a producer of topic T.
type sdk struct {
	*grpcclient.Client
	t            testing.TB
	ctx          context.Context
	topic, group *v2.Resource
}

func (b *testBroker) sdk(o grpcclient.Options) *sdk {
	o.Addr, o.Topic, o.Timeout = b.GRPCAddr().String(), cmp.Or(o.Topic, "T"), time.Minute
	c, err := grpcclient.New(o)
	require.NoError(b.t, err)
	ctx, cancel := context.WithTimeout(b.t.Context(), 2*time.Minute)
	b.t.Cleanup(func() { cancel(); c.Close() })
	return &sdk{c, b.t, c.Context(ctx), &v2.Resource{Name: o.Topic}, &v2.Resource{Name: o.Group}}
}

var inGroupG = grpcclient.Options{Group: "G"}

func (c *sdk) trySend(text string, alter func(*v2.Message)) (*v2.SendResultEntry, error) {
	m := c.NewMessage([]byte(text))
	if alter != nil {
		alter(m)
	}
	return c.Send(c.ctx, m)
}

func (c *sdk) send(text string, alter func(*v2.Message)) *v2.SendResultEntry {
	c.t.Helper()
	e, err := c.trySend(text, alter)
	require.NoError(c.t, err)
	return e
}

func (c *sdk) tryReceive(alter func(*v2.ReceiveMessageRequest)) (got []*v2.Message, err error) {
	req := &v2.ReceiveMessageRequest{Group: c.group, MessageQueue: &v2.MessageQueue{Topic: c.topic}, BatchSize: 32,
		InvisibleDuration: durationpb.New(time.Hour), LongPollingTimeout: durationpb.New(time.Minute)}
	if alter != nil {
		alter(req)
	}
	stream, err := c.API.ReceiveMessage(c.ctx, req)
	if err == nil {
		err = grpcclient.Check(stream.Recv())
	}
	for err == nil {
		var resp *v2.ReceiveMessageResponse
		if resp, err = stream.Recv(); resp.GetDeliveryTimestamp() != nil {
			break
		}
		got = append(got, resp.GetMessage())
	}
	return got, err
}

func (c *sdk) receive(n int, alter func(*v2.ReceiveMessageRequest)) (got []*v2.Message) {
	c.t.Helper()
	for len(got) < n {
		more, err := c.tryReceive(alter)
		require.NoError(c.t, err)
		got = append(got, more...)
	}
	require.Len(c.t, got, n)
	return got
}

// park starts a receive and returns once it waits.
func (c *sdk) park(b *testBroker) <-chan error {
	before, done := b.Pop().Polling().Len(), make(chan error, 1)
	go func() { done <- errorOf(c.tryReceive(nil)) }()
	b.eventually(func() bool { return b.Pop().Polling().Len() > before })
	return done
}

func (c *sdk) announce() v2.MessagingService_TelemetryClient {
	stream, err := c.Announce(c.ctx)
	require.NoError(c.t, err)
	return stream
}

func (c *sdk) commit(id string) error {
	return grpcclient.Check(c.API.EndTransaction(c.ctx, &v2.EndTransactionRequest{Topic: c.topic, TransactionId: id,
		Resolution: v2.TransactionResolution_COMMIT}))
}

func (c *sdk) giveUp(handle string) error {
	return grpcclient.Check(c.API.ForwardMessageToDeadLetterQueue(c.ctx,
		&v2.ForwardMessageToDeadLetterQueueRequest{Topic: c.topic, Group: c.group, ReceiptHandle: handle}))
}

func (c *sdk) hide(m *v2.Message, d time.Duration) {
	resp, err := c.API.ChangeInvisibleDuration(c.ctx, &v2.ChangeInvisibleDurationRequest{Topic: c.topic, Group: c.group,
		ReceiptHandle: m.SystemProperties.GetReceiptHandle(), InvisibleDuration: durationpb.New(d)})
	require.NoError(c.t, grpcclient.Check(resp, err))
	m.SystemProperties.ReceiptHandle = &resp.ReceiptHandle
}

func errorOf[T any](_ T, err error) error { return err }

func asHalf(m *v2.Message)                  { m.SystemProperties.MessageType = v2.MessageType_TRANSACTION }
func autoRenew(r *v2.ReceiveMessageRequest) { r.AutoRenew = true }

func requireStatus(t testing.TB, err error, code v2.Code, names string) {
	t.Helper()
	require.ErrorContains(t, err, code.String()+": ")
	require.ErrorContains(t, err, names)
}

func TestGRPCMessagesCrossProtocols(t *testing.T) {
	b := startGRPC(t, "")
	c, text := b.sdk(inGroupG), strings.Repeat("körper ", 1000)
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	require.NoError(t, errors.Join(errorOf(io.WriteString(z, text)), z.Close()))
	c.send(zipped.String(), func(m *v2.Message) {
		p := m.SystemProperties
		p.BodyEncoding, p.Tag, p.Keys = v2.Encoding_GZIP, new("标签"), []string{"a", "b"}
		m.UserProperties = map[string]string{"k": "v"}
	})
	for _, kind := range []int32{codec.SysFlagCompressionZlib, codec.SysFlagCompressionLZ4, codec.SysFlagCompressionZSTD} {
		data, flags, err := codec.CompressBody([]byte(text), kind, 1)
		require.NoError(t, err)
		permitted(t, b.do(sendWith("T", data, func(h *codec.SendMessageHeader) {
			h.SysFlag, h.Properties.Value = flags, []byte("TAGS\x01标签\x02KEYS\x01a b\x02k\x01v")
		})))
	}
	for _, m := range c.receive(4, nil) {
		p := m.SystemProperties
		require.Equal(t, []any{text, "标签", []string{"a", "b"}, map[string]string{"k": "v"}, v2.Encoding_IDENTITY},
			[]any{string(m.Body), p.GetTag(), p.Keys, m.UserProperties, p.BodyEncoding})
		require.NoError(t, c.Ack(c.ctx, m))
		requireStatus(t, c.Ack(c.ctx, m), v2.Code_INVALID_RECEIPT_HANDLE, "receipt_handle")
	}
	rec := b.all("T", 0)[0]
	plain, err := codec.DecompressBody(rec.Body, rec.SysFlag, 1<<20)
	require.NoError(t, err)
	require.Equal(t, text, string(plain))
}

func TestGRPCBatches(t *testing.T) {
	b := startGRPC(t, "")
	c, req := b.sdk(inGroupG), &v2.SendMessageRequest{}
	for _, group := range []string{"", "", "x", "x", "y"} {
		m := c.NewMessage([]byte("m"))
		m.SystemProperties.MessageGroup, req.Messages = &group, append(req.Messages, m)
	}
	bad := &v2.SendMessageRequest{Messages: append(slices.Clone(req.Messages), c.NewMessage(nil))}
	requireStatus(t, grpcclient.Check(c.API.SendMessage(c.ctx, bad)), v2.Code_MESSAGE_BODY_EMPTY, "body")
	sent, err := c.API.SendMessage(c.ctx, req)
	require.NoError(t, grpcclient.Check(sent, err))
	ack := &v2.AckMessageRequest{Topic: c.topic, Group: c.group}
	for i, m := range c.receive(5, nil) {
		require.EqualValues(t, i, sent.Entries[i].Offset)
		require.Equal(t, sent.Entries[i].MessageId, m.SystemProperties.MessageId)
		ack.Entries = append(ack.Entries, &v2.AckMessageEntry{ReceiptHandle: m.SystemProperties.GetReceiptHandle()})
	}
	ack.Entries[1].ReceiptHandle = "garbage"
	ack.Entries[3].ReceiptHandle = strings.Replace(ack.Entries[3].ReceiptHandle, "broker-a", "broker-b", 1)
	acked, err := c.API.AckMessage(c.ctx, ack)
	requireStatus(t, grpcclient.Check(acked, err), v2.Code_MULTIPLE_RESULTS, "")
	for i, e := range acked.Entries {
		require.Equal(t, []v2.Code{v2.Code_OK, v2.Code_INVALID_RECEIPT_HANDLE}[i%2], e.Status.Code)
	}
}

func TestGRPCConcurrentAcksGetTheirOwnResults(t *testing.T) {
	b := startGRPC(t, "")
	c := b.sdk(inGroupG)
	for range 64 {
		c.send("x", nil)
	}
	var wg sync.WaitGroup
	var accepted [64]atomic.Int32
	for i, m := range slices.Repeat(c.receive(64, nil), 2) {
		wg.Go(func() {
			if c.Ack(c.ctx, m) == nil {
				accepted[i%64].Add(1)
			}
		})
	}
	wg.Wait()
	for i := range accepted {
		require.EqualValues(t, 1, accepted[i].Load(), "message %d", i)
	}
}

func TestGRPCBadInput(t *testing.T) {
	b := startGRPC(t, "autoCreateTopicEnable=false\nenablePropertyFilter=true\n")
	c := b.sdk(inGroupG)
	send := func(code v2.Code, names string, change *v2.Message) {
		t.Helper()
		requireStatus(t, errorOf(c.trySend("x", func(m *v2.Message) {
			m.Topic = proto.CloneOf(m.Topic)
			proto.Merge(m, change)
		})), code, names)
	}
	send(v2.Code_MESSAGE_BODY_TOO_LARGE, "body", &v2.Message{Body: make([]byte, 4<<20+1)})
	send(v2.Code_ILLEGAL_TOPIC, "topic", &v2.Message{Topic: &v2.Resource{Name: codec.ScheduleTopic}})
	send(v2.Code_TOPIC_NOT_FOUND, "Other", &v2.Message{Topic: &v2.Resource{Name: "Other"}})
	send(v2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, "WAIT", &v2.Message{UserProperties: map[string]string{"WAIT": "false"}})
	send(v2.Code_MESSAGE_PROPERTIES_TOO_LARGE, "user_properties",
		&v2.Message{UserProperties: map[string]string{"k": strings.Repeat("v", 17<<10)}})
	const injected = "x\x02REAL_TOPIC\x01Other"
	send(v2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, "user_properties", &v2.Message{UserProperties: map[string]string{"k": injected}})
	system := func(code v2.Code, names string, p *v2.SystemProperties) {
		send(code, names, &v2.Message{SystemProperties: p})
	}
	system(v2.Code_ILLEGAL_MESSAGE_ID, "message_id", &v2.SystemProperties{MessageId: injected})
	system(v2.Code_ILLEGAL_MESSAGE_TAG, "tag", &v2.SystemProperties{Tag: new(injected)})
	system(v2.Code_ILLEGAL_MESSAGE_KEY, "keys", &v2.SystemProperties{Keys: []string{injected}})
	system(v2.Code_ILLEGAL_MESSAGE_GROUP, "message_group", &v2.SystemProperties{MessageGroup: new(injected)})
	system(v2.Code_BAD_REQUEST, "born_host", &v2.SystemProperties{BornHost: injected})
	system(v2.Code_BAD_REQUEST, "trace_context", &v2.SystemProperties{TraceContext: new(injected)})
	system(v2.Code_MESSAGE_CORRUPTED, "body_encoding", &v2.SystemProperties{BodyEncoding: v2.Encoding_GZIP})
	system(v2.Code_ILLEGAL_DELIVERY_TIME, "delivery_timestamp",
		&v2.SystemProperties{DeliveryTimestamp: &timestamppb.Timestamp{Seconds: math.MaxInt64}})
	require.Zero(t, b.store.MaxOffset("T", 0))

	receive := func(code v2.Code, names string, change *v2.ReceiveMessageRequest) {
		t.Helper()
		requireStatus(t, errorOf(c.tryReceive(func(r *v2.ReceiveMessageRequest) { proto.Merge(r, change) })), code, names)
	}
	receive(v2.Code_ILLEGAL_FILTER_EXPRESSION, "filter_expression",
		&v2.ReceiveMessageRequest{FilterExpression: &v2.FilterExpression{Type: v2.FilterType_SQL, Expression: "a >"}})
	receive(v2.Code_ILLEGAL_INVISIBLE_TIME, "invisible_duration",
		&v2.ReceiveMessageRequest{InvisibleDuration: durationpb.New(time.Second)})
	receive(v2.Code_BAD_REQUEST, "batch_size", &v2.ReceiveMessageRequest{BatchSize: -1})
	requireStatus(t, c.commit("x"), v2.Code_INVALID_TRANSACTION_ID, "transaction_id")
	requireStatus(t, c.giveUp("1 2"), v2.Code_INVALID_RECEIPT_HANDLE, "receipt_handle")
	requireStatus(t, c.Heartbeat(c.ctx), v2.Code_UNRECOGNIZED_CLIENT_TYPE, "settings")
	requireStatus(t, grpcclient.Check(c.API.QueryRoute(t.Context(), &v2.QueryRouteRequest{})), v2.Code_CLIENT_ID_REQUIRED,
		"x-mq-client-id")
}

func TestGRPCRoutesAndTypes(t *testing.T) {
	for setting, want := range map[string]string{"": "nat.example:1234", "grpcAccessAddr=lb.example:443": "lb.example:443"} {
		s := withGRPC(t, setup{}, setting)
		s.proxy.CreateTopics = false
		b := start(t, s)
		c := b.sdk(inGroupG)
		requireStatus(t, errorOf(c.Route(c.ctx)), v2.Code_TOPIC_NOT_FOUND, "T")
		b.createTopic("T", 3, codec.PermRead)
		resp, err := c.API.QueryRoute(c.ctx, &v2.QueryRouteRequest{Topic: c.topic,
			Endpoints: &v2.Endpoints{Addresses: []*v2.Address{{Host: "nat.example", Port: 1234}}}})
		require.NoError(t, grpcclient.Check(resp, err))
		require.Len(t, resp.MessageQueues, 3)
		addr := resp.MessageQueues[2].Broker.Endpoints.Addresses[0]
		require.Equal(t, want, fmt.Sprintf("%s:%d", addr.Host, addr.Port))
		requireStatus(t, errorOf(c.trySend("x", asHalf)), v2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "NORMAL")
		requireStatus(t, errorOf(c.trySend("x", nil)), v2.Code_FORBIDDEN, "writable")
	}
}

func TestGRPCRenewsAndReleases(t *testing.T) {
	t.Parallel()
	b := startGRPC(t, "", "defaultInvisibleTimeMills=3600000", "renewAheadTimeMillis=3600000", "renewSchedulePeriodMillis=5",
		"invisibleTimeMillisWhenClear=0")
	c := b.sdk(inGroupG)
	c.send("done", nil)
	c.send("left", nil)
	got := c.receive(2, autoRenew)
	before := b.store.MaxPhyOffset()
	b.eventually(func() bool { return b.store.MaxPhyOffset() > before+16<<10 }) // several rounds of renewals
	other := b.sdk(inGroupG)
	requireStatus(t, other.Ack(other.ctx, got[0]), v2.Code_INVALID_RECEIPT_HANDLE, "used up")
	require.NoError(t, c.Ack(c.ctx, got[0]))
	c.Close()
	again := other.receive(1, nil)[0]
	require.Equal(t, []any{"left", "T", int32(2)},
		[]any{string(again.Body), again.Topic.Name, again.SystemProperties.GetDeliveryAttempt()})
	other.hide(again, time.Hour)
	require.NoError(t, other.giveUp(again.SystemProperties.GetReceiptHandle()))
	b.waitQueue(codec.DLQTopic("G"), 0, 1)
	requireStatus(t, other.Ack(other.ctx, again), v2.Code_INVALID_RECEIPT_HANDLE, "used up")
}

func TestGRPCOrderedAttemptsEndInDeadLetters(t *testing.T) {
	b := startGRPC(t, "", "defaultInvisibleTimeMills=3600000", "invisibleTimeMillisWhenClear=0")
	b.createGroup("G", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly, g.RetryMaxTimes = true, 1 })
	c := b.sdk(inGroupG)
	c.send("poison", nil)
	c.hide(c.receive(1, autoRenew)[0], 0)
	second := c.receive(1, nil)[0]
	require.EqualValues(t, 2, second.SystemProperties.GetDeliveryAttempt())
	c.send("next", nil)
	b.waitQueue("T", 0, 2)
	c.hide(second, 0)
	require.Equal(t, "next", string(c.receive(1, nil)[0].Body))
	b.waitQueue(codec.DLQTopic("G"), 0, 1)
}

func TestGRPCFiltersTagsWithEqualHashes(t *testing.T) {
	b := startGRPC(t, "")
	c := b.sdk(inGroupG)
	b.mustSend("T", 0, "TAGS\x01Aa", "other")
	b.mustSend("T", 0, "TAGS\x01BB", "wanted")
	b.waitQueue("T", 0, 2)
	got := c.receive(1, func(r *v2.ReceiveMessageRequest) { r.FilterExpression = &v2.FilterExpression{Expression: "BB"} })
	require.Equal(t, "wanted", string(got[0].Body))
}

func TestGRPCCheckBack(t *testing.T) {
	b := startGRPC(t, "transactionTimeOut=1\ntransactionCheckInterval=100\ntransactionCheckMax=10000\n")
	c := b.sdk(grpcclient.Options{Topic: "Announced"})
	stream, other := c.announce(), b.sdk(inGroupG)
	c.send("half", func(m *v2.Message) { asHalf(m); m.Topic = other.topic })
	cmd, err := stream.Recv()
	require.NoError(t, err)
	check := cmd.GetRecoverOrphanedTransactionCommand()
	require.Equal(t, "half", string(check.Message.Body))
	require.NoError(t, other.commit(check.TransactionId))
	require.Equal(t, "half", string(other.receive(1, nil)[0].Body))
}

// A balancer may bring a client's heartbeats here after its stream has moved.
func TestGRPCProducerWithoutAStreamUsesUpNoCheck(t *testing.T) {
	b := startGRPC(t, "transactionTimeOut=1\ntransactionCheckInterval=10\ntransactionCheckMax=1\n")
	c := b.sdk(grpcclient.Options{})
	stream := c.announce()
	require.NoError(t, stream.CloseSend())
	require.ErrorIs(t, errorOf(stream.Recv()), io.EOF)
	_ = c.Heartbeat(c.ctx) // refused if the client has expired meanwhile
	c.send("half", asHalf)
	stats := b.delivery.Engines().Transactions.Stats
	b.eventually(func() bool { return stats().NoProducer > 0 || stats().GivenUp > 0 })
	require.Zero(t, stats().GivenUp)
	cmd, err := c.announce().Recv()
	require.NoError(t, err)
	require.Equal(t, "half", string(cmd.GetRecoverOrphanedTransactionCommand().GetMessage().GetBody()))
}

func TestGRPCConsumerGoesOnWithoutASlave(t *testing.T) {
	b := startGRPC(t, "")
	c := b.sdk(inGroupG)
	b.createGroup("G", func(*body.SubscriptionGroupConfig) {})
	b.mustCall(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "G", Topic: "T"}, nil)
	c.send("fails", nil)
	handle := c.receive(1, nil)[0].SystemProperties.GetReceiptHandle()
	b.stop()

	b = start(t, withGRPC(t, setup{dir: b.s.dir, conf: "brokerRole=SYNC_MASTER\n",
		prepare: func(b *Broker) { b.o.ListenHA = "127.0.0.1:0" }}))
	c = b.sdk(inGroupG)
	require.NoError(t, c.giveUp(handle))
	require.EqualValues(t, 1, b.store.NextOffset(codec.DLQTopic("G"), 0))
	b.mustSend("T", 0, "WAIT\x01false", "next")
	require.Equal(t, "next", string(c.receive(1, nil)[0].Body))
}

func TestGRPCConsumerGoesOnWithAFullDisk(t *testing.T) {
	fs := &fillingFS{FS: vfs.NewMem()}
	b := start(t, withGRPC(t, setup{fs: fs, conf: "cleanFileForciblyEnable=false\ncleanResourceInterval=10\n"}))
	b.createTopic("T", 1, codec.PermRead|codec.PermWrite)
	b.createGroup("G", func(*body.SubscriptionGroupConfig) {})
	b.mustCall(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "G", Topic: "T"}, nil)
	c := b.sdk(inGroupG)
	c.send("fails", nil)
	fs.full.Store(true)
	b.eventually(func() bool { return !b.store.CanLead() })

	_, err := c.trySend("refused", nil)
	require.ErrorContains(t, err, "disk is full")
	c.hide(c.receive(1, nil)[0], time.Second)
	again := c.receive(1, nil)[0]
	require.Equal(t, "fails", string(again.Body))
	require.NoError(t, c.giveUp(again.SystemProperties.GetReceiptHandle()))
	require.EqualValues(t, 1, b.store.NextOffset(codec.DLQTopic("G"), 0))
}

// fillingFS reports a disk above the limit for producers once full is set.
type fillingFS struct {
	vfs.FS
	full atomic.Bool
}

func (fs *fillingFS) Usage(dir string) (vfs.DiskUsage, error) {
	u, err := fs.FS.Usage(dir)
	if fs.full.Load() {
		u.UsedRatio = 0.91
	}
	return u, err
}

func TestGRPCClientsAnswerTools(t *testing.T) {
	b := startGRPC(t, "")
	c := b.sdk(inGroupG)
	stream := c.announce()
	require.NoError(t, c.Heartbeat(c.ctx))
	var online body.ConsumerConnection
	b.mustCall(codec.ReqGetConsumerConnectionList, &codec.ConsumerGroupRequestHeader{ConsumerGroup: "G"}, &online)
	require.Equal(t, c.ID, online.ConnectionSet[0].ClientID)

	pending := b.begin(request(codec.ReqGetConsumerRunningInfo,
		&codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: "G", ClientID: c.ID, JstackEnable: true}, nil))
	cmd, err := stream.Recv()
	require.NoError(t, err)
	require.NoError(t, stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_ThreadStackTrace{
		ThreadStackTrace: &v2.ThreadStackTrace{Nonce: cmd.GetPrintThreadStackTraceCommand().Nonce,
			ThreadStackTrace: new("main()")}}}))
	require.Contains(t, string(await(t, pending).Body), "main()")

	pending = b.begin(request(codec.ReqConsumeMessageDirectly, &codec.ConsumeMessageDirectlyRequestHeader{ConsumerGroup: "G",
		ClientID: c.ID, MsgID: b.mustSend("T", 0, "", "probe").Get("msgId")}, nil))
	cmd, err = stream.Recv()
	require.NoError(t, err)
	verify := cmd.GetVerifyMessageCommand()
	require.Equal(t, "probe", string(verify.Message.Body))
	require.NoError(t, stream.Send(&v2.TelemetryCommand{Status: &v2.Status{Code: v2.Code_OK},
		Command: &v2.TelemetryCommand_VerifyMessageResult{VerifyMessageResult: &v2.VerifyMessageResult{Nonce: verify.Nonce}}}))
	require.Contains(t, string(await(t, pending).Body), body.ResultSuccess)

	require.NoError(t, grpcclient.Check(c.API.NotifyClientTermination(c.ctx, &v2.NotifyClientTerminationRequest{})))
	require.Error(t, errorOf(b.clients.ConsumerIDs("G")))
}
