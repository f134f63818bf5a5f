package brokertest

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"skylark/broker"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/testkit/grpcclient"
	"skylark/internal/testkit/testconf"
)

// WithGRPC adds a gRPC port with the given proxy settings.
func WithGRPC(t *testing.T, s Setup, settings ...string) Setup {
	s.Proxy = &broker.ProxyOptions{Config: config.NewProxySet(), Listen: "127.0.0.1:0", CreateTopics: true}
	testconf.Load(t, s.Proxy.Config, strings.Join(settings, "\n")+"\ngrpcClientConsumerMinLongPollingTimeoutMillis=0\n"+
		"grpcClientConsumerMaxLongPollingTimeoutMillis=60000\ngrpcProxyRelayRequestTimeoutInSeconds=60")
	return s
}

func StartGRPC(t *testing.T, conf string, settings ...string) *Instance {
	b := Start(t, WithGRPC(t, Setup{Conf: conf}, settings...))
	b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	return b
}

// SDK is a gRPC client, by default a producer of topic T.
type SDK struct {
	*grpcclient.Client
	t            testing.TB
	Ctx          context.Context
	Topic, Group *v2.Resource
}

func (b *Instance) SDK(o grpcclient.Options) *SDK {
	o.Addr, o.Topic, o.Timeout = b.GRPCAddr().String(), cmp.Or(o.Topic, "T"), time.Minute
	c, err := grpcclient.New(o)
	require.NoError(b.T, err)
	ctx, cancel := context.WithTimeout(b.T.Context(), 2*time.Minute)
	b.T.Cleanup(func() { cancel(); c.Close() })
	return &SDK{c, b.T, c.Context(ctx), &v2.Resource{Name: o.Topic}, &v2.Resource{Name: o.Group}}
}

var InGroupG = grpcclient.Options{Group: "G"}

func (c *SDK) TrySend(text string, alter func(*v2.Message)) (*v2.SendResultEntry, error) {
	m := c.NewMessage([]byte(text))
	if alter != nil {
		alter(m)
	}
	return c.Client.Send(c.Ctx, m)
}

func (c *SDK) Send(text string, alter func(*v2.Message)) *v2.SendResultEntry {
	c.t.Helper()
	e, err := c.TrySend(text, alter)
	require.NoError(c.t, err)
	return e
}

func (c *SDK) TryReceive(alter func(*v2.ReceiveMessageRequest)) (got []*v2.Message, err error) {
	req := &v2.ReceiveMessageRequest{Group: c.Group, MessageQueue: &v2.MessageQueue{Topic: c.Topic}, BatchSize: 32,
		InvisibleDuration: durationpb.New(time.Hour), LongPollingTimeout: durationpb.New(time.Minute)}
	if alter != nil {
		alter(req)
	}
	stream, err := c.API.ReceiveMessage(c.Ctx, req)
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

func (c *SDK) Receive(n int, alter func(*v2.ReceiveMessageRequest)) (got []*v2.Message) {
	c.t.Helper()
	for len(got) < n {
		more, err := c.TryReceive(alter)
		require.NoError(c.t, err)
		got = append(got, more...)
	}
	require.Len(c.t, got, n)
	return got
}

func (c *SDK) Announce() v2.MessagingService_TelemetryClient {
	stream, err := c.Client.Announce(c.Ctx)
	require.NoError(c.t, err)
	return stream
}

func (c *SDK) Commit(id string) error {
	return grpcclient.Check(c.API.EndTransaction(c.Ctx, &v2.EndTransactionRequest{Topic: c.Topic, TransactionId: id,
		Resolution: v2.TransactionResolution_COMMIT}))
}

func (c *SDK) GiveUp(handle string) error {
	return grpcclient.Check(c.API.ForwardMessageToDeadLetterQueue(c.Ctx,
		&v2.ForwardMessageToDeadLetterQueueRequest{Topic: c.Topic, Group: c.Group, ReceiptHandle: handle}))
}

func (c *SDK) Hide(m *v2.Message, d time.Duration) {
	resp, err := c.API.ChangeInvisibleDuration(c.Ctx, &v2.ChangeInvisibleDurationRequest{Topic: c.Topic, Group: c.Group,
		ReceiptHandle: m.SystemProperties.GetReceiptHandle(), InvisibleDuration: durationpb.New(d)})
	require.NoError(c.t, grpcclient.Check(resp, err))
	m.SystemProperties.ReceiptHandle = &resp.ReceiptHandle
}

func ErrorOf[T any](_ T, err error) error { return err }

func RequireStatus(t testing.TB, err error, code v2.Code, names string) {
	t.Helper()
	require.ErrorContains(t, err, code.String()+": ")
	require.ErrorContains(t, err, names)
}
