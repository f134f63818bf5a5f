package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
)

// The next leader drops the empty first segment, so the list that comes back to its broker lacks it.
func TestTimerFollowsAQueueThatReturnsWithoutItsSegment(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		c := StaticClusterOf(f.T, f.a, f.b)
		c.A.MustSend("T", 1, TimedProps("id", 7*time.Minute), "late")
		c.BeginMove(c.A, c.B)
		c.Place(c.B, 100)
		Elapse(6 * time.Minute)
		require.Len(f, c.B.Statics.Get("T").HostedQueues[1], 1)
		c.ForgetFirstSegment()
		c.BeginMove(c.B, c.A)
		c.Place(c.A, 200)
		Elapse(2 * time.Minute)
		require.Equal(f, []string{"200:late"}, c.Read(c.A, 100))
	})
}

func TestLateMessageIsNoDuplicateOfItself(t *testing.T) {
	twoBrokers(t, "duplicateSuppressionEnable=true\n", func(f *fleet) {
		c := StaticClusterOf(f.T, f.a, f.b)
		c.A.MustSend("T", 1, TimedProps("id", 20*time.Second), "late")
		c.BeginMove(c.A, c.B)
		c.Place(c.B, 100)
		c.BeginMove(c.B, c.A)
		c.Place(c.A, 200)
		Elapse(30 * time.Second)
		require.Equal(f, []string{"200:late"}, c.Read(c.A, 200))
	})
}
