package messaging_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/local"
	"skylark/codec"
	"skylark/codec/body"
)

func TestBroadcastThatReadOnlyFromASlaveIsLedBack(t *testing.T) {
	t.Parallel()
	_, master, slave, _ := StartQuorum(t, "")
	master.SendN("T", 0, 4)
	slave.WaitQueue("T", 0, 5)
	reader := slave.Dial().BroadcastAs(t, "c")
	slave.Eventually(func() bool { return len(Bodies(t, reader.Do(LitePull(0, 0)))) == 5 })
	master.RecreateTopic("T")
	master.SendN("T", 0, 5)
	master.WaitQueue("T", 0, 5)
	master.AskEnd()
	require.Equal(t, AllFive, master.BroadcastAs(t, "c").ReadFrom(5))
}

func TestBroadcastOfARecreatedStaticTopicIsLedBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		for range 2 {
			b.RemoveTopic("T")
			require.Zero(t, b.Do(StaticRequest(t, "T", 1, 1, nil)).Code)
			b.SendN("T", 0, 5)
		}
		b = b.Kill()
		b.AskEnd()
		require.Equal(t, AllFive, b.BroadcastAs(t, "c").ReadFrom(5), "it may have read on another broker")
	})
}

func TestUpgradeReplaysNoBroadcast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 6)
		b = upgrade(t, b.Refill())
		Elapse(time.Minute)
		require.Empty(t, b.BroadcastAs(t, "c").ReadFrom(5))
	})
}

// swapQueues makes the broker translate the pulls of a static topic.
func swapQueues(_ *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) {
	d.HostedQueues[0], d.HostedQueues[1] = d.HostedQueues[1], d.HostedQueues[0]
}

func TestBroadcastsOfANewStaticTopicBeginWhereTheySubscribed(t *testing.T) {
	for _, replicated := range []bool{false, true} {
		t.Run(fmt.Sprint("replicated=", replicated), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := VirtualBroker(t, "")
				if replicated {
					b.Stale.NoteReplicas()
				}
				early, late := b.Dial().BroadcastAs(t, "early"), b.Dial()
				require.Zero(t, b.Do(StaticRequest(t, "T", 1, 2, swapQueues)).Code)
				for _, text := range AllFive {
					b.MustSend("T", 0, "", text)
				}
				Elapse(time.Second)
				early.AskEnd()
				require.Equal(t, AllFive, early.ReadFrom(5))
				late.AskEnd()
				require.Empty(t, late.BroadcastAs(t, "late").ReadFrom(5))
			})
		})
	}
}

func TestEachForwardedBroadcasterIsLedBackToItsStart(t *testing.T) {
	for _, static := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := VirtualBroker(t, "")
			if static {
				require.Zero(t, b.Do(StaticRequest(t, "T", 1, 2, swapQueues)).Code)
			}
			b.MustSend("T", 0, "", "too early")
			b.MustSend("T", 0, "", "too early")
			Elapse(90 * time.Second)
			started, field := time.Now(), local.ExtForwardedSince
			Elapse(time.Second)
			for range 3 {
				b.MustSend("T", 0, "", "owed")
			}
			Elapse(time.Second)
			pull := func(client int64, at codec.QueueOffset) (int, codec.QueueOffset) {
				req := PullWith("g", "T", 0, at, func(*codec.PullMessageHeader) {})
				req.SetInt(local.ExtForwardedConn, client)
				req.SetInt(field, started.UnixMilli())
				answer, h := b.Pulled(b.Do(req))
				return answer.Code, h.NextBeginOffset
			}
			for client := int64(1); client < 2100; client++ { // more than a connection remembers
				code, next := pull(client, 5)
				require.Equal(t, codec.RespPullRetryImmediately, code)
				require.EqualValues(t, 2, next)
				pull(client, 2) // a static queue confirms the offset first
			}
			code, _ := pull(2099, 2)
			require.Equal(t, codec.RespSuccess, code)
			started = started.Add(time.Millisecond)
			_, again := pull(2099, 5)
			require.EqualValues(t, 2, again, "it has started again on its connection")
			field = local.ExtForwardedSinceIfNew
			_, next := pull(3000, 5)
			require.EqualValues(t, 2, next)
			Elapse(time.Minute)
			_, next = pull(3001, 5)
			require.EqualValues(t, 5, next, "the queue is old by now")
			if static {
				b.AskEnd()
				_, next = pull(3002, 5)
				require.EqualValues(t, 2, next, "it may just have moved here")
			}
		})
	}
}

func TestBroadcastIsLedBackInATopicDeletedBeforeAnUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 3)
		b.RemoveTopic("T")
		b = upgrade(t, b)
		b.CreateTopic("T", 1, 6)
		b.SendN("T", 0, 5)
		Elapse(time.Minute)
		require.Equal(t, AllFive, b.BroadcastAs(t, "c").ReadFrom(3))
	})
}

// upgrade restarts a broker without the file that earlier releases lack.
func upgrade(t *testing.T, b *Instance) *Instance {
	b.Stop()
	for _, suffix := range []string{"", ".bak"} {
		require.NoError(t, b.Options.FS.Remove("/data/config/staleOffsets.json"+suffix))
	}
	return Start(t, b.Setup)
}

// Its first pull is moved to where it subscribed, and then runs anew because the broker must ask for its filter.
func TestBroadcastThatIsAskedForItsFilterIsNotLedBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		require.Zero(t, b.Do(StaticRequest(t, "T", 1, 1, nil)).Code)
		sendTagged(b, "early")
		c := b.Dial()
		info, err := body.Encode(&body.ConsumerRunningInfo{SubscriptionSet: Consumer(t, "g", 2, "T *").SubscriptionDataSet})
		require.NoError(t, err)
		c.Serve = func(req *codec.Command) *codec.Command {
			resp := codec.NewResponse(req, codec.RespSuccess, "")
			resp.Body = info
			return resp
		}
		c.BroadcastAs(t, "c")
		sendTagged(b, "first")
		c.AskEnd()
		require.Equal(t, []string{"first"}, Bodies(t, c.Do(pushPull(2, 2))))
	})
}
