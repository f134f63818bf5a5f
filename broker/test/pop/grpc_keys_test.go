package pop_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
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
