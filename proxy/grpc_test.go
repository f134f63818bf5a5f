package proxy_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/backend"
	"skylark/internal/testkit/grpcclient"
	"skylark/proxy"
)

func (s *system) receiveOne(c *grpcclient.Client) *pb.Message {
	for deadline := time.Now().Add(waitLimit); ; {
		got, err := c.Receive(s.Context(), "a", 1, time.Hour)
		require.NoError(s, err)
		if len(got) > 0 {
			return got[0]
		}
		require.Less(s, time.Now(), deadline)
	}
}

func TestAckThroughAnotherProxy(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	one, two := s.addProxy(""), s.addProxy("")
	ordered := body.NewSubscriptionGroupConfig("G")
	ordered.ConsumeMessageOrderly = true // the second message comes only after the ack of the first
	require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr("a"), ordered))
	producer := s.grpcClient(two, grpcclient.Options{Topic: "T"})
	consumer := s.grpcClient(one, grpcclient.Options{Topic: "T", Group: "G"})
	_, err := consumer.Announce(t.Context())
	require.NoError(t, err)
	s.eventually(func() bool { return consumer.Heartbeat(t.Context()) == nil && s.direct("a").members() == consumer.ID })
	for _, text := range []string{"first", "second"} {
		_, err = producer.Send(t.Context(), producer.NewMessage([]byte(text)))
		require.NoError(t, err)
		m := s.receiveOne(consumer)
		require.Equal(t, text, string(m.Body))
		require.NoError(t, s.grpcClient(two, grpcclient.Options{Topic: "T", Group: "G"}).Ack(t.Context(), m))
		m.SystemProperties.ReceiptHandle = new(strings.Replace(m.SystemProperties.GetReceiptHandle(), " a ", " z ", 1))
		require.ErrorContains(t, consumer.Ack(t.Context(), m), "INVALID_RECEIPT_HANDLE")
	}
	require.NoError(t, grpcclient.Check(consumer.API.NotifyClientTermination(consumer.Context(t.Context()),
		&pb.NotifyClientTerminationRequest{Group: &pb.Resource{Name: "G"}})))
	s.eventually(func() bool { return s.direct("a").members() == "" })
}

// A slave that has lost its disk makes the group up, with default settings.
func TestGroupOfASlaveServesOnlyWithoutAMaster(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	require.NoError(t, s.brokers["a"].Close(t.Context()))
	slave, p := s.startBroker("a", "brokerId=1 brokerRole=SLAVE"), s.addProxy("")
	isOrdered := func(name string) bool {
		g, err := p.Cluster().Group(t.Context(), name)
		require.NoError(t, err)
		return g.ConsumeMessageOrderly
	}
	addMaster := func(name, group string) {
		s.addBroker(name, "")
		ordered := body.NewSubscriptionGroupConfig(group)
		ordered.ConsumeMessageOrderly = true
		require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr(name), ordered))
		_, err := p.Cluster().Addr(t.Context(), "unknown") // has the proxy list the brokers again
		require.ErrorContains(t, err, "know no broker")
	}
	s.eventually(func() bool { addr, _ := p.Cluster().Addr(t.Context(), "a"); return addr == slave.AdvertisedAddr() })
	_, err := p.Cluster().Group(t.Context(), "Early")
	require.ErrorContains(t, err, "this slave has not copied")
	require.NoError(t, s.admin.CreateGroup(t.Context(), slave.AdvertisedAddr(), body.NewSubscriptionGroupConfig("Early")))
	require.False(t, isOrdered("Early"), "consumers can start without a master")

	addMaster("b", "Elsewhere")
	assert.True(t, isOrdered("Elsewhere"), "another broker name has a master")
	require.NoError(t, slave.Close(t.Context()))
	addMaster("a", "Early")
	assert.True(t, isOrdered("Early"), "the master is back")
}

// orderGroupAt makes G ordered at one broker, and gives it two messages there.
func (s *system) orderGroupAt(broker string) {
	g := body.NewSubscriptionGroupConfig("G")
	g.ConsumeMessageOrderly = true
	require.NoError(s, s.admin.CreateGroup(s.Context(), s.addr(broker), g))
	s.sendTwo(broker)
}

