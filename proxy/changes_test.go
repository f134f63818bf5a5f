package proxy_test

import (
	"testing"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/grpcclient"
)

// setQueues creates or changes the FIFO topic F at the broker a.
func (s *system) setQueues(n int32, want string) {
	var t body.TopicConfig
	t.SetDefaults()
	t.TopicName, t.ReadQueueNums, t.WriteQueueNums, t.Attributes = "F", n, n, map[string]string{"message.type": "FIFO"}
	require.NoError(s, s.admin.CreateTopic(s.Context(), s.addr("a"), &t))
	s.eventually(func() bool { return s.admin.writeQueues("F") == want })
}

// startProducerOfF returns a producer whose proxy has cached F with two queues.
func startProducerOfF(t *testing.T) (*system, *grpcclient.Client) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.setQueues(2, "a a")
	c := s.grpcClient(s.addProxy(enforcing), grpcclient.Options{Topic: "F", Credentials: root})
	require.NoError(t, s.sendInGroup(c, groupOnB))
	return s, c
}

func (s *system) deleteTopic(name string) {
	require.NoError(s, s.admin.DeleteTopic(s.Context(), s.addr("a"), name))
	_, err := s.admin.ask(codec.ReqDeleteTopicInNamesrv, &codec.TopicRequestHeader{Topic: name}, nil)
	require.NoError(s, err)
}

func TestSendWithAnOldRouteBringsNoDeletedTopicBack(t *testing.T) {
	s, c := startProducerOfF(t)
	s.deleteTopic("F")
	require.ErrorContains(t, s.sendInGroup(c, groupOnB), "TOPIC_NOT_FOUND")
	_, err := s.admin.TopicConfig(t.Context(), s.addr("a"), "F")
	require.True(t, client.IsResponse(err, codec.RespTopicNotExist), err)
}

// The SDKs repeat a send at once, and only twice.
func TestRepeatedSendAvoidsARemovedQueue(t *testing.T) {
	s, c := startProducerOfF(t)
	s.setQueues(1, "a")
	if err := s.sendInGroup(c, groupOnB); err != nil {
		require.NoError(t, s.sendInGroup(c, groupOnB))
	}
}

// The SDKs keep a route for 30 s, and check their messages against its type.
func TestTopicThatIsMadeAgainHasItsNewType(t *testing.T) {
	s, c := startProducerOfF(t)
	s.deleteTopic("F")
	require.Error(t, s.sendInGroup(c, groupOnB))
	s.addTopic("a", "F", "DELAY")
	route, err := c.Route(t.Context())
	require.NoError(t, err)
	require.Equal(t, []pb.MessageType{pb.MessageType_DELAY}, route[0].AcceptMessageTypes)
}

// A push consumer decides at its start whether it keeps the order.
func TestConsumerThatStartsGetsTheCurrentSettingsOfItsGroup(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	p := s.addProxy(enforcing)
	start := func() *pb.Settings {
		c := s.grpcClient(p, grpcclient.Options{Topic: "T", Group: "G", Credentials: root})
		stream, err := c.API.Telemetry(c.Context(t.Context()))
		require.NoError(t, err)
		require.NoError(t, stream.Send(&pb.TelemetryCommand{Command: &pb.TelemetryCommand_Settings{Settings: &pb.Settings{
			ClientType: pb.ClientType_PUSH_CONSUMER.Enum(),
			PubSub:     &pb.Settings_Subscription{Subscription: &pb.Subscription{Group: &pb.Resource{Name: "G"}}}}}}))
		answer, err := stream.Recv()
		require.NoError(t, err)
		return answer.GetSettings()
	}
	require.False(t, start().GetSubscription().GetFifo())
	g := body.NewSubscriptionGroupConfig("G")
	g.ConsumeMessageOrderly, g.RetryMaxTimes = true, 99
	require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr("a"), g))
	settings := start()
	require.True(t, settings.GetSubscription().GetFifo())
	require.EqualValues(t, 100, settings.BackoffPolicy.MaxAttempts)
}
