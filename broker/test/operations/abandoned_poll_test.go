package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// A client cannot cancel the long poll of a queue that a rebalance takes from it. It drops the response.
func TestPollOfAQueuesFormerOwnerPassesNothingOver(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		poll := func(at codec.QueueOffset) *codec.Command {
			return PullWith("g", "T", 0, at, func(h *codec.PullMessageHeader) {
				h.SysFlag, h.SubVersion, h.SuspendTimeoutMillis = codec.PullFlagSuspend, 1, 15_000
			})
		}
		former, owner := f.a.Dial(), f.a.Dial()
		former.Beat("old", Consumer(f, "g", 1, "T A"))
		abandoned := former.Begin(poll(0))
		Elapse(time.Second)
		owner.Beat("new", Consumer(f, "g", 1, "T A||B"))
		first := owner.Begin(poll(0))
		Elapse(time.Second)

		f.a.MustSend("T", 0, "TAGS\x01B", "b")
		require.Equal(f, []string{"b"}, Bodies(t, AwaitFor(t, first, time.Second)))
		owner.Commit("g", "T", 0, 1)
		f.a.MustSend("T", 0, "TAGS\x01A", "a")
		require.Empty(f, Bodies(t, AwaitFor(t, abandoned, time.Minute)))
		require.Zero(f, f.passedOver())

		require.Equal(f, []string{"a"}, Bodies(t, AwaitFor(t, former.Begin(poll(0)), time.Second)), "it has kept the queue")
		require.EqualValues(f, 1, f.passedOver())
	})
}
