package pop_test

import (
	"bytes"
	"compress/gzip"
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

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/grpcclient"
	"skylark/internal/vfs"
)

// park starts a receive and returns once it waits.
func park(c *SDK, b *Instance) <-chan error {
	before, done := b.Pop().Polling().Len(), make(chan error, 1)
	go func() { done <- ErrorOf(c.TryReceive(nil)) }()
	b.Eventually(func() bool { return b.Pop().Polling().Len() > before })
	return done
}

func asHalf(m *v2.Message)                  { m.SystemProperties.MessageType = v2.MessageType_TRANSACTION }
func autoRenew(r *v2.ReceiveMessageRequest) { r.AutoRenew = true }

func TestGRPCMessagesCrossProtocols(t *testing.T) {
	b := StartGRPC(t, "")
	c, text := b.SDK(InGroupG), strings.Repeat("körper ", 1000)
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	require.NoError(t, errors.Join(ErrorOf(io.WriteString(z, text)), z.Close()))
	c.Send(zipped.String(), func(m *v2.Message) {
		p := m.SystemProperties
		p.BodyEncoding, p.Tag, p.Keys = v2.Encoding_GZIP, new("标签"), []string{"a", "b"}
		m.UserProperties = map[string]string{"k": "v"}
	})
	for _, kind := range []int32{codec.SysFlagCompressionZlib, codec.SysFlagCompressionLZ4, codec.SysFlagCompressionZSTD} {
		data, flags, err := codec.CompressBody([]byte(text), kind, 1)
		require.NoError(t, err)
		Permitted(t, b.Do(SendWith("T", data, func(h *codec.SendMessageHeader) {
			h.SysFlag, h.Properties.Value = flags, []byte("TAGS\x01标签\x02KEYS\x01a b\x02k\x01v")
		})))
	}
	for _, m := range c.Receive(4, nil) {
		p := m.SystemProperties
		require.Equal(t, []any{text, "标签", []string{"a", "b"}, map[string]string{"k": "v"}, v2.Encoding_IDENTITY},
			[]any{string(m.Body), p.GetTag(), p.Keys, m.UserProperties, p.BodyEncoding})
		require.NoError(t, c.Client.Ack(c.Ctx, m))
		RequireStatus(t, c.Client.Ack(c.Ctx, m), v2.Code_INVALID_RECEIPT_HANDLE, "receipt_handle")
	}
	rec := b.All("T", 0)[0]
	plain, err := codec.DecompressBody(rec.Body, rec.SysFlag, 1<<20)
	require.NoError(t, err)
	require.Equal(t, text, string(plain))
}

func TestGRPCBatches(t *testing.T) {
	b := StartGRPC(t, "")
	c, req := b.SDK(InGroupG), &v2.SendMessageRequest{}
	for _, group := range []string{"", "", "x", "x", "y"} {
		m := c.NewMessage([]byte("m"))
		m.SystemProperties.MessageGroup, req.Messages = &group, append(req.Messages, m)
	}
	bad := &v2.SendMessageRequest{Messages: append(slices.Clone(req.Messages), c.NewMessage(nil))}
	RequireStatus(t, grpcclient.Check(c.API.SendMessage(c.Ctx, bad)), v2.Code_MESSAGE_BODY_EMPTY, "body")
	sent, err := c.API.SendMessage(c.Ctx, req)
	require.NoError(t, grpcclient.Check(sent, err))
	ack := &v2.AckMessageRequest{Topic: c.Topic, Group: c.Group}
	for i, m := range c.Receive(5, nil) {
		require.EqualValues(t, i, sent.Entries[i].Offset)
		require.Equal(t, sent.Entries[i].MessageId, m.SystemProperties.MessageId)
		ack.Entries = append(ack.Entries, &v2.AckMessageEntry{ReceiptHandle: m.SystemProperties.GetReceiptHandle()})
	}
	ack.Entries[1].ReceiptHandle = "garbage"
	ack.Entries[3].ReceiptHandle = strings.Replace(ack.Entries[3].ReceiptHandle, "broker-a", "broker-b", 1)
	acked, err := c.API.AckMessage(c.Ctx, ack)
	RequireStatus(t, grpcclient.Check(acked, err), v2.Code_MULTIPLE_RESULTS, "")
	for i, e := range acked.Entries {
		require.Equal(t, []v2.Code{v2.Code_OK, v2.Code_INVALID_RECEIPT_HANDLE}[i%2], e.Status.Code)
	}
}

