//go:build interop

package interop

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	remoting "skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/rate"
)

// A client needs ten seconds for its 50 sends, and ten to receive them with the backlog.
const sendLimit, receiveLimit, limitedBacklog, limitedQueues = 5, 50, 450, 4

// TestRateLimits has each client send faster than its topic allows, and read it in a limited group. The clients check that
// errors contain REFUSAL, and that they get exactly the BACKLOG and what was acknowledged. They report times in ns.
func TestRateLimits(t *testing.T) {
	g := startGRPC(t, nil, nil, remoting.Options{})
	goSDK, javaSDK := []string{g.buildGoSDK(t), "-test.run=TestLimited$", "-test.timeout=5m"}, g.build(t, grpcClient)
	var running sync.WaitGroup
	lanes := make(chan struct{}, 4)
	for _, c := range []struct {
		name, scenario, mode, refusal string
		program                       []string
	}{
		{"java-5.5", "limited", "", "CODE: 2 ", g.named(t, "java-5.5")},
		{"go-remoting", "limited", "", "CODE: 14,", g.named(t, "go-remoting")},
		{"go-grpc-local", "limited", "local", "TOO_MANY_REQUESTS", goSDK},
		{"java-grpc-cluster", "limited", "cluster", "TooManyRequestsException", javaSDK},
		{"java-5.5-pop", "limited-pop", "", "CODE: 2 ", g.named(t, "java-5.5")},
		{"java-4.9", "limited", "", "CODE: 14 ", g.named(t, "java-4.9")},
		{"go-grpc-cluster", "limited", "cluster", "TOO_MANY_REQUESTS", goSDK},
		{"java-grpc-local", "limited", "local", "TooManyRequestsException", javaSDK},
	} {
		lanes <- struct{}{}
		running.Go(func() {
			defer func() { <-lanes }()
			t.Run(c.name, func(t *testing.T) {
				prefix := strings.ReplaceAll(c.name, ".", "")
				prepareLimits(t, g.sys, prefix+"_limited", prefix+"_g_limited", c.scenario == "limited-pop")
				r := runClient(t, g.work, g.sys, client{name: c.name}, c.program, c.scenario,
					g.env(c.mode, "PREFIX="+prefix, "REFUSAL="+c.refusal, fmt.Sprint("BACKLOG=", limitedBacklog))...)
				r.report(t, c.name, tally{})
				requireRates(t, g.sys, prefix+"_limited", r.detail[c.scenario])
			})
		})
	}
	running.Wait()
}

func (w *work) named(t *testing.T, name string) []string {
	return w.build(t, clients[slices.IndexFunc(clients, func(c client) bool { return c.name == name })])
}

func prepareLimits(t *testing.T, sys *system, topicName, groupName string, pop bool) {
	topic := &body.TopicConfig{}
	topic.SetDefaults()
	topic.TopicName, topic.ReadQueueNums, topic.WriteQueueNums = topicName, limitedQueues, limitedQueues
	require.NoError(t, sys.Client.CreateTopic(t.Context(), sys.broker, topic))
	group := body.NewSubscriptionGroupConfig(groupName)
	group.Attributes = map[string]string{"+" + rate.ReceiveRate: fmt.Sprint(receiveLimit)}
	require.NoError(t, sys.Client.CreateGroup(t.Context(), sys.broker, group))
	for queue := range int32(limitedQueues) {
		require.NoError(t, sys.Client.CommitOffset(t.Context(), sys.broker, groupName, topicName, queue, 0))
	}
	for i := range int32(limitedBacklog) {
		id := codec.AppendProperty(nil, codec.PropUniqKey, fmt.Sprintf("%032X", i))
		_, err := sys.Client.Send(t.Context(), sys.broker, &codec.SendMessageHeader{ProducerGroup: []byte("p"),
			Topic: []byte(topicName), QueueID: i % limitedQueues, Properties: codec.Field{Value: id}}, fmt.Append(nil, "b", i+1))
		require.NoError(t, err)
	}
	topic.Attributes = map[string]string{rate.SendRate: fmt.Sprint(sendLimit)}
	require.NoError(t, sys.Client.CreateTopic(t.Context(), sys.broker, topic))
	if pop {
		req := codec.NewRequest(codec.ReqSetMessageRequestMode)
		req.Body, _ = json.Marshal(map[string]string{"topic": topicName, "consumerGroup": groupName, "mode": "POP"})
		_, err := sys.Client.Do(t.Context(), sys.broker, req)
		require.NoError(t, err)
	}
}

// requireRates checks a client's report. Only receiving includes the consumer's start, so no delay can shorten it.
func requireRates(t *testing.T, sys *system, topic, report string) {
	var acked, stored float64
	var sending, receiving, flowing time.Duration
	_, err := fmt.Sscanf(report, "acked=%f sending=%d receiving=%d flowing=%d", &acked, &sending, &receiving, &flowing)
	require.NoError(t, err, report)
	for queue := range int32(limitedQueues) {
		end, err := sys.Client.MaxOffset(t.Context(), sys.broker, topic, queue)
		require.NoError(t, err)
		stored += float64(end)
	}
	t.Logf("sent %.2f/s with a limit of %d, received %.1f/s with %d", acked/sending.Seconds(), sendLimit,
		stored/flowing.Seconds(), receiveLimit)
	require.Equal(t, limitedBacklog+acked, stored)
	require.LessOrEqual(t, acked, sendLimit*(sending.Seconds()+1))
	require.LessOrEqual(t, stored, receiveLimit*(receiving.Seconds()+1))
}
