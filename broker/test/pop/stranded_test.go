package pop_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

// startWithRetries returns a broker on which the group g has failed on the four messages of T.
func startWithRetries(t *testing.T, conf string) *Instance {
	b := StartPopBroker(t, conf)
	b.SendN("T", 0, 4)
	require.Len(t, b.PopN("T", 4, time.Second), 4)
	time.Sleep(4 * time.Second)
	return b
}

var fourMessages = []string{"m0", "m1", "m2", "m3"}

func restartWith(b *Instance, conf string) *Instance {
	b.Setup.Conf = PopConf + conf
	return b.Restart()
}

func TestRetriesSurviveChangesOfSettings(t *testing.T) {
	for before, after := range map[string]string{"enableRetryTopicV2=true\n": "enableRetryTopicV2=false\n",
		"": "enableRetryTopicV2=true\nretrieveMessageFromPopRetryTopicV1=false\n"} {
		synctest.Test(t, func(t *testing.T) {
			b := startWithRetries(t, before)
			b = restartWith(b, after)
			require.Equal(t, fourMessages, PopTexts(b.PopN("T", 32, time.Minute)))
			b.Stop()
		})
	}
}

func TestGroupThatBecomesOrderlyGetsItsRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startWithRetries(t, "")
		got := b.PopOrdered("", 2)
		require.Equal(t, fourMessages[:2], PopTexts(got))
		next := b.Begin(PopRequest("T", 0, 2, time.Hour, 20*time.Second,
			func(h *codec.PopMessageRequestHeader) { h.Order = true }))
		synctest.Wait()
		began := time.Now()
		b.MustAck(got[0])
		b.MustAck(got[1])
		got, _ = PopAnswer(t, Await(t, next))
		require.Equal(t, fourMessages[2:], PopTexts(got))
		require.Less(t, time.Since(began), time.Second)
		b.Stop()
	})
}

func TestGroupThatStopsBeingOrderlyKeepsItsAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.SendN("T", 0, 5)
		got := b.PopOrdered("", 4)
		b.MustAck(got[1])
		b.MustAck(got[3])
		require.Equal(t, []string{"m0"}, PopTexts(b.PopN("T", 1, time.Minute)))
		require.Equal(t, []string{"m2", "m4"}, PopTexts(b.PopN("T", 32, time.Minute)))
		b.Stop()
	})
}

func TestGroupThatChangesToPullsGetsItsRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startWithRetries(t, "")
		b.Beat("c", Consumer(t, "g", 1, "T *", codec.RetryTopic("g")+" *"))
		time.Sleep(time.Minute)
		answer := b.Do(PullRequest("g", codec.RetryTopic("g"), 0, 0, 0))
		require.Equal(t, fourMessages, Bodies(t, answer))
		from, _ := Records(t, answer.Body)[0].Property(codec.PropRetryTopic)
		require.Equal(t, "T", string(from))
		require.Empty(t, b.PopN("T", 32, time.Minute))
		b.Stop()
	})
}

func TestDamagedRetryDoesNotStrandTheOthers(t *testing.T) {
	for conf, report := range map[string]string{"": "damaged record in the commit log",
		"checkCRCOnRecover=false\n": "retry lost: its record is damaged"} {
		synctest.Test(t, func(t *testing.T) {
			b := startWithRetries(t, conf)
			second := b.All(codec.PopRetryTopicV1("T", "g"), 0)[1]
			raw, err := b.Store().ReadRecord(second.PhyOffset, nil)
			require.NoError(t, err)
			Patch(t, b.Setup.FS, FirstLog, int64(second.PhyOffset)+int64(bytes.Index(raw, []byte("m1"))), []byte("xx"))
			b.Beat("c", Consumer(t, "g", 1, "T *", codec.RetryTopic("g")+" *"))
			time.Sleep(time.Minute)
			require.Equal(t, []string{"m0", "m2", "m3"}, Bodies(t, b.Do(PullRequest("g", codec.RetryTopic("g"), 0, 0, 0))))
			require.Contains(t, b.Log.String(), report)
			b.Stop()
		})
	}
}

