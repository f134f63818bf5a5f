package pop_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// The proxy adds the count of an ordered pop to the one that a retry has from the time when its group kept no order.
func TestRetryDoesNotDieOfTheOrderedMessageBeforeIt(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			t.Parallel()
			b := StartGRPC(t, "timerPrecisionMs=100\nreviveInterval=100\n")
			b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 2 })
			c, retries := b.SDK(InGroupG), 0
			c.Send("bad", nil)
			c.Send("good", nil)
			for range 2 {
				for _, m := range c.Receive(2, nil) {
					c.Hide(m, 0)
					retries++
					b.WaitQueue(codec.PopRetryTopicV1("T", "G"), 0, retries)
				}
			}
			b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) {
				g.ConsumeMessageOrderly, g.RetryMaxTimes, g.Attributes = true, 2, map[string]string{"+order.scope": scope}
			})
			got := c.Receive(2, nil)
			require.Equal(t, []string{"bad:3", "good:3"}, attempts(got))
			c.Hide(got[0], 0)
			c.Hide(got[1], 0)
			got, err := c.TryReceive(nil)
			require.NoError(t, err)
			require.Equal(t, []string{"good:3"}, attempts(got))
			require.Equal(t, []string{"bad"}, b.DeadLetters("G"))
		})
	}
}

func TestDamagedMessageHoldsBackOnlyItsKey(t *testing.T) {
	for scope, want := range map[string][]string{"queue": {"c1:1"}, "key": {"c1:1", "b1:1", "c2:1"}} {
		t.Run(scope, func(t *testing.T) {
			b := Start(t, WithGRPC(t, Setup{FS: vfs.NewMem()}))
			b.CreateTopic("T", 1, 6)
			b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) {
				g.ConsumeMessageOrderly, g.Attributes = true, map[string]string{"+order.scope": scope}
			})
			b.Commit("G", "T", 0, 0)
			for text := range strings.FieldsSeq("c1 a1 b1 a2 d1 c2 d2 a3") {
				b.MustSend("T", 0, codec.PropShardingKey+"\x01"+text[:1], text)
			}
			b.WaitQueue("T", 0, 8)
			stored := b.All("T", 0)
			b.Damage(stored[1], InBody)
			b.Damage(stored[4], InBody)
			got, err := b.SDK(InGroupG).TryReceive(nil)
			require.NoError(t, err)
			require.Equal(t, want, attempts(got))
		})
	}
}

// A proxy judges by the limit that it knew when the receive began, and may have that from its cache.
func TestRaisingTheRetryLimitMakesNoDeadLetters(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			b := startKeyed(t, scope, "a1 a2 a3")
			allow := func(retries int32) {
				b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) {
					g.ConsumeMessageOrderly, g.RetryMaxTimes = true, retries
					g.Attributes = map[string]string{"+order.scope": scope}
				})
			}
			allow(1)
			c := b.SDK(InGroupG)
			for _, m := range c.Receive(3, nil) {
				c.Hide(m, 0)
			}
			open, next := c.Receive(3, nil), make(chan []string, 1)
			require.NoError(t, c.Client.Ack(c.Ctx, open[0]))
			c.Hide(open[2], 0)
			go func() {
				got, _ := c.TryReceive(nil)
				next <- attempts(got)
			}()
			b.Eventually(func() bool { return b.Pop().Polling().Len() == 1 })
			allow(16)
			c.Hide(open[1], 0)
			got := <-next
			require.Empty(t, b.DeadLetters("G"))
			require.Equal(t, []string{"a2:2", "a3:1"}, got)
		})
	}
}

// An SDK repeats the request until it gets a response, and may send it after another consumer has finished the message.
func TestFinishedOrderedMessageMakesNoDeadLetter(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			b := startKeyed(t, scope, "a1 b1 c1")
			c := b.SDK(InGroupG)
			got := c.Receive(3, nil)
			require.NoError(t, c.Client.Ack(c.Ctx, got[2]))
			for _, i := range []int{1, 1, 2, 0, 0, 1} {
				require.NoError(t, c.GiveUp(got[i].SystemProperties.GetReceiptHandle()))
			}
			require.Equal(t, []string{"b1", "a1"}, b.DeadLetters("G"))
		})
	}
}

func TestMessageFromBeforeTheOrderStillMakesADeadLetter(t *testing.T) {
	b := startKeyed(t, "key", "a1 b1")
	order := func(on bool) {
		b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly = on })
	}
	order(false)
	c := b.SDK(InGroupG)
	first := c.Receive(1, func(req *v2.ReceiveMessageRequest) { req.BatchSize = 1 })[0]
	order(true)
	c.Receive(1, nil)
	require.NoError(t, c.GiveUp(first.SystemProperties.GetReceiptHandle()))
	require.Equal(t, []string{"a1"}, b.DeadLetters("G"))
}
