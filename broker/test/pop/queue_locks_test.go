package pop_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/lock"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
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

// ackBeyondTheOffset leaves the offset at b1, whose time is over. The two messages after it are acknowledged.
func ackBeyondTheOffset(b *Instance) {
	ackEach(b, expectOrdered(b, 2, "a1", "a2"))
	b.SendKeyed("b:b1", "c:c1", "c:c2")
	got := expectOrdered(b, 3, "b1", "c1", "c2")
	ackEach(b, got[1:])
	b.Change(got[0], time.Millisecond)
	Elapse(2 * time.Millisecond)
}

// The puller handles b1 and c1 and commits nothing, so the key c would end on c1. No pop comes while it has the queue.
func TestLockEndsTheAcksBeyondTheOffset(t *testing.T) {
	stops := map[string]func(*Instance) *Instance{"no stop": func(b *Instance) *Instance { return b },
		"restart": (*Instance).Restart, "kill": (*Instance).Kill,
		"power cut": func(b *Instance) *Instance { return b.PowerCut(1) }}
	for name, stop := range stops {
		for _, scope := range []string{"queue", "key"} {
			for _, before := range []time.Duration{0, 12 * time.Second} { // in which all is saved
				for _, after := range []time.Duration{0, 2 * time.Second, 6 * time.Second} {
					t.Run(fmt.Sprint(name, "/", scope, "/", before, "/", after), func(t *testing.T) {
						withOrderByKey(t, "flushDiskType=SYNC_FLUSH\n", func(t *testing.T, b *Instance) {
							b.SetOrderScope(scope)
							b.SendKeyed("a:a1", "a:a2")
							ackBeyondTheOffset(b)
							Elapse(before)
							q := b.Self.Queue("T", 0)
							require.NotEmpty(t, b.Lock("g", "puller", q))
							b.Unlock("g", "puller", q)
							Elapse(after)
							b = stop(b)
							Elapse(2 * time.Second)
							expectOrdered(b, 32, "b1", "c1", "c2")
						})
					})
				}
			}
		}
	}
}

// With asynchronous flushing, a power cut takes the last records. To lose an ack only repeats a message.
func TestEndOfAnOrderIsFlushedBeforeThePullerIsTold(t *testing.T) {
	for seed := range uint64(12) {
		withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
			ackBeyondTheOffset(b)
			Elapse(12 * time.Second) // in which all is saved
			require.NotEmpty(t, b.Lock("g", "puller", b.Self.Queue("T", 0)))
			b = b.PowerCut(seed)
			Elapse(lock.MaxLiveTime + 2*time.Second)
			expectOrdered(b, 32, "b1", "c1", "c2")
		})
	}
}

// The puller's first request has taken the lock, and a pop has ended the order before that request could.
func TestEndOfAnOrderIsFlushedIfAPopFindsTheLockFirst(t *testing.T) {
	for seed := range uint64(12) {
		withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
			ackBeyondTheOffset(b)
			Elapse(12 * time.Second)
			q := b.Self.Queue("T", 0)
			b.Locks.Lock(lock.Request{Group: "g", ClientID: "puller", Queues: []body.MessageQueue{q}})
			require.Empty(t, b.PopOrdered("", 32))
			require.NotEmpty(t, b.Lock("g", "puller", q))
			b = b.PowerCut(seed)
			Elapse(lock.MaxLiveTime + 2*time.Second)
			expectOrdered(b, 32, "b1", "c1", "c2")
		})
	}
}

// A client locks all its queues in one request, and does not wait long for the answer.
func TestLockOfManyQueuesFlushesTheLogOnce(t *testing.T) {
	withOrderByKey(t, "", func(t *testing.T, b *Instance) {
		b.CreateTopic("T", 8, 6)
		var queues []body.MessageQueue
		for id := range 8 {
			b.SendN("T", id, 2)
			queues = append(queues, b.Self.Queue("T", int32(id)))
		}
		got := b.PopOrdered("", 32)
		require.Len(t, got, 16)
		for _, m := range got {
			b.Change(m, time.Millisecond)
		}
		Elapse(12 * time.Second) // in which all is saved
		var flushes atomic.Int32
		b.Setup.FS.(*vfs.MemFS).FailSyncs(func(name string) error {
			if strings.HasPrefix(name, "/data/commitlog/") {
				flushes.Add(1)
			}
			return nil
		})
		require.ElementsMatch(t, queues, b.Lock("g", "puller", queues...))
		require.EqualValues(t, 1, flushes.Load())
	})
}

