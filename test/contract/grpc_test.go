package contract

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"skylark/internal/testkit/grpcclient"
)

// sdk is a gRPC producer and simple consumer. It leaves the dead letters to the server. In an ordered group, two of three
// receives are those of a push consumer, whose messages the proxy renews.
type sdk struct {
	*cell
	local   bool
	isGo    bool                          // or Java's SDK
	clients map[string]*grpcclient.Client // by broker
}

func newSDK(local bool) func(*cell) consumer {
	return func(c *cell) consumer { return &sdk{cell: c, local: local, clients: map[string]*grpcclient.Client{}} }
}

func (s *sdk) connect() {
	language := "JAVA"
	if s.isGo = s.rand.IntN(2) == 0; s.isGo {
		language = "GO"
	}
	for _, broker := range s.brokers() {
		addr := s.sys.proxy.GRPCAddr()
		if s.local {
			addr = s.sys.grpcAddr(broker)
		}
		c, err := grpcclient.New(grpcclient.Options{Addr: addr, Topic: s.topic, Group: s.group, Language: language,
			Timeout: waitLimit})
		require.NoError(s.t, err)
		s.sys.t.Cleanup(c.Close) // it outlives its proxy, which would otherwise release the messages
		if s.clients[broker] = c; s.kind.name == "lite" {
			require.NoError(s.t, grpcclient.Check(c.API.SyncLiteSubscription(c.Context(s.t.Context()),
				&v2.SyncLiteSubscriptionRequest{Action: v2.LiteSubscriptionAction_COMPLETE_ADD, Topic: &v2.Resource{Name: s.topic},
					Group: &v2.Resource{Name: s.group}, LiteTopicSet: liteTopics()})))
		}
	}
}

// awaitAllQueues waits until the proxy knows the added queues. That moves keys, whose new messages would overtake open ones.
func (s *sdk) awaitAllQueues() {
	await(s.t, "the name server has all queues", true, func() bool {
		return strings.Contains(s.route(), fmt.Sprint(`"writeQueueNums":`, queues))
	})
	await(s.t, "the number of queues at the proxy", queues, func() int {
		route, err := s.clients["a"].Route(s.t.Context())
		require.NoError(s.t, err)
		return len(route)
	})
}

func (s *sdk) send(list []*message) {
	if s.kind.name == "batch" { // gRPC has no inner batches
		s.sendRemoting(list)
		return
	}
	for _, m := range list {
		c := s.clients[s.placeOf(m.key).broker]
		out := c.NewMessage(m.body())
		p := out.SystemProperties
		switch p.Keys, p.Tag = []string{m.name()}, new(m.tag()); s.kind.name {
		case "fifo", "keyed":
			p.MessageGroup = new(keyName(m.key))
		case "lite":
			p.LiteTopic = new(keyName(m.key))
		case "priority":
			p.Priority = new(int32(m.priority()))
		}
		_, err := c.Send(s.t.Context(), out)
		require.NoError(s.t, err)
	}
}

func (s *sdk) receive(broker, attemptID string, most int) (got []delivery) {
	c, push, ofKey := s.clients[broker], s.kind.ordered && s.receives%3 != 0, map[int]int{}
	if !s.kind.ordered { // as the SDKs' simple consumers, which any broker may serve then
		attemptID = ""
	}
	stream, err := c.API.ReceiveMessage(c.Context(s.t.Context()), &v2.ReceiveMessageRequest{Group: &v2.Resource{Name: s.group},
		MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: s.topic}, Id: -1, Broker: &v2.Broker{Name: broker}},
		BatchSize:    int32(most), InvisibleDuration: durationpb.New(invisibleTime), LongPollingTimeout: durationpb.New(pollTime),
		AutoRenew: push, AttemptId: &attemptID,
		FilterExpression: &v2.FilterExpression{Type: v2.FilterType_TAG, Expression: s.filter}})
	require.NoError(s.t, err)
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			require.False(s.t, push && (s.byKey && len(ofKey) > 1 || s.isGo && len(ofKey) < len(got)),
				"the messages of each key in one response: %v", ofKey)
			return got
		}
		require.NoError(s.t, err)
		if m := resp.GetMessage(); m != nil {
			got = append(got, s.delivery(broker, m))
			ofKey[s.messageOf(m.Body).key]++
		} else if st := resp.GetStatus(); st != nil {
			require.Contains(s.t, []v2.Code{v2.Code_OK, v2.Code_MESSAGE_NOT_FOUND}, st.Code, st.Message)
		}
	}
}

func (s *sdk) delivery(broker string, m *v2.Message) delivery {
	require.Equal(s.t, s.topic, m.Topic.Name)
	p := m.SystemProperties
	release := func(after time.Duration) {
		c := s.clients[broker]
		s.sometimesAgain(func() error {
			return grpcclient.Check(c.API.ChangeInvisibleDuration(c.Context(s.t.Context()),
				&v2.ChangeInvisibleDurationRequest{Group: &v2.Resource{Name: s.group}, Topic: m.Topic,
					ReceiptHandle: p.GetReceiptHandle(), InvisibleDuration: durationpb.New(after)}))
		})
	}
	d := delivery{body: m.Body, queue: fmt.Sprint(p.QueueId), attempt: int(p.GetDeliveryAttempt()), skip: func() { release(0) },
		fail: func() bool { release(s.retryDelay()); return true },
		ack:  func() { s.sometimesAgain(func() error { return s.clients[broker].Ack(s.t.Context(), m) }) }}
	if p.LiteTopic != nil {
		d.queue = *p.LiteTopic
	}
	return d
}