func (s *system) sendTwo(broker string) {
	for range 2 {
		_, err := s.direct(broker).send(broker, "T", "")
		require.NoError(s, err)
	}
	s.awaitStored(broker, 2)
}

// requireOrderAt fails if a second consumer of G gets a message while the first has one.
func (s *system) requireOrderAt(p *proxy.Proxy, broker string) {
	s.Helper()
	s.eventually(func() bool {
		names, _ := p.Cluster().BrokersOf(s.Context(), "T")
		return slices.Contains(names, broker)
	})
	for _, want := range []int{1, 0} {
		popped, err := s.grpcClient(p, grpcclient.Options{Topic: "T", Group: "G"}).Receive(s.Context(), broker, 1, time.Hour)
		require.NoError(s, err)
		require.Equal(s, want, len(popped))
	}
}

// The broker 0 sorts before a.
func TestDefaultGroupOfAnotherBrokerEndsNoOrder(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*system) (popped string){
		"new and empty":    func(s *system) string { s.startBroker("0", ""); return "a" },
		"creates no group": func(s *system) string { s.startBroker("0", "autoCreateSubscriptionGroup=false"); return "a" },
		"hangs":            func(s *system) string { s.addHungBroker("0"); return "a" },
		"has the topic": func(s *system) string {
			require.NoError(s, s.admin.CommitOffset(s.Context(), s.addr("a"), "G", "T", 0, 2)) // or a would serve the receive
			s.addBroker("0", "")
			s.sendTwo("0")
			return "0"
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSystem(t, "")
			s.orderGroupAt("a")
			popped, p := prepare(s), s.addProxy("")
			s.eventually(func() bool { return p.Cluster().Brokers() == 2 })
			s.requireOrderAt(p, popped)
			g, err := p.Cluster().Group(t.Context(), "G")
			require.NoError(t, err)
			require.True(t, g.ConsumeMessageOrderly, "settings and assignments follow this")
		})
	}
}

func TestDefaultGroupOfAnotherBrokerHidesNoSettings(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "enableLmq=true enableMultiDispatch=true")
	s.startBroker("0", "")
	p := s.addProxy("")
	s.eventually(func() bool { return p.Cluster().Brokers() == 2 })
	for name, change := range map[string]func(*body.SubscriptionGroupConfig){
		"Limit":  func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 2 },
		"Policy": func(g *body.SubscriptionGroupConfig) { g.GroupRetryPolicy.Type = body.RetryExponential },
		"Lite":   func(g *body.SubscriptionGroupConfig) { g.Attributes = map[string]string{"+lite.bind.topic": "P"} },
	} {
		g := body.NewSubscriptionGroupConfig(name)
		change(g)
		require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr("a"), g))
		want, err := s.admin.GroupConfig(t.Context(), s.addr("a"), name)
		require.NoError(t, err)
		got, err := p.Cluster().Group(t.Context(), name)
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}
}

func TestPopKeepsTheOrderOfItsOwnBroker(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]string{"found late": "", "of another cluster": "brokerClusterName=Other"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSystem(t, "")
			p := s.addProxy("")
			_, err := p.Cluster().Group(t.Context(), "G")
			require.NoError(t, err)
			s.addBroker("b", settings)
			s.orderGroupAt("b")
			s.requireOrderAt(p, "b")
		})
	}
}

func TestRefusedGroupLookupInAnotherClusterIsCached(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	var lookups atomic.Int32
	s.addMasterOf("Other", "b", func(_ *client.Conn, req *codec.Command) *codec.Command {
		resp := codec.NewResponse(req, codec.RespNoPermission, "only for administrators")
		if req.Code != codec.ReqGetSubscriptionGroupConfig {
			return resp
		}
		if name := req.Get("group"); lookups.Add(1) == 2 && name == "Ordered" {
			g := body.NewSubscriptionGroupConfig(name)
			g.ConsumeMessageOrderly, resp.Code = true, codec.RespSuccess
			resp.Body, _ = body.Encode(g)
		}
		return resp
	})
	isOrdered := func(settings string) func(string) bool {
		c := s.addProxy(settings).Cluster()
		return func(name string) bool {
			ordered, err := c.OrderedAt(t.Context(), "b", name)
			require.NoError(t, err)
			return ordered
		}
	}
	ask := isOrdered("")
	for range 3 {
		require.False(t, ask("G"))
	}
	require.EqualValues(t, 1, lookups.Load())

	ask = isOrdered("subscriptionGroupConfigCacheRefreshSeconds=1")
	always := true
	s.eventually(func() bool { always = ask("Ordered") && always; return lookups.Load() >= 4 })
	require.True(t, always, "a refusal ends no order")
}

