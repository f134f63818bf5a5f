package operations_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/internal/ops"
	"skylark/internal/testkit/errorfs"
)

// A proxy keeps a route for 20 s, and its client for 30 s more. The consumer keeps up, so it does not hold the queue.
func TestShrinkRefusesNoProducerThatHasTheOldRoute(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		p, err := f.plan("topic update", shrinkToOne)
		require.NoError(f, err)
		done := make(chan error, 1)
		go func() { done <- p.Run(f.Context(), nil) }()
		for range 5 {
			Elapse(10 * time.Second)
			f.a.MustSend("T", 1, "", "x")
		}
		Elapse(20 * time.Second)
		require.Empty(f, done, "the late messages are unread")
		f.a.Commit("g", "T", 1, 8)
		require.NoError(f, <-done)
		require.EqualValues(f, 1, f.a.Topics.Get("T").Config.ReadQueueNums)
	})
}

func TestRetireRefusesNoProducerThatHasTheOldRoute(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.fails("broker retire", "name=broker-a wait=50s", "refreshing their routes")
		f.a.MustSend("T", 1, "", "x")
	})
}

func TestShrinkGivesTheProducersOfAllBrokersOneGrace(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.b.MustSend("T", 1, "", "x")
		Elapse(time.Second)
		f.a.Commit("g", "T", 1, 3)
		f.b.Commit("g", "T", 1, 1)
		began := time.Now()
		f.must("topic update", "topic=T queues=1")
		require.InDelta(f, 57, time.Since(began).Seconds(), 2)
		require.EqualValues(f, 1, f.b.Topics.Get("T").Config.ReadQueueNums)
	})
}

// A form sends an empty field, and a Go program leaves it out.
func TestEmptyGraceIsTheDefault(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		began := time.Now()
		f.must("topic update", shrinkToOne+" grace=")
		require.InDelta(f, 57, time.Since(began).Seconds(), 2)
	})
}

// The send is in the log before the queue goes, but consumers see it only once the disk has it.
func TestShrinkKeepsAQueueWhoseLastMessageIsNotShownYet(t *testing.T) {
	twoBrokers(t, "flushDiskType=SYNC_FLUSH\n", func(f *fleet) {
		disk := NewDisk(errorfs.OpMsync)
		f.a.Setup.FS = disk
		f.a = f.a.Restart()
		f.a.CreateTopic("T", 2, 6)
		f.a.CreateGroup("g", nil)
		f.a.MustSend("T", 1, "", "read")
		f.a.Commit("g", "T", 1, 1)
		Elapse(time.Minute)
		release := disk.Stall(f)
		sent := f.a.Begin(SendRequest("T", 1, "", []byte("late")))
		Elapse(time.Second)
		require.EqualValues(f, 1, f.a.Store().MaxOffset("T", 1))
		time.AfterFunc(2*time.Second, release)
		f.fails("topic update", shrinkToOne+" grace=0s", "(g: 1)")
		Permitted(f, Await(f.T, sent))
		require.EqualValues(f, 2, f.a.Topics.Get("T").Config.ReadQueueNums)
	})
}

func TestInterruptedShrinkSaysWhichSkippedStepsHaveClosedTheirQueues(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		p, err := f.plan("topic update", "topic=T queues=1")
		require.NoError(f, err)
		ctx, cancel := context.WithTimeout(f.Context(), 20*time.Second)
		defer cancel()
		require.Error(f, p.Run(ctx, nil))
		require.EqualValues(f, 1, f.b.Topics.Get("T").Config.WriteQueueNums)
		require.Equal(f, ops.Skipped, p.Steps[1].Status)
		require.Equal(f, "the queues have left the producers' routes, and are still read", p.Steps[1].Note)
		require.Empty(f, f.must("topic update", "topic=T queues=1").Steps[1].Note)
	})
}
