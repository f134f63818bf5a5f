package pop_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/lock"
	"skylark/codec"
)

// During a deploy, a group has both orderly remoting consumers and gRPC consumers.
func withBothOrderlyKinds(t *testing.T, f func(*testing.T, *Instance)) {
	for _, scope := range []string{"queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			withOrderByKey(t, "", func(t *testing.T, b *Instance) {
				b.SetOrderScope(scope)
				b.SendKeyed("a:a1", "a:a2")
				f(t, b)
			})
		})
	}
}

func TestOrderedPopLeavesALockedQueueAlone(t *testing.T) {
	withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
		q := b.Self.Queue("T", 0)
		require.NotEmpty(t, b.Lock("g", "puller", q))
		expectOrdered(b, 32)
		b = b.Restart()
		expectOrdered(b, 32)
		require.NotEmpty(t, b.Lock("g", "puller", q), "the pops have not disturbed the renewal")
		Elapse(lock.MaxLiveTime + 2*time.Second) // with the wait for a last commit
		expectOrdered(b, 32, "a1", "a2")
	})
}

func TestUnlockWakesWhoWaitsToPop(t *testing.T) {
	const wait = 10 * time.Second
	for name, finds := range map[string]func(*Instance) bool{
		"pop": func(b *Instance) bool {
			got, _ := PopAnswer(b.T, b.Do(PopRequest("T", -1, 32, time.Hour, wait, InOrder)))
			return len(got) == 2
		},
		"notification": func(b *Instance) bool {
			return b.MustCall(codec.ReqNotification, &codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: -1,
				Order: true, PollTime: wait.Milliseconds(), BornTime: time.Now().UnixMilli()}, nil).Get("hasMsg") == "true"
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
				q, began := b.Self.Queue("T", 0), time.Now()
				b.Lock("g", "puller", q)
				time.AfterFunc(3*time.Second, func() { b.Unlock("g", "puller", q) })
				require.True(t, finds(b))
				require.WithinRange(t, time.Now(), began.Add(3*time.Second), began.Add(4*time.Second))
			})
		})
	}
}

func TestQueueWithAnOpenOrderedDeliveryCannotBeLocked(t *testing.T) {
	withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
		q, open := b.Self.Queue("T", 0), expectOrdered(b, 1, "a1")
		require.Empty(t, b.Lock("g", "puller", q))
		require.NotEmpty(t, b.Lock("other", "puller", q))
		b = b.Restart()
		require.Empty(t, b.Lock("g", "puller", q))
		ackEach(b, open)
		b.Change(expectOrdered(b, 1, "a2")[0], time.Minute)
		require.Empty(t, b.Lock("g", "puller", q))
		Elapse(time.Minute)
		require.NotEmpty(t, b.Lock("g", "puller", q), "its consumer has gone")
		expectOrdered(b, 32)
	})
}

// Its consumers go on until their next renewal, and may create the group again.
func TestDeletedGroupKeepsItsLocks(t *testing.T) {
	withOrderByKey(t, "", func(t *testing.T, b *Instance) {
		q := b.Self.Queue("T", 0)
		b.Lock("g", "first", q)
		require.NoError(t, b.Manage.DeleteGroup("g", true))
		require.Empty(t, b.Lock("g", "second", q))
	})
}

// A puller's commit can arrive after a pop has taken the same message.
func TestAckFreesAQueueWhoseOffsetHasPassedTheMessage(t *testing.T) {
	withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
		open := expectOrdered(b, 1, "a1")
		b.Commit("g", "T", 0, 1)
		b.Ack(open[0])
		expectOrdered(b, 1, "a2")
	})
}

// A Java consumer that shuts down unlocks its queues first, and then commits its offsets.
func TestOrderedPopAwaitsTheCommitThatFollowsAnUnlock(t *testing.T) {
	withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
		q := b.Self.Queue("T", 0)
		b.Lock("g", "puller", q)
		expectOrdered(b, 1)
		Elapse(10 * time.Second)
		b.Unlock("g", "puller", q)
		expectOrdered(b, 1)
		b.SendKeyed("a:a3")
		b.Commit("g", "T", 0, 2)
		Elapse(time.Second)
		expectOrdered(b, 1, "a3")
	})
}

func TestPullerEndsWhatOrderedPopsHaveLeft(t *testing.T) {
	withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
		q := b.Self.Queue("T", 0)
		got := b.PopOrdered("attempt", 2)
		b.MustAck(got[1])
		b.Change(got[0], time.Second)
		Elapse(2 * time.Second)
		require.NotEmpty(t, b.Lock("g", "puller", q))
		require.Empty(t, b.PopOrdered("attempt", 2))
		answer := b.MustCall(codec.ReqNotification, &codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T",
			QueueID: -1, Order: true, AttemptID: "attempt", BornTime: time.Now().UnixMilli()}, nil)
		assert.Equal(t, "false", answer.Get("hasMsg"))
		b.Commit("g", "T", 0, 1)
		b.Unlock("g", "puller", q)
		Elapse(time.Second)
		expectOrdered(b, 2, "a2") // the puller has applied a1 after it
	})
}

func TestResetAndDeletionLetAQueueBeLocked(t *testing.T) {
	withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
		q := b.Self.Queue("T", 0)
		expectOrdered(b, 1, "a1")
		b.MustCall(codec.ReqInvokeBrokerToResetOffset,
			&codec.ResetOffsetRequestHeader{Group: "g", Topic: "T", Offset: new(codec.QueueOffset(0))}, nil)
		require.NotEmpty(t, b.Lock("g", "puller", q))
		b.Unlock("g", "puller", q)
		expectOrdered(b, 1, "a1")
		require.NoError(t, b.Manage.DeleteGroup("g", true))
		require.NotEmpty(t, b.Lock("g", "puller", q))
	})
}
