package pop_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

func withOrderByKey(t *testing.T, conf string, f func(*testing.T, *Instance)) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, conf)
		b.SetOrderScope("key")
		f(t, b)
	})
}

// expectOrdered pops in order.
func expectOrdered(b *Instance, most int, want ...string) []Popped {
	b.T.Helper()
	Elapse(time.Millisecond)
	got := b.PopOrdered("", most)
	require.Equal(b.T, want, PopTexts(got))
	return got
}

func ackEach(b *Instance, list []Popped) {
	b.T.Helper()
	for _, m := range list {
		b.MustAck(m)
	}
}

func firstQueue(b *Instance) insight.Queue {
	var g insight.Group
	b.MustCall(codec.ReqInspectGroup, &insight.GroupHeader{Group: "g"}, &g)
	return g.Queues[slices.IndexFunc(g.Queues, func(q insight.Queue) bool { return q.Topic == "T" })]
}

func TestFailingMessageHoldsBackOnlyItsKey(t *testing.T) {
	for _, stop := range []func(*Instance) *Instance{(*Instance).Restart, (*Instance).Kill} {
		withOrderByKey(t, "", func(t *testing.T, b *Instance) {
			b.SendKeyed("z:z1", "a:a1", ":n1", "a:a2", "b:b1", ":n2", "b:b2")
			ackEach(b, expectOrdered(b, 1, "z1"))
			a, none := expectOrdered(b, 1, "a1"), expectOrdered(b, 1, "n1")
			ackEach(b, expectOrdered(b, 32, "b1", "b2"))
			b = stop(b)
			expectOrdered(b, 32)
			ackEach(b, none)
			b.Change(a[0], time.Minute)
			ackEach(b, expectOrdered(b, 32, "n2"))
			b = stop(b)
			expectOrdered(b, 32)
			Elapse(time.Minute)
			again := expectOrdered(b, 1, "a1")
			require.Equal(t, codec.RespNoMessage, b.Ack(a[0]).Code)
			q := firstQueue(b)
			require.Equal(t, []int64{1, 2, 1}, []int64{int64(q.Committed), q.Lag, q.Ready()})
			require.Equal(t, []insight.BlockedKey{{Key: "a", Offset: 1, Failures: 1, Waiting: 1}}, q.ByKey.Blocked)
			ackEach(b, again)
			ackEach(b, expectOrdered(b, 32, "a2"))
			require.EqualValues(t, 7, firstQueue(stop(b)).Committed)
		})
	}
}

func TestQueueWaitsAtTheLimitOfHeldMessages(t *testing.T) {
	withOrderByKey(t, "maxHeldMessages=2\n", func(t *testing.T, b *Instance) {
		b.SendKeyed("a:a1", "a:a2", "a:a3", "a:a4", "b:b1")
		first := expectOrdered(b, 1, "a1")
		expectOrdered(b, 32)
		require.Equal(t, &insight.KeyOrder{Held: 2, FirstHeld: 1, FirstKey: new("a"), Full: true}, firstQueue(b).ByKey)
		require.EqualValues(t, 5, b.LagOf("g"))
		ackEach(b, first)
		ackEach(b, expectOrdered(b, 32, "a2", "a3"))
		ackEach(b, expectOrdered(b, 32, "a4", "b1"))
	})
}

func TestBacklogOfManyKeysIsReadAheadForOneKeyInAResponse(t *testing.T) {
	const keys, rounds = 100, 10
	for conf, mostHeld := range map[string]int64{"": keys * rounds, "maxHeldMessages=1200\n": 300} {
		withOrderByKey(t, conf, func(t *testing.T, b *Instance) {
			var all []string
			for i := range keys * rounds {
				all = append(all, fmt.Sprintf("k%d:%d %d", i%keys, i%keys, i/keys))
			}
			b.SendKeyed(all...)
			next, pops := map[int]int{}, 0
			for done := 0; done < len(all); pops++ {
				if pops == 50 {
					b = b.Kill()
				}
				got, key := b.PopOneKey(32), 0
				require.NotEmpty(t, got)
				require.LessOrEqual(t, firstQueue(b).ByKey.Held, mostHeld)
				_, err := fmt.Sscan(got[0].Body, &key)
				require.NoError(t, err)
				for _, m := range got {
					require.Equal(t, fmt.Sprint(key, next[key]), m.Body)
					next[key], done = next[key]+1, done+1
				}
				ackEach(b, got)
			}
			require.Less(t, pops, len(all)/2)
			require.Zero(t, b.LagOf("g"))
		})
	}
}

