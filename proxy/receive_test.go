package proxy_test

import (
	"testing"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/grpcclient"
)

// requireFromB makes one receive at the broker a, which must return a message of b. It acknowledges that.
func (s *system) requireFromB(c *grpcclient.Client, offset int) {
	s.Helper()
	got, err := c.Receive(s.Context(), "a", 1, time.Hour)
	require.NoError(s, err)
	require.Len(s, got, 1)
	p := got[0].SystemProperties
	require.Equal(s, s.addr("b"), p.StoreHost)
	require.EqualValues(s, offset, p.GetQueueOffset())
	require.NoError(s, c.Ack(s.Context(), got[0]))
}

func TestSimpleConsumerGetsTheBacklogOfAnotherBroker(t *testing.T) {
	t.Parallel()
	for name, fill := range map[string]func(*system, string){"plain": (*system).sendTwo, "ordered": (*system).orderGroupAt} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSystem(t, "")
			s.addBroker("b", "")
			fill(s, "b")
			c := s.grpcClient(s.addProxy(""), grpcclient.Options{Topic: "T", Group: "G"})
			s.requireFromB(c, 0)
			s.requireFromB(c, 1)
		})
	}
}

// The SDKs' lite simple consumers only ever ask the first broker.
func TestLiteSimpleConsumerGetsTheMessagesOfAnotherBroker(t *testing.T) {
	t.Parallel()
	const lite = "enableLmq=true enableMultiDispatch=true"
	s := newSystem(t, lite)
	s.addBroker("b", lite)
	for name := range s.brokers {
		s.addTopic(name, "P", "LITE")
		g := body.NewSubscriptionGroupConfig("L")
		g.Attributes = map[string]string{"+lite.bind.topic": "P"}
		require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr(name), g))
	}
	c := s.grpcClient(s.addProxy(""), grpcclient.Options{Topic: "P", Group: "L"})
	require.NoError(t, grpcclient.Check(c.API.SyncLiteSubscription(c.Context(t.Context()), &pb.SyncLiteSubscriptionRequest{
		Action: pb.LiteSubscriptionAction_COMPLETE_ADD, Topic: &pb.Resource{Name: "P"}, Group: &pb.Resource{Name: "L"},
		LiteTopicSet: []string{"x"}})))
	for offset := range 2 {
		_, err := s.direct("b").send("b", "P", codec.PropLiteTopic+"\x01x\x02")
		require.NoError(t, err)
		s.requireFromB(c, offset)
	}
}

func TestAnotherBrokerChecksTheConsumersOwnRights(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	s.addBroker("b", enforcing)
	s.sendTwo("b")
	p := s.addProxy(enforcing + " grpcClientConsumerMaxLongPollingTimeoutMillis=100")
	got, err := s.grpcClient(p, grpcclient.Options{Topic: "T", Group: "G", Credentials: alice}).Receive(t.Context(), "a", 1,
		time.Hour)
	require.NoError(t, err)
	require.Empty(t, got, "b does not know the user")
	s.requireFromB(s.grpcClient(p, grpcclient.Options{Topic: "T", Group: "G", Credentials: root}), 0)
}