func TestCheckBackThroughAnotherProxy(t *testing.T) {
	t.Parallel()
	s := newSystem(t, quickChecks)
	one, two := s.addProxy(""), s.addProxy("")
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	checker, sender := s.grpcClient(one, grpcclient.Options{Topic: "T"}), s.grpcClient(two, grpcclient.Options{Topic: "T"})
	stream, err := checker.Announce(ctx)
	require.NoError(t, err)
	m := sender.NewMessage([]byte("half"))
	m.SystemProperties.MessageType = pb.MessageType_TRANSACTION
	_, err = sender.Send(ctx, m)
	require.NoError(t, err)
	require.NoError(t, checker.Heartbeat(ctx))
	command, err := stream.Recv()
	require.NoError(t, err)
	check := command.GetRecoverOrphanedTransactionCommand()
	require.Equal(t, "half", string(check.GetMessage().GetBody()))
	require.NoError(t, grpcclient.Check(sender.API.EndTransaction(sender.Context(ctx), &pb.EndTransactionRequest{Topic: m.Topic,
		MessageId: m.SystemProperties.MessageId, TransactionId: check.TransactionId, Resolution: pb.TransactionResolution_COMMIT,
		Source: pb.TransactionSource_SOURCE_SERVER_CHECK})))
	s.awaitStored("a", 1)
}

func TestAbandonedPollIsWithdrawn(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	ctx, cancel := context.WithCancel(t.Context())
	go s.addProxy("").Backend().Pop(ctx, &backend.Call{}, "a", &codec.PopMessageRequestHeader{ConsumerGroup: "G", Topic: "T",
		QueueID: -1, MaxMsgNums: 1, InvisibleTime: 60000, PollTime: 2 * waitLimit.Milliseconds(),
		BornTime: time.Now().UnixMilli()}, nil)
	s.awaitPolls("1")
	cancel()
	s.awaitPolls("0")
}

func TestNewTopicIsUsableAtOnce(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	c := s.grpcClient(s.addProxy(""), grpcclient.Options{Topic: "New"})
	_, err := c.Route(t.Context())
	require.ErrorContains(t, err, "TOPIC_NOT_FOUND")
	s.addBroker("b", "")
	s.addTopic("b", "New", "NORMAL")
	_, err = c.Send(t.Context(), c.NewMessage([]byte("x")))
	require.NoError(t, err)
}

// A connection's polls share a link, so the broker does not learn that one of them was canceled.
func TestCanceledReceiveCountsNoAttempt(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "timerPrecisionMs=100 reviveInterval=100")
	s.addTopic("a", "Quiet", "MIXED")
	c := s.grpcClient(s.addProxy("invisibleTimeMillisWhenClear=0"), grpcclient.Options{Topic: "T", Group: "G"})
	poll := func(ctx context.Context, topic string) {
		_, err := c.API.ReceiveMessage(c.Context(ctx), &pb.ReceiveMessageRequest{Group: &pb.Resource{Name: "G"}, BatchSize: 1,
			MessageQueue: &pb.MessageQueue{Topic: &pb.Resource{Name: topic}}, InvisibleDuration: durationpb.New(time.Hour)})
		require.NoError(t, err)
		s.eventually(func() bool {
			resp, err := s.direct("a").ask(codec.ReqPollingInfo,
				&codec.PollingInfoRequestHeader{ConsumerGroup: "G", Topic: topic, QueueID: -1}, nil)
			return err == nil && resp.Get("pollingNum") == "1"
		})
	}
	poll(s.Context(), "Quiet")
	ctx, cancel := context.WithCancel(s.Context())
	poll(ctx, "T")
	cancel()
	_, err := c.Route(s.Context()) // the reset of the stream has arrived before this
	require.NoError(t, err)
	_, err = s.direct("a").send("a", "T", "")
	require.NoError(t, err)
	require.EqualValues(t, 1, s.receiveOne(c).SystemProperties.GetDeliveryAttempt())
}
