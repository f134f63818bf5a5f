package operations_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/static"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/reactor/mem"
)

// movedQueue is the name under which pullers lock the queue of afterAMove.
var movedQueue = insight.LogicalQueue("T", codec.MetadataScopeGlobal, 1)

// popFormer pops in order on broker-a, where afterAMove has left messages.
func popFormer(c *StaticCluster) []Popped { return c.A.PopOrdered("", 32) }

func TestLockKeepsOrderedPopsFromAFormerBroker(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		for range 5 { // longer than one lock lasts
			require.NotEmpty(f, c.B.Lock("g", "puller", movedQueue))
			Elapse(20 * time.Second)
			require.Empty(f, PopTexts(popFormer(c)))
		}
		c.B.Unlock("g", "puller", movedQueue)
		Elapse(2 * time.Second)
		require.Equal(f, []string{"b", "c"}, PopTexts(popFormer(c)))
	})
}

func TestOrderedPopsOnAFormerBrokerHoldBackALock(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		open := popFormer(c)
		require.Len(f, open, 2)
		require.Empty(f, c.B.Lock("g", "first", movedQueue))
		c.A.MustAck(open[1])
		c.A.Change(open[0], time.Second)
		Elapse(2 * time.Second)
		require.NotEmpty(f, c.B.Lock("g", "second", movedQueue))
		c.B.Unlock("g", "second", movedQueue)
		Elapse(2 * time.Second)
		require.Equal(f, []string{"b", "c"}, PopTexts(popFormer(c)), "the lock has ended the order there")
	})
}

func TestFormerBrokerKeepsALockThatFollowsAnUnlock(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		for range 20 {
			c.B.Unlock("g", "puller", movedQueue)
			require.NotEmpty(f, c.B.Lock("g", "puller", movedQueue))
			Elapse(2 * time.Second)
			require.Empty(f, PopTexts(popFormer(c)))
		}
	})
}

func loseAnswers(b *Instance) {
	b.Net.SetHook(func(from, _ netip.AddrPort, _ int) mem.Fate { return mem.Fate{Lost: from == b.Self.StoreHost()} })
}

// Java's consumers wait a second for a lock.
func TestLockDoesNotDependOnAFormerBroker(t *testing.T) {
	for name, fail := range map[string]func(*Instance){"down": (*Instance).HangUpAndStop, "silent": loseAnswers} {
		t.Run(name, func(t *testing.T) {
			afterAMove(t, func(f *fleet, c *StaticCluster) {
				fail(c.A)
				began := time.Now()
				require.NotEmpty(f, c.B.Lock("g", "puller", movedQueue))
				require.Less(f, time.Since(began), time.Second)
			})
		})
	}
}

// Each wait takes one of the few workers for administrative requests.
func TestLocksStopWaitingForASilentFormerBrokerUntilItAnswers(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		loseAnswers(c.A)
		require.NotEmpty(f, c.B.Lock("g", "puller", movedQueue))
		began := time.Now()
		require.NotEmpty(f, c.B.Lock("g", "puller", movedQueue))
		require.Zero(f, time.Since(began))

		c.A.Net.SetHook(nil)
		f.a = c.A.Restart()
		c.A = f.a
		Elapse(time.Minute)
		c.B.Unlock("g", "puller", movedQueue)
		Elapse(2 * time.Second)
		require.Len(f, popFormer(c), 2)
		require.Empty(f, c.B.Lock("g", "puller", movedQueue))
	})
}

// A Java consumer gives up its queues one by one.
func TestUnlocksForASilentFormerBrokerDelayNoOtherRequest(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		loseAnswers(c.A)
		for range 64 {
			c.B.Unlock("g", "puller", movedQueue)
		}
		began := time.Now()
		c.B.MustCall(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T", QueueID: 1}, nil)
		require.Less(f, time.Since(began), time.Second)
	})
}

// afterAMoveReleasingOnClose is afterAMove with brokers whose locks end with their connections.
func afterAMoveReleasingOnClose(t *testing.T, test func(*fleet, *StaticCluster)) {
	twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\nqueueLockReleaseOnClose=true\n", func(f *fleet) {
		c := moveWithBacklog(StaticClusterOf(f.T, f.a, f.b))
		Elapse(2 * time.Second)
		test(f, c)
	})
}

// keepLock has a client renew its lock for longer than another client's would last.
func keepLock(c *StaticCluster, clientID string) {
	for range 5 {
		require.NotEmpty(c.B.T, c.B.Lock("g", clientID, movedQueue))
		Elapse(20 * time.Second)
		require.Empty(c.B.T, PopTexts(popFormer(c)))
	}
}

func TestCopyOfADeadConsumersLockKeepsNoPullerOut(t *testing.T) {
	afterAMoveReleasingOnClose(t, func(f *fleet, c *StaticCluster) {
		dying := c.B.Dial()
		require.NotEmpty(f, dying.Lock("g", "first", movedQueue))
		dying.Close()
		Elapse(time.Second)
		require.Empty(f, c.B.Locks.Owner("g", movedQueue))
		keepLock(c, "second")
	})
}

func TestCopyThatHasMissedAnUnlockKeepsNoPullerOut(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		require.NotEmpty(f, c.B.Lock("g", "first", movedQueue))
		c.A.HangUpAndStop()
		c.B.Unlock("g", "first", movedQueue)
		require.NotEmpty(f, c.B.Lock("g", "second", movedQueue))
		f.a = comeBack(c.A)
		c.A = f.a
		keepLock(c, "second")
	})
}

func TestCopyOfALockOutlastsTheLeadersConnection(t *testing.T) {
	afterAMoveReleasingOnClose(t, func(f *fleet, c *StaticCluster) {
		require.NotEmpty(f, c.B.Lock("g", "puller", movedQueue))
		Elapse(5 * time.Second) // in which the lock is saved
		f.b = c.B.Kill()
		Elapse(5 * time.Second)
		require.Equal(f, "puller", f.b.Locks.Owner("g", movedQueue))
		require.Empty(f, PopTexts(popFormer(c)))
	})
}

func TestSharedLockTakesNothingFromAPullerAtTheLeader(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		for _, q := range []body.MessageQueue{movedQueue, c.B.Self.Queue("U", 0)} {
			require.NotEmpty(f, c.B.Lock("g", "first", q))
			req := codec.NewRequest(codec.ReqLockBatchMQ)
			req.SetBool(static.SharedLockField, true)
			req.Body, _ = body.Encode(&body.LockBatchRequestBody{ConsumerGroup: "g", ClientID: "second",
				MQSet: []body.MessageQueue{q}})
			require.Equal(f, codec.RespSuccess, c.B.Do(req).Code)
			require.Equal(f, "first", c.B.Locks.Owner("g", q))
		}
	})
}
