package pop_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

// eachLossOfTheFirst pops "old" and "new", which share a key. lose makes "old" unavailable, and returns the next response.
func eachLossOfTheFirst(t *testing.T, f func(t *testing.T, b *Instance, batch []Popped, lose func() *codec.Command)) {
	for _, scope := range []string{"queue", "key"} {
		for _, way := range []string{"purge", "purge and pause", "filter"} {
			t.Run(way+" by "+scope, func(t *testing.T) {
				withOrderByKey(t, "", func(t *testing.T, b *Instance) {
					b.SetOrderScope(scope)
					b.MustSend("T", 0, "TAGS\x01A", "old")
					Elapse(time.Second)
					between, tag := time.Now().UnixMilli(), "*"
					b.MustSend("T", 0, "TAGS\x01B", "new")
					Elapse(time.Second)
					batch, _ := PopAnswer(t, b.Do(PopRequest("T", -1, 32, 5*time.Second, 0, InOrder)))
					require.Equal(t, []string{"old", "new"}, PopTexts(batch))
					f(t, b, batch, func() *codec.Command {
						if Elapse(6 * time.Second); way == "filter" {
							tag = "B"
						} else if Permitted(t, b.Purge("T", between)); way != "purge" {
							Elapse(time.Second)
						}
						return b.Do(PopRequest("T", -1, 32, time.Hour, 0, func(h *codec.PopMessageRequestHeader) {
							h.Order, h.ExpType, h.Exp = true, "TAG", tag
						}))
					})
				})
			})
		}
	}
}

func TestAckCountsWhenTheEarlierMessageOfItsKeyIsGone(t *testing.T) {
	eachLossOfTheFirst(t, func(t *testing.T, b *Instance, batch []Popped, lose func() *codec.Command) {
		b.MustAck(batch[1])
		got, _ := PopAnswer(t, lose())
		require.Empty(t, PopTexts(got))
		Elapse(time.Second) // until the log tells what a filter has skipped
		b = b.Kill()
		b.SendKeyed(":next")
		expectOrdered(b, 32, "next")
	})
}

// With one retry, a count of 1 would leave the message only one attempt of its own.
func TestMessageDoesNotInheritTheFailureOfOneThatIsGone(t *testing.T) {
	eachLossOfTheFirst(t, func(t *testing.T, b *Instance, _ []Popped, lose func() *codec.Command) {
		b.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 1 })
		got, h := PopAnswer(t, lose())
		require.Equal(t, []string{"new"}, PopTexts(got))
		require.Equal(t, "0 0 0", h.OrderCountInfo)
	})
}

func TestAckCountsWhenTheEarlierMessageOfItsKeyIsPoppedWithoutOrder(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		withOrderByKey(t, "", func(t *testing.T, b *Instance) {
			b.SetOrderScope(scope)
			b.SendKeyed("a:old", "a:new")
			batch := expectOrdered(b, 32, "old", "new")
			b.MustAck(batch[1])
			b.Change(batch[0], 0)
			ackEach(b, b.PopN("T", 1, time.Hour))
			require.Zero(t, b.LagOf("g"), scope)
			require.Empty(t, PopTexts(b.PopN("T", 32, time.Hour)), scope)
		})
	}
}

func TestPopWithoutOrderLeavesOutTheAcknowledgedMessagesOfAKey(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		withOrderByKey(t, "", func(t *testing.T, b *Instance) {
			b.SetOrderScope(scope)
			b.SendKeyed("a:first", "a:acked", "a:last")
			batch := expectOrdered(b, 32, "first", "acked", "last")
			b.MustAck(batch[1])
			b.Change(batch[0], 0)
			b.Change(batch[2], 0)
			got := b.PopN("T", 32, time.Hour)
			require.Equal(t, []string{"first", "last"}, PopTexts(got), scope)
			ackEach(b, got)
			b = b.Kill()
			require.Zero(t, b.LagOf("g"), scope)
			require.Empty(t, PopTexts(b.PopN("T", 32, time.Hour)), scope)
		})
	}
}
