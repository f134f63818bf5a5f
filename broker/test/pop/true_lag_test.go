package pop_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

func TestLagCountsLiteTopicsThatWereNeverRead(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a", "b"))
		b.publish("a", "read")
		b.respondTo(b.expect("one", "read"), codec.ReqAckMessage)
		for _, name := range "aaabbbbb" {
			b.publish(string(name), "waits")
		}
		require.EqualValues(t, 8, b.LagOf("g"))
		require.Contains(t, string(b.Call(codec.ReqGetLiteGroupInfo, &codec.LiteInfoRequestHeader{Group: "g"}, nil).Body),
			`"totalLagCount":8`)
	})
}

func TestLagCoversAllLiteTopicsOnceTheLastSubscriberHasLeft(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		b.Beat("one", Consumer(t, "g", 1, "P *"))
		Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a"))
		for _, name := range "aaabbbbb" {
			b.publish(string(name), "waits")
		}
		require.EqualValues(t, 3, b.LagOf("g"))
		b.MustCall(codec.ReqUnregisterClient, &codec.UnregisterClientRequestHeader{ClientID: "one", ConsumerGroup: "g"}, nil)
		require.EqualValues(t, 8, b.LagOf("g"))
	})
}

func TestLagLeavesOutWhatWasCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, ExpiringConf+"compactionScheduleInternal=1000\n")
		require.Zero(t, b.CreateWithAttributes("A", "+cleanup.policy=COMPACTION").Code)
		b.CreateGroup("g", nil)
		b.MustSend("A", 0, "KEYS\x01once", "m")
		for range 1000 {
			b.MustSend("A", 0, "KEYS\x01often", "m")
		}
		b.RollAndExpire()
		Elapse(time.Minute)
		for at, want := range map[codec.QueueOffset]int64{0: 2, 1: 1, 500: 1, 1000: 1, 1001: 0} {
			b.Commit("g", "A", 0, at)
			require.Equal(t, want, b.LagOf("g"), "from %d", at)
		}
	})
}

func TestLagLeavesOutHeldMessagesThatWereCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, ExpiringConf+"compactionScheduleInternal=1000\n")
		b.RemoveTopic("T")
		Permitted(t, b.CreateWithAttributes("T", "+cleanup.policy=COMPACTION"))
		b.SetOrderScope("key")
		sendVersions(b, "T", "a0 b1 "+strings.Repeat("a2 ", 100)+"b1")
		b.FinishLogFile()
		sendVersions(b, "T", "a3")
		open := append(expectOrdered(b, 1, "a0"), expectOrdered(b, 1, "b1")...)
		require.Empty(t, b.PopOrdered("", 1))
		ackEach(b, open) // or they would keep their log file
		b.ExpireFirstLogFile()
		Elapse(10 * time.Second)
		q := firstQueue(b)
		require.Equal(t, q.End, q.Delivered)
		require.Equal(t, [2]int64{3, 3}, [2]int64{q.Lag, q.Ready()}, "the last a2, the last b1 and a3")
	})
}

// An acknowledged message at the end of the batch must not pass for one that waits, or the open one is not in flight.
func TestOpenOrderedMessageIsInFlightWhateverIsAcknowledgedAfterIt(t *testing.T) {
	for name, c := range map[string]struct {
		acked           []int
		inFlight, ready int64
	}{"last": {[]int{2}, 2, 1}, "first and last": {[]int{0, 2}, 1, 1}, "all but the first": {[]int{1, 2}, 1, 1},
		"middle": {[]int{1}, 2, 1}} {
		for _, scope := range []string{"queue", "key"} {
			t.Run(name+" by "+scope, func(t *testing.T) {
				withOrderByKey(t, "", func(t *testing.T, b *Instance) {
					b.SetOrderScope(scope)
					b.SendKeyed("a:a", "b:b", "c:c")
					batch := expectOrdered(b, 3, "a", "b", "c")
					for _, i := range c.acked {
						b.MustAck(batch[i])
					}
					b.SendKeyed("d:d")
					q := firstQueue(b)
					require.Equal(t, [2]int64{c.inFlight, c.ready}, [2]int64{q.Lag - q.Ready(), q.Ready()})
				})
			})
		}
	}
}

// Five open messages are purged. Of the three after them, the last one may be open too.
func TestLagLeavesOutOpenMessagesThatWerePurged(t *testing.T) {
	for name, want := range map[string]int64{"none is left": 0, "one is left": 1} {
		t.Run(name, func(t *testing.T) {
			eachKindOfPop(t, func(t *testing.T, b *Instance, take func(*Instance, int) []Popped) {
				Elapse(time.Second)
				between := time.Now().UnixMilli()
				b.SendKeyed("f:5", "g:6", "h:7")
				ackEach(b, take(b, 8)[5:8-want])
				Permitted(t, b.Purge("T", between))
				require.Equal(t, want, b.LagOf("g"))
				require.Zero(t, new(firstQueue(b)).Ready())
			})
		})
	}
}

// The retry of the younger message comes first, so the hidden ones are not the first of their queue.
func TestLagLeavesOutRetriesWhoseMessagesWerePurged(t *testing.T) {
	for _, state := range []string{"waiting", "moved to pulls", "open", "open by queue", "open by key"} {
		t.Run(state, func(t *testing.T) {
			withOrderByKey(t, "", func(t *testing.T, b *Instance) {
				b.SendKeyed("a:old", "b:old")
				b.PopN("T", 2, 5*time.Second)
				Elapse(time.Second)
				between := time.Now().UnixMilli()
				b.SendKeyed("c:young")
				b.PopN("T", 1, time.Second)
				Elapse(10 * time.Second)
				switch state {
				case "moved to pulls":
					b.Beat("c", Consumer(t, "g", 1, "T *", codec.RetryTopic("g")+" *"))
					Elapse(time.Minute)
				case "open":
					require.Len(t, b.PopN("T", 2, time.Hour), 2)
				case "open by queue", "open by key":
					b.SetOrderScope(strings.TrimPrefix(state, "open by "))
					b.MustAck(expectOrdered(b, 3, "young", "old", "old")[2])
				}
				Permitted(t, b.Purge("T", between))
				require.EqualValues(t, 1, b.LagOf("g"))
				require.EqualValues(t, 1, b.Restart().LagOf("g"))
			})
		})
	}
}
