package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// memberPoll is a long poll of g that uses the filter of its member's heartbeat.
func memberPoll(at codec.QueueOffset) *codec.Command {
	return PullWith("g", "T", 0, at, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.SubVersion, h.SuspendTimeoutMillis = codec.PullFlagSuspend, 1, 15_000
	})
}

// A client cannot cancel the long poll of a queue that a rebalance takes from it. It drops the response.
func TestPollOfAQueuesFormerOwnerPassesNothingOver(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		former, owner := f.a.Dial(), f.a.Dial()
		former.Beat("old", Consumer(f, "g", 1, "T A"))
		abandoned := former.Begin(memberPoll(0))
		Elapse(time.Second)
		owner.Beat("new", Consumer(f, "g", 1, "T A||B"))
		first := owner.Begin(memberPoll(0))
		Elapse(time.Second)

		f.a.MustSend("T", 0, "TAGS\x01B", "b")
		require.Equal(f, []string{"b"}, Bodies(t, AwaitFor(t, first, time.Second)))
		owner.Commit("g", "T", 0, 1)
		f.a.MustSend("T", 0, "TAGS\x01A", "a")
		require.Empty(f, Bodies(t, AwaitFor(t, abandoned, time.Minute)))
		require.Zero(f, f.passedOver())

		require.Equal(f, []string{"a"}, Bodies(t, AwaitFor(t, former.Begin(memberPoll(0)), time.Second)), "it has kept the queue")
		require.EqualValues(f, 1, f.passedOver())
	})
}

// Members that disagree may both read a queue. Each must get its turn under a rate limit.
func TestTwoReadersOfAQueueAreServedUnderARateLimit(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		Permitted(f, f.a.GroupAttribute("+max.receive.rate", "1"))
		for range 5 {
			f.a.MustSend("T", 0, "TAGS\x01A", "a")
		}
		Elapse(time.Second)
		one, two := f.a.Dial(), f.a.Dial()
		one.Beat("one", Consumer(f, "g", 1, "T A"))
		two.Beat("two", Consumer(f, "g", 1, "T A||B"))
		require.NotEmpty(f, Bodies(t, AwaitFor(t, one.Begin(memberPoll(0)), time.Minute)))
		first := one.Begin(memberPoll(1))
		Elapse(time.Millisecond)
		second := two.Begin(memberPoll(1))
		require.NotEmpty(f, Bodies(t, AwaitFor(t, first, time.Minute)))
		require.NotEmpty(f, Bodies(t, AwaitFor(t, second, time.Minute)))
	})
}
