package proxy_test

import (
	"context"
	"testing"
	"time"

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

// startPushConsumerOfG returns a function that awaits the next settings that the proxy sends to c.
func (s *system) startPushConsumerOfG(c *grpcclient.Client) (next func() *pb.Settings) {
	ctx, cancel := context.WithTimeout(s.Context(), 30*time.Second)
	s.Cleanup(cancel)
	stream, err := c.API.Telemetry(c.Context(ctx))
	require.NoError(s, err)
	require.NoError(s, stream.Send(&pb.TelemetryCommand{Command: &pb.TelemetryCommand_Settings{Settings: &pb.Settings{
		ClientType: pb.ClientType_PUSH_CONSUMER.Enum(),
		PubSub:     &pb.Settings_Subscription{Subscription: &pb.Subscription{Group: &pb.Resource{Name: "G"}}}}}}))
	return func() *pb.Settings {
		answer, err := stream.Recv()
		require.NoError(s, err)
		return answer.GetSettings()
	}
}

// A push consumer decides at its start whether it keeps the order. It counts the attempts of an ordered message itself, and
// asks for its settings only every 5 minutes.
func TestPushConsumersGetTheCurrentSettingsOfTheirGroup(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	p := s.addProxy(enforcing)
	options := grpcclient.Options{Topic: "T", Group: "G", Credentials: root}
	running := s.grpcClient(p, options)
	next := s.startPushConsumerOfG(running)
	require.False(t, next().GetSubscription().GetFifo())
	for _, retries := range []int32{99, 2} {
		require.NoError(t, running.Heartbeat(t.Context()), "it sends nothing while the group is unchanged")
		g := body.NewSubscriptionGroupConfig("G")
		g.ConsumeMessageOrderly, g.RetryMaxTimes = true, retries
		require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr("a"), g))
		settings := s.startPushConsumerOfG(s.grpcClient(p, options))()
		require.True(t, settings.GetSubscription().GetFifo())
		require.Equal(t, retries+1, settings.BackoffPolicy.MaxAttempts)

		require.NoError(t, running.Heartbeat(t.Context()))
		settings = next()
		require.False(t, settings.GetSubscription().GetFifo())
		require.Equal(t, retries+1, settings.BackoffPolicy.MaxAttempts)
	}
}