func TestNarrowerFilterGetsThroughWhatWasReadAhead(t *testing.T) {
	withOrderByKey(t, "", func(t *testing.T, b *Instance) {
		for i := range 2000 {
			b.SendKeyed(fmt.Sprintf("k%d:unwanted", i%500))
		}
		b.MustSend("T", 0, codec.PropShardingKey+"\x01k499\x02TAGS\x01A", "wanted")
		for range 70 {
			ackEach(b, b.PopOneKey(32))
		}
		require.Greater(t, firstQueue(b).ByKey.Held, int64(1000))
		began := time.Now()
		got, _ := PopAnswer(t, b.Do(PopRequest("T", -1, 32, time.Hour, 20*time.Second, func(h *codec.PopMessageRequestHeader) {
			h.Order, h.OneKey, h.ExpType, h.Exp = true, new(true), "TAG", "A"
		})))
		require.Equal(t, []string{"wanted"}, PopTexts(got))
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestOrderScopeChangesOnALiveGroup(t *testing.T) {
	withOrderByKey(t, "", func(t *testing.T, b *Instance) {
		b.SetOrderScope("queue")
		b.SendKeyed("a:a1", "b:b1", "a:a2", "b:b2")
		got := expectOrdered(b, 3, "a1", "b1", "a2")
		ackEach(b, got[1:])
		b.SetOrderScope("key")
		expectOrdered(b, 32)
		b.Change(got[0], 0)
		got = expectOrdered(b, 1, "a1")
		require.EqualValues(t, 1, firstQueue(b).ByKey.Blocked[0].Failures)
		ackEach(b, expectOrdered(b, 32, "b2"))

		b.SetOrderScope("queue")
		b.SendKeyed("c:c1", "d:d1")
		expectOrdered(b, 32)
		ackEach(b, got)
		ackEach(b, expectOrdered(b, 32, "a2"))
		got = expectOrdered(b, 1, "c1")
		expectOrdered(b, 32)
		ackEach(b, got)
		expectOrdered(b.Kill(), 32, "d1")
	})
}

func TestGroupThatGivesUpItsOrderGetsWhatIsLeft(t *testing.T) {
	withOrderByKey(t, "", func(t *testing.T, b *Instance) {
		b.SendKeyed("a:a1", "b:b1", "a:a2")
		first := expectOrdered(b, 1, "a1")
		ackEach(b, expectOrdered(b, 32, "b1"))
		b.Change(first[0], 0)
		b.SendKeyed("c:c1")
		require.Equal(t, []string{"a1", "a2"}, PopTexts(b.PopN("T", 32, time.Second)))
		b = b.Kill()
		require.Equal(t, []string{"c1"}, PopTexts(b.PopN("T", 32, time.Hour)))
		Elapse(3 * time.Second)
		require.Equal(t, []string{"a1", "a2"}, PopTexts(b.PopN("T", 32, time.Hour)))
	})
}

// A proxy asks for one message of each key in case that the group is ordered.
func TestUnorderedPopGetsAllHeldMessagesOfAKey(t *testing.T) {
	withOrderByKey(t, "", func(t *testing.T, b *Instance) {
		b.SendKeyed("a:a1", "a:a2", "a:a3", "a:a4", "b:b1")
		first := expectOrdered(b, 1, "a1")
		ackEach(b, expectOrdered(b, 1, "b1"))
		ackEach(b, first)
		got, _ := PopAnswer(t, b.Do(PopRequest("T", -1, 32, time.Hour, 0, func(h *codec.PopMessageRequestHeader) {
			h.OneKey, h.OnePerKey = new(true), new(true)
		})))
		require.Equal(t, []string{"a2", "a3", "a4"}, PopTexts(got))
	})
}

func TestOrderByKeyBeginsAnewWhereTheGroupIsMoved(t *testing.T) {
	reset := func(to codec.QueueOffset) func(*Instance) {
		return func(b *Instance) {
			b.MustCall(codec.ReqInvokeBrokerToResetOffset, &codec.ResetOffsetRequestHeader{Group: "g", Topic: "T", Offset: &to}, nil)
		}
	}
	f := func(move func(*Instance), want ...string) {
		withOrderByKey(t, "", func(t *testing.T, b *Instance) {
			b.SendKeyed("a:a", "b:b", "c:c")
			got := expectOrdered(b, 3, "a", "b", "c")
			ackEach(b, []Popped{got[0], got[2]})
			move(b)
			expectOrdered(b.Kill(), 32, want...)
		})
	}
	f(reset(0), "a", "b", "c")
	f(reset(1), "b", "c")
	f(reset(2), "c")
	f(func(b *Instance) { b.Commit("g", "T", 0, 0); Elapse(6 * time.Second) }, "a", "b", "c")
	f(func(b *Instance) { b.RecreateTopic("T"); b.SendKeyed("b:new") }, "new")
}

func TestWaitingPopGetsAKeyThatBecomesFree(t *testing.T) {
	withOrderByKey(t, "", func(t *testing.T, b *Instance) {
		b.SendKeyed(slices.Repeat([]string{"a:a"}, 1500)...)
		b.SendKeyed("b:b")
		b.Change(expectOrdered(b, 1, "a")[0], 2*time.Second)
		for _, want := range []struct {
			body  string
			after time.Duration
		}{{"b", 0}, {"a", 2 * time.Second}} {
			began := time.Now()
			got, _ := PopAnswer(t, b.Do(PopRequest("T", -1, 1, time.Hour, 5*time.Second, InOrder)))
			require.Equal(t, []string{want.body}, PopTexts(got))
			require.InDelta(t, want.after, time.Since(began), float64(100*time.Millisecond))
		}
	})
}

func TestWrongOrderScopeIsRefused(t *testing.T) {
	withOrderByKey(t, "", func(t *testing.T, b *Instance) {
		answer := b.Do(Request(codec.ReqUpdateAndCreateSubscriptionGroup, struct{}{},
			[]byte(`{"groupName":"g","attributes":{"+order.scope":"Key"}}`)))
		require.Contains(t, answer.Remark, `order.scope is "Key": want one of [queue key]`)
	})
}

// The consumer works through each batch in order, and hangs at one message.
func TestHangingMessageCostsOtherKeysNoAttempt(t *testing.T) {
	withOrderByKey(t, "", func(t *testing.T, b *Instance) {
		b.SendKeyed("a:hangs", "b:b", "c:c")
		for _, want := range [][]string{{"hangs", "b", "c"}, {"hangs", "b", "c"}, {"hangs"}} {
			Elapse(3 * time.Second)
			got, _ := PopAnswer(t, b.Do(PopRequest("T", -1, 32, 3*time.Second, 0, InOrder)))
			require.Equal(t, want, PopTexts(got))
		}
		Elapse(time.Second)
		var failures []int32
		for _, key := range firstQueue(b).ByKey.Blocked {
			failures = append(failures, key.Failures)
		}
		require.Equal(t, []int32{2, 0, 0}, failures)
		ackEach(b, expectOrdered(b, 32, "b"))
		ackEach(b, expectOrdered(b, 32, "c"))
	})
}

func TestPurgeFreesTheHeldMessages(t *testing.T) {
	withOrderByKey(t, "maxHeldMessages=50\n", func(t *testing.T, b *Instance) {
		b.SendKeyed(slices.Repeat([]string{"a:old"}, 60)...)
		open := expectOrdered(b, 1, "old")
		expectOrdered(b, 1)
		Permitted(t, b.Purge("T", Everything))
		Elapse(time.Second)
		require.Empty(t, firstQueue(b).ByKey.Blocked)
		b.SendKeyed("a:a", "b:b")
		expectOrdered(b, 32, "b")
		require.Equal(t, "a", firstQueue(b).ByKey.Blocked[0].Key)
		ackEach(b, open)
		expectOrdered(b, 32, "a")
	})
}

func TestOrderedAckThatTheLogRefusesIsNotConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 2)
		first := b.PopOrdered("", 1)
		b.Store().PausePuts(errors.New("no space"))
		require.Contains(t, b.Ack(first[0]).Remark, "no space")
		require.Equal(t, []string{"m1"}, PopTexts(b.PopOrdered("", 1)), "the consumer can still drain the queue")
	})
}
