package pop_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec/body"
)

func TestRetryIsFollowedByTheRestOfItsKey(t *testing.T) {
	for _, key := range []string{"order", ""} {
		for i, most := range []int{1, 2, 32, 1, 2, 32} {
			synctest.Test(t, func(t *testing.T) {
				b := StartPopBroker(t, "")
				b.SetOrderScope([]string{"queue", "key"}[i/3])
				b.SendKeyed(key+":placed", key+":paid", "x:other", key+":shipped", "y:open", "y:later", key+":billed")
				for _, m := range b.PopOrdered("", 32) {
					if m.Body != "paid" && m.Body != "open" {
						b.MustAck(m)
					} else {
						b.Change(m, 0)
					}
				}
				var again []string
				for got := b.PopOrdered("", most); len(got) > 0; got = b.PopOrdered("", most) {
					for _, m := range got {
						b.MustAck(m)
					}
					again, b = append(again, PopTexts(got)...), b.Restart()
					Elapse(time.Second)
				}
				require.Equal(t, []string{"paid", "shipped", "open", "later", "billed"}, again)
				require.Zero(t, b.LagOf("g"))
			})
		}
	}
}

func TestOrderedBatchShowsItsRedeliveries(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		b.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 3 })
		b.publish("a", "1")
		b.publish("a", "2")
		Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a"))
		for _, want := range []string{"0;0", "1;1", "2;2", "3;2", "4;2"} {
			require.Equal(t, want, b.expect("one", "1", "2").Get("orderCountInfo"))
			Elapse(3 * time.Second)
		}
	})
}