// restartWithLock gives the puller a lock that no record tells of, as an earlier release or a power cut may leave it.
func restartWithLock(b *Instance) *Instance {
	b.HangUpAndStop()
	locks := lock.New(lock.Options{Clock: clock.System, MaxLive: lock.MaxLiveTime, FS: b.Setup.FS,
		File: b.Setup.Dir + "/config/queueLocks.json"})
	locks.Lock(lock.Request{Group: "g", ClientID: "puller", Queues: []body.MessageQueue{b.Self.Queue("T", 0)}})
	require.NoError(b.T, locks.Close())
	return Start(b.T, b.Setup)
}

func TestInheritedLockEndsTheAcksBeyondTheOffset(t *testing.T) {
	withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
		ackBeyondTheOffset(b)
		b = restartWithLock(b)
		b.Unlock("g", "puller", b.Self.Queue("T", 0))
		Elapse(2 * time.Second)
		expectOrdered(b, 32, "b1", "c1", "c2")
	})
}

// A start can revive a lock that had expired before the pop. Only a renewal shows that its puller is still there.
func TestInheritedLockEndsAnOpenDeliveryOnlyWhenRenewed(t *testing.T) {
	for _, renews := range []bool{false, true} {
		withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
			ackBeyondTheOffset(b)
			expectOrdered(b, 1, "b1")
			b = restartWithLock(b)
			var want []string
			if renews {
				require.NotEmpty(t, b.Lock("g", "puller", b.Self.Queue("T", 0)))
				want = []string{"b1", "c1", "c2"}
			}
			Elapse(lock.MaxLiveTime + 2*time.Second)
			expectOrdered(b, 32, want...)
		})
	}
}

func TestLockEndsAnOrderOnAFullDisk(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		synctest.Test(t, func(t *testing.T) {
			fs := &fillingFS{FS: vfs.NewMem()}
			b := Start(t, Setup{Virtual: true, FS: fs,
				Conf: PopConf + "flushDiskType=SYNC_FLUSH\ncleanFileForciblyEnable=false\n"})
			Elapse(time.Second)
			b.SetOrderScope(scope)
			b.SendKeyed("a:a1", "a:a2")
			ackBeyondTheOffset(b)
			fs.full.Store(true)
			Elapse(2 * time.Minute)
			require.False(t, b.Store().CanLead())
			q := b.Self.Queue("T", 0)
			require.NotEmpty(t, b.Lock("g", "puller", q))
			b.Unlock("g", "puller", q)
			Elapse(2 * time.Second)
			expectOrdered(b, 32, "b1", "c1", "c2")
		})
	}
}

// Pullers lock the logical queue of a static topic, and pops name its physical ones.
func TestLockOfALogicalQueueExcludesOrderedPops(t *testing.T) {
	for name, logical := range map[string]int32{"same ids": 0, "other ids": 1} {
		t.Run(name, func(t *testing.T) {
			withBothOrderlyKinds(t, func(t *testing.T, b *Instance) {
				Permitted(t, b.Do(StaticRequest(t, "T", 1, 2, func(_ *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) {
					d.HostedQueues[0], d.HostedQueues[logical] = d.HostedQueues[logical], d.HostedQueues[0]
				})))
				q := insight.LogicalQueue("T", codec.MetadataScopeGlobal, logical)
				other := insight.LogicalQueue("T", codec.MetadataScopeGlobal, 1-logical)
				open := b.PopOrdered("attempt", 2)
				require.Equal(t, []body.MessageQueue{other}, b.Lock("g", "puller", q, other))
				b.MustAck(open[1])
				b.Change(open[0], time.Second)
				Elapse(2 * time.Second)

				require.NotEmpty(t, b.Lock("g", "puller", q))
				require.False(t, b.Receive.Engine().HasOrder(pop.GroupQueue{Topic: "T", Group: "g"}), "the lock has ended it")
				expectOrdered(b, 32)
				b = b.Restart()
				expectOrdered(b, 32)
				b.Unlock("g", "puller", q)
				Elapse(2 * time.Second)
				expectOrdered(b, 32, "a1", "a2")
			})
		})
	}
}
