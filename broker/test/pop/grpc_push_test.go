package pop_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/grpcclient"
)

// startKeyed gives the ordered group G messages whose key is their first letter.
func startKeyed(t *testing.T, scope, messages string, settings ...string) *Instance {
	t.Parallel()
	b := StartGRPC(t, "", settings...)
	b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) {
		g.ConsumeMessageOrderly, g.Attributes = true, map[string]string{"+order.scope": scope}
	})
	b.Commit("G", "T", 0, 0)
	list := strings.Fields(messages)
	for _, text := range list {
		b.MustSend("T", 0, codec.PropShardingKey+"\x01"+text[:1], text)
	}
	b.WaitQueue("T", 0, len(list))
	return b
}

// FIFO push consumers work through a response in sequence, and retry a failed message themselves. Java's waits for that, and
// those of Go and C# do not.
func TestPushConsumersResponseKeepsItsKeysApartAndInOrder(t *testing.T) {
	f := func(language, scope string, alter func(*v2.ReceiveMessageRequest), want ...string) {
		t.Run(fmt.Sprint(language, "/", scope, "/push=", alter != nil), func(t *testing.T) {
			c := startKeyed(t, scope, "a1 b1 a2 c1 b2").SDK(grpcclient.Options{Group: "G", Language: language})
			for _, response := range want {
				got, err := c.TryReceive(alter)
				require.NoError(t, err)
				require.Equal(t, strings.Fields(response), attempts(got))
				for _, m := range got {
					require.NoError(t, c.Client.Ack(c.Ctx, m))
				}
			}
		})
	}
	push := func(r *v2.ReceiveMessageRequest) { r.AutoRenew, r.AttemptId = true, new(rand.Text()) }
	const all = "a1:1 b1:1 a2:1 c1:1 b2:1"
	f("JAVA", "key", push, "a1:1 a2:1", "b1:1 b2:1", "c1:1")
	f("JAVA", "queue", push, all)
	for _, language := range []string{"GO", "DOTNET"} {
		f(language, "key", push, strings.Fields(all)...)
		f(language, "queue", push, "a1:1 b1:1", "a2:1 c1:1 b2:1")
		f(language, "key", nil, all)
	}
}

// SDKs choose at their start whether they handle a response in parallel. Rust's goes by its own option.
func TestPushConsumerThatKeepsNoOrderGetsOneMessageOfAKey(t *testing.T) {
	f := func(name, language string, orderedAtStart, asksForOrder bool, want ...string) {
		t.Run(name, func(t *testing.T) {
			b := startKeyed(t, "queue", "a1 b1 a2")
			b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly = orderedAtStart })
			c := b.SDK(grpcclient.Options{Group: "G", Language: language})
			stream, err := c.API.Telemetry(c.Ctx)
			require.NoError(t, err)
			for range 2 { // it repeats its settings
				require.NoError(t, stream.Send(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: &v2.Settings{
					ClientType: new(v2.ClientType_PUSH_CONSUMER),
					PubSub:     &v2.Settings_Subscription{Subscription: &v2.Subscription{Group: c.Group, Fifo: &asksForOrder}}}}}))
				require.NoError(t, grpcclient.Check(stream.Recv()))
				b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly = true })
			}
			got, err := c.TryReceive(autoRenew)
			require.NoError(t, err)
			require.Equal(t, want, attempts(got))
		})
	}
	f("ordered at its start", "JAVA", true, false, "a1:1", "b1:1", "a2:1")
	f("ordered later", "JAVA", false, false, "a1:1", "b1:1")
	f("Rust with its option", "RUST", true, true, "a1:1", "b1:1", "a2:1")
	f("Rust by default", "RUST", true, false, "a1:1", "b1:1")
}

// An SDK repeats its attempt id if it got no response.
func TestMessagesOfALostResponseAreNotRenewed(t *testing.T) {
	t.Parallel()
	b := StartGRPC(t, "timerPrecisionMs=100\nreviveInterval=100\n", "defaultInvisibleTimeMills=3600000",
		"invisibleTimeMillisWhenClear=0")
	c := b.SDK(InGroupG)
	receive := func(attemptID string) []*v2.Message {
		return c.Receive(1, func(r *v2.ReceiveMessageRequest) {
			r.AutoRenew, r.AttemptId, r.LongPollingTimeout = true, &attemptID, durationpb.New(20*time.Second)
		})
	}
	c.Send("held", nil)
	held := receive("1")
	c.Send("lost", nil)
	receive("2")
	require.Equal(t, []string{"lost:1"}, attempts(receive("2")))
	require.NoError(t, c.Client.Ack(c.Ctx, held[0]))
}

// Its proxy may have renewed the message and stopped. Only the broker knows whether another consumer has it now.
func TestOrderedReceiptCountsUntilTheNextDelivery(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			b := startKeyed(t, scope, "a1 a2", "defaultInvisibleTimeMills=1", "enableProxyAutoRenew=false")
			c := b.SDK(InGroupG)
			receive := func() *v2.Message {
				m := c.Receive(1, func(r *v2.ReceiveMessageRequest) {
					r.AutoRenew, r.InvisibleDuration, r.BatchSize = true, nil, 1
				})[0]
				received := time.Now()
				b.Eventually(func() bool { return time.Since(received) > 2*time.Millisecond })
				return m
			}
			first, second := receive(), receive()
			RequireStatus(t, c.Client.Ack(c.Ctx, first), v2.Code_INVALID_RECEIPT_HANDLE, "receipt_handle")
			require.NoError(t, c.Client.Ack(c.Ctx, second))
			require.Equal(t, "a2", string(receive().Body))
		})
	}
}

// The Go SDK spreads its requests over the proxies. A second client stands for the proxy that has no lease of the message.
func TestRenewalUndoesNoChangeThatCameThroughAnotherProxy(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			b := startKeyed(t, scope, "a1", "defaultInvisibleTimeMills=3600000", "renewAheadTimeMillis=3600000",
				"renewSchedulePeriodMillis=5")
			c, elsewhere := b.SDK(InGroupG), b.SDK(InGroupG)
			elsewhere.Hide(c.Receive(1, autoRenew)[0], 300*time.Millisecond)
			require.EqualValues(t, 2, elsewhere.Receive(1, nil)[0].SystemProperties.GetDeliveryAttempt())
		})
	}
}