// The name of a POP retry topic joins those of group and topic, which is too long for that of a long light queue.
func TestMessageWithoutARetryTopicBecomesADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "enableLmq=true\nenableMultiDispatch=true\n")
		light := "%LMQ%" + strings.Repeat("x", 245)
		b.MustSend("T", 0, codec.PropInnerMultiDispatch+"\x01"+light+"\x02", "m0")
		time.Sleep(time.Second)
		require.Equal(t, codec.RespSuccess, b.Do(PopRequest(light, -1, 1, time.Second, 0, nil)).Code)
		time.Sleep(time.Minute)
		require.Equal(t, []string{"m0"}, Bodies(t, b.Do(PullRequest("g", codec.DLQTopic("g"), 0, 0, 0))))
		require.Contains(t, b.Log.String(), "the name of its retry topic is too long")
		b.Stop()
	})
}

func TestGroupThatCanHaveNoRetriesMayNotPop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "enableLmq=true\n")
		b.SendN("T", 0, 1)
		answer := b.Do(PopRequest("T", -1, 1, time.Second, 0,
			func(h *codec.PopMessageRequestHeader) { h.ConsumerGroup = "%LMQ%a/b" }))
		require.Equal(t, codec.RespInvalidParameter, answer.Code)
		require.Contains(t, answer.Remark, "slash")
		b.Stop()
	})
}

func TestFewerReviveQueuesLoseNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.SendN("T", 0, 8)
		var held []Popped
		for range 8 {
			held = append(held, b.PopN("T", 1, 20*time.Second)...)
		}
		time.Sleep(time.Second)
		b = restartWith(b, "reviveQueueNum=1\n")
		invented := held[0]
		invented.Receipt.ReviveQID = 998
		require.Equal(t, codec.RespMessageIllegal, b.Ack(invented).Code)
		for _, m := range held[4:] {
			b.MustAck(m)
		}
		time.Sleep(30 * time.Second)
		require.ElementsMatch(t, fourMessages, PopTexts(b.PopN("T", 32, time.Minute)))
		b.Stop()
	})
}

func TestFewerReadQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.SendN("T", 3, 3)
		held := b.PopN("T", 2, 5*time.Second)
		b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
		require.Regexp(t, "readQueueNums hides messages.* queueId=3 group=g messages=1", b.Log.String())
		b.MustAck(held[0])
		time.Sleep(10 * time.Second)
		require.Equal(t, []string{"m1"}, PopTexts(b.PopN("T", 32, time.Minute)))
		b.Stop()
	})
}

func TestLagCountsHeldMessagesAfterARestart(t *testing.T) {
	for _, stop := range []func(*Instance) *Instance{(*Instance).Restart, (*Instance).Kill} {
		synctest.Test(t, func(t *testing.T) {
			b := StartPopBroker(t, "")
			b.SendN("T", 0, 10)
			held := b.PopN("T", 6, time.Minute)
			b.MustAck(held[5])
			time.Sleep(time.Second)
			b = stop(b)
			time.Sleep(time.Second)
			b.MustAck(held[4])
			require.EqualValues(t, 8, b.LagOf("g"), "4 held and 4 waiting")
			b.MustAck(held[3])
			b.Change(held[2], time.Hour)
			for range 90 { // in which two of them become retries
				require.EqualValues(t, 7, b.LagOf("g"))
				time.Sleep(1001 * time.Millisecond)
			}
			b.Stop()
		})
	}
}

func TestLagCountsRetriesWhileConsumersAreGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startWithRetries(t, "")
		time.Sleep(11 * time.Minute) // the subscription of its pops expires
		b.Peer = b.Dial()            // and so does an idle connection
		require.EqualValues(t, 4, b.LagOf("g"))
		b = b.Restart()
		b.CreateGroup("g_T", nil) // the name of the retry topic fits it too
		require.EqualValues(t, 4, b.LagOf("g"))
		var stats body.ConsumeStats
		b.MustCall(codec.ReqGetConsumeStats, &codec.GetConsumeStatsRequestHeader{ConsumerGroup: "g"}, &stats)
		diff := codec.QueueOffset(0)
		for _, o := range stats.OffsetTable {
			diff += o.BrokerOffset - o.ConsumerOffset
		}
		require.EqualValues(t, 4, diff, "as mqadmin consumerProgress adds it up")
		b.Stop()
	})
}