func TestGRPCConcurrentAcksGetTheirOwnResults(t *testing.T) {
	b := StartGRPC(t, "")
	c := b.SDK(InGroupG)
	for range 64 {
		c.Send("x", nil)
	}
	var wg sync.WaitGroup
	var accepted [64]atomic.Int32
	for i, m := range slices.Repeat(c.Receive(64, nil), 2) {
		wg.Go(func() {
			if c.Client.Ack(c.Ctx, m) == nil {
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
	b := StartGRPC(t, "autoCreateTopicEnable=false\nenablePropertyFilter=true\n")
	c := b.SDK(InGroupG)
	send := func(code v2.Code, names string, change *v2.Message) {
		t.Helper()
		RequireStatus(t, ErrorOf(c.TrySend("x", func(m *v2.Message) {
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
	require.Zero(t, b.Store().MaxOffset("T", 0))

	receive := func(code v2.Code, names string, change *v2.ReceiveMessageRequest) {
		t.Helper()
		RequireStatus(t, ErrorOf(c.TryReceive(func(r *v2.ReceiveMessageRequest) { proto.Merge(r, change) })), code, names)
	}
	receive(v2.Code_ILLEGAL_FILTER_EXPRESSION, "filter_expression",
		&v2.ReceiveMessageRequest{FilterExpression: &v2.FilterExpression{Type: v2.FilterType_SQL, Expression: "a >"}})
	receive(v2.Code_ILLEGAL_INVISIBLE_TIME, "invisible_duration",
		&v2.ReceiveMessageRequest{InvisibleDuration: durationpb.New(time.Second)})
	receive(v2.Code_BAD_REQUEST, "batch_size", &v2.ReceiveMessageRequest{BatchSize: -1})
	RequireStatus(t, c.Commit("x"), v2.Code_INVALID_TRANSACTION_ID, "transaction_id")
	RequireStatus(t, c.GiveUp("1 2"), v2.Code_INVALID_RECEIPT_HANDLE, "receipt_handle")
	RequireStatus(t, c.Heartbeat(c.Ctx), v2.Code_UNRECOGNIZED_CLIENT_TYPE, "settings")
	RequireStatus(t, grpcclient.Check(c.API.QueryRoute(t.Context(), &v2.QueryRouteRequest{})), v2.Code_CLIENT_ID_REQUIRED,
		"x-mq-client-id")
}

func TestGRPCRoutesAndTypes(t *testing.T) {
	for setting, want := range map[string]string{"": "nat.example:1234", "grpcAccessAddr=lb.example:443": "lb.example:443"} {
		s := WithGRPC(t, Setup{}, setting)
		s.Proxy.CreateTopics = false
		b := Start(t, s)
		c := b.SDK(InGroupG)
		RequireStatus(t, ErrorOf(c.Client.Route(c.Ctx)), v2.Code_TOPIC_NOT_FOUND, "T")
		b.CreateTopic("T", 3, codec.PermRead)
		resp, err := c.API.QueryRoute(c.Ctx, &v2.QueryRouteRequest{Topic: c.Topic,
			Endpoints: &v2.Endpoints{Addresses: []*v2.Address{{Host: "nat.example", Port: 1234}}}})
		require.NoError(t, grpcclient.Check(resp, err))
		require.Len(t, resp.MessageQueues, 3)
		addr := resp.MessageQueues[2].Broker.Endpoints.Addresses[0]
		require.Equal(t, want, fmt.Sprintf("%s:%d", addr.Host, addr.Port))
		RequireStatus(t, ErrorOf(c.TrySend("x", asHalf)), v2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "NORMAL")
		RequireStatus(t, ErrorOf(c.TrySend("x", nil)), v2.Code_FORBIDDEN, "writable")
	}
}

func TestGRPCRenewsAndReleases(t *testing.T) {
	t.Parallel()
	b := StartGRPC(t, "", "defaultInvisibleTimeMills=3600000", "renewAheadTimeMillis=3600000", "renewSchedulePeriodMillis=5",
		"invisibleTimeMillisWhenClear=0")
	c := b.SDK(InGroupG)
	c.Send("done", nil)
	c.Send("left", nil)
	got := c.Receive(2, autoRenew)
	before := b.Store().MaxPhyOffset()
	b.Eventually(func() bool { return b.Store().MaxPhyOffset() > before+16<<10 }) // several rounds of renewals
	other := b.SDK(InGroupG)
	RequireStatus(t, other.Client.Ack(other.Ctx, got[0]), v2.Code_INVALID_RECEIPT_HANDLE, "used up")
	require.NoError(t, c.Client.Ack(c.Ctx, got[0]))
	c.Close()
	again := other.Receive(1, nil)[0]
	require.Equal(t, []any{"left", "T", int32(2)},
		[]any{string(again.Body), again.Topic.Name, again.SystemProperties.GetDeliveryAttempt()})
	other.Hide(again, time.Hour)
	require.NoError(t, other.GiveUp(again.SystemProperties.GetReceiptHandle()))
	b.WaitQueue(codec.DLQTopic("G"), 0, 1)
	RequireStatus(t, other.Client.Ack(other.Ctx, again), v2.Code_INVALID_RECEIPT_HANDLE, "used up")
}

func TestGRPCOrderedAttemptsEndInDeadLetters(t *testing.T) {
	b := StartGRPC(t, "", "defaultInvisibleTimeMills=3600000", "invisibleTimeMillisWhenClear=0")
	b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly, g.RetryMaxTimes = true, 1 })
	c := b.SDK(InGroupG)
	c.Send("poison", nil)
	c.Hide(c.Receive(1, autoRenew)[0], 0)
	second := c.Receive(1, nil)[0]
	require.EqualValues(t, 2, second.SystemProperties.GetDeliveryAttempt())
	c.Send("next", nil)
	b.WaitQueue("T", 0, 2)
	c.Hide(second, 0)
	require.Equal(t, "next", string(c.Receive(1, nil)[0].Body))
	b.WaitQueue(codec.DLQTopic("G"), 0, 1)
}

func TestGRPCFiltersTagsWithEqualHashes(t *testing.T) {
	b := StartGRPC(t, "")
	c := b.SDK(InGroupG)
	b.MustSend("T", 0, "TAGS\x01Aa", "other")
	b.MustSend("T", 0, "TAGS\x01BB", "wanted")
	b.WaitQueue("T", 0, 2)
	got := c.Receive(1, func(r *v2.ReceiveMessageRequest) { r.FilterExpression = &v2.FilterExpression{Expression: "BB"} })
	require.Equal(t, "wanted", string(got[0].Body))
}

func TestGRPCCheckBack(t *testing.T) {
	b := StartGRPC(t, "transactionTimeOut=1\ntransactionCheckInterval=100\ntransactionCheckMax=10000\n")
	c := b.SDK(grpcclient.Options{Topic: "Announced"})
	stream, other := c.Announce(), b.SDK(InGroupG)
	c.Send("half", func(m *v2.Message) { asHalf(m); m.Topic = other.Topic })
	cmd, err := stream.Recv()
	require.NoError(t, err)
	check := cmd.GetRecoverOrphanedTransactionCommand()
	require.Equal(t, "half", string(check.Message.Body))
	require.NoError(t, other.Commit(check.TransactionId))
	require.Equal(t, "half", string(other.Receive(1, nil)[0].Body))
}

// A balancer may bring a client's heartbeats here after its stream has moved.
func TestGRPCProducerWithoutAStreamUsesUpNoCheck(t *testing.T) {
	b := StartGRPC(t, "transactionTimeOut=1\ntransactionCheckInterval=10\ntransactionCheckMax=1\n")
	c := b.SDK(grpcclient.Options{})
	stream := c.Announce()
	require.NoError(t, stream.CloseSend())
	require.ErrorIs(t, ErrorOf(stream.Recv()), io.EOF)
	_ = c.Heartbeat(c.Ctx) // refused if the client has expired meanwhile
	c.Send("half", asHalf)
	stats := b.Delivery.Engines().Transactions.Stats
	b.Eventually(func() bool { return stats().NoProducer > 0 || stats().GivenUp > 0 })
	require.Zero(t, stats().GivenUp)
	cmd, err := c.Announce().Recv()
	require.NoError(t, err)
	require.Equal(t, "half", string(cmd.GetRecoverOrphanedTransactionCommand().GetMessage().GetBody()))
}

func TestGRPCConsumerGoesOnWithoutASlave(t *testing.T) {
	b := StartGRPC(t, "")
	c := b.SDK(InGroupG)
	b.CreateGroup("G", nil)
	b.Commit("G", "T", 0, 0)
	c.Send("fails", nil)
	handle := c.Receive(1, nil)[0].SystemProperties.GetReceiptHandle()
	b.Stop()

	b = Start(t, WithGRPC(t, Setup{Dir: b.Setup.Dir, Conf: "brokerRole=SYNC_MASTER\n",
		Prepare: func(b *Broker) { b.Options.ListenHA = "127.0.0.1:0" }}))
	c = b.SDK(InGroupG)
	require.NoError(t, c.GiveUp(handle))
	require.EqualValues(t, 1, b.Store().NextOffset(codec.DLQTopic("G"), 0))
	b.MustSend("T", 0, "WAIT\x01false", "next")
	require.Equal(t, "next", string(c.Receive(1, nil)[0].Body))
}

// The SDKs name the message that they give up by the id under which they have received it.
func TestGRPCGivesUpAMessageByItsID(t *testing.T) {
	b := StartGRPC(t, "")
	b.CreateBatchTopic("B", 1)
	b.CreateGroup("G", nil)
	b.Commit("G", "B", 0, 0)
	two := append(BatchEntry(t, "own id", "UNIQ_KEY\x01own"), BatchEntry(t, "no id", "")...)
	Permitted(t, b.Do(BatchRequest("B", "UNIQ_KEY\x01U", two)))
	Permitted(t, b.Do(BatchRequest("B", "", two)))
	b.WaitQueue("B", 0, 4)
	c := b.SDK(grpcclient.Options{Topic: "B", Group: "G"})
	for _, m := range c.Receive(4, nil) {
		require.NoError(t, grpcclient.Check(c.API.ForwardMessageToDeadLetterQueue(c.Ctx,
			&v2.ForwardMessageToDeadLetterQueueRequest{Topic: c.Topic, Group: c.Group, MessageId: m.SystemProperties.MessageId,
				ReceiptHandle: m.SystemProperties.GetReceiptHandle()})))
	}
	b.RequireQueue(codec.DLQTopic("G"), 0, "own id", "no id", "own id", "no id")
}

func TestGRPCConsumerGoesOnWithAFullDisk(t *testing.T) {
	fs := &fillingFS{FS: vfs.NewMem()}
	b := Start(t, WithGRPC(t, Setup{FS: fs, Conf: "cleanFileForciblyEnable=false\ncleanResourceInterval=10\n"}))
	b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	b.CreateGroup("G", nil)
	b.Commit("G", "T", 0, 0)
	c := b.SDK(InGroupG)
	c.Send("fails", nil)
	fs.full.Store(true)
	b.Eventually(func() bool { return !b.Store().CanLead() })

	_, err := c.TrySend("refused", nil)
	require.ErrorContains(t, err, "disk is full")
	c.Hide(c.Receive(1, nil)[0], time.Second)
	again := c.Receive(1, nil)[0]
	require.Equal(t, "fails", string(again.Body))
	require.NoError(t, c.GiveUp(again.SystemProperties.GetReceiptHandle()))
	require.EqualValues(t, 1, b.Store().NextOffset(codec.DLQTopic("G"), 0))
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
	b := StartGRPC(t, "")
	c := b.SDK(InGroupG)
	stream := c.Announce()
	require.NoError(t, c.Heartbeat(c.Ctx))
	var online body.ConsumerConnection
	b.MustCall(codec.ReqGetConsumerConnectionList, &codec.ConsumerGroupRequestHeader{ConsumerGroup: "G"}, &online)
	require.Equal(t, c.ID, online.ConnectionSet[0].ClientID)

	pending := b.Begin(Request(codec.ReqGetConsumerRunningInfo,
		&codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: "G", ClientID: c.ID, JstackEnable: true}, nil))
	cmd, err := stream.Recv()
	require.NoError(t, err)
	require.NoError(t, stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_ThreadStackTrace{
		ThreadStackTrace: &v2.ThreadStackTrace{Nonce: cmd.GetPrintThreadStackTraceCommand().Nonce,
			ThreadStackTrace: new("main()")}}}))
	require.Contains(t, string(Await(t, pending).Body), "main()")

	pending = b.Begin(Request(codec.ReqConsumeMessageDirectly, &codec.ConsumeMessageDirectlyRequestHeader{ConsumerGroup: "G",
		ClientID: c.ID, MsgID: b.MustSend("T", 0, "", "probe").Get("msgId")}, nil))
	cmd, err = stream.Recv()
	require.NoError(t, err)
	verify := cmd.GetVerifyMessageCommand()
	require.Equal(t, "probe", string(verify.Message.Body))
	require.NoError(t, stream.Send(&v2.TelemetryCommand{Status: &v2.Status{Code: v2.Code_OK},
		Command: &v2.TelemetryCommand_VerifyMessageResult{VerifyMessageResult: &v2.VerifyMessageResult{Nonce: verify.Nonce}}}))
	require.Contains(t, string(Await(t, pending).Body), body.ResultSuccess)

	require.NoError(t, grpcclient.Check(c.API.NotifyClientTermination(c.Ctx, &v2.NotifyClientTerminationRequest{})))
	require.Error(t, ErrorOf(b.Clients.ConsumerIDs("G")))
}

func TestGRPCEndOfATransactionThatIsNotOpenNamesTheCause(t *testing.T) {
	c := StartGRPC(t, "").SDK(InGroupG)
	id := c.Send("half", asHalf).TransactionId
	require.NoError(t, grpcclient.Check(c.API.EndTransaction(c.Ctx, &v2.EndTransactionRequest{Topic: c.Topic,
		TransactionId: id, Resolution: v2.TransactionResolution_ROLLBACK})))
	RequireStatus(t, c.Commit(id), v2.Code_INVALID_TRANSACTION_ID, "not open")

	parts := strings.SplitN(c.Send("another", asHalf).TransactionId, "-", 3) // queue offset, log offset, broker
	RequireStatus(t, c.Commit("7-"+parts[1]+"-"+parts[2]), v2.Code_INVALID_TRANSACTION_ID, "offset wrong")
	RequireStatus(t, c.Commit(parts[0]+"-1-"+parts[2]), v2.Code_INVALID_TRANSACTION_ID, "Find prepared")
	RequireStatus(t, grpcclient.Check(c.API.EndTransaction(c.Ctx, &v2.EndTransactionRequest{Topic: &v2.Resource{Name: "U"},
		TransactionId: strings.Join(parts, "-"), Resolution: v2.TransactionResolution_COMMIT})),
		v2.Code_INVALID_TRANSACTION_ID, "group wrong")
}
