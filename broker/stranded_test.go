package broker

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// startWithRetries returns a broker on which the group g has failed on the four messages of T.
func startWithRetries(t *testing.T, conf string) *testBroker {
	b := startPopBroker(t, conf)
	b.sendN("T", 0, 4)
	require.Len(t, b.popN("T", 4, time.Second), 4)
	time.Sleep(4 * time.Second)
	return b
}

var fourMessages = []string{"m0", "m1", "m2", "m3"}

func (b *testBroker) restartWith(conf string) *testBroker {
	b.s.conf = popConf + conf
	return b.restart()
}

func TestRetriesSurviveChangesOfSettings(t *testing.T) {
	for before, after := range map[string]string{"enableRetryTopicV2=true\n": "enableRetryTopicV2=false\n",
		"": "enableRetryTopicV2=true\nretrieveMessageFromPopRetryTopicV1=false\n"} {
		synctest.Test(t, func(t *testing.T) {
			b := startWithRetries(t, before)
			b = b.restartWith(after)
			require.Equal(t, fourMessages, popTexts(b.popN("T", 32, time.Minute)))
			b.stop()
		})
	}
}

func TestGroupThatBecomesOrderlyGetsItsRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startWithRetries(t, "")
		got := b.popOrdered("", 2)
		require.Equal(t, fourMessages[:2], popTexts(got))
		next := b.begin(popRequest("T", 0, 2, time.Hour, 20*time.Second,
			func(h *codec.PopMessageRequestHeader) { h.Order = true }))
		synctest.Wait()
		began := time.Now()
		b.mustAck(got[0])
		b.mustAck(got[1])
		got, _ = popAnswer(t, await(t, next))
		require.Equal(t, fourMessages[2:], popTexts(got))
		require.Less(t, time.Since(began), time.Second)
		b.stop()
	})
}

func TestGroupThatStopsBeingOrderlyKeepsItsAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "")
		b.sendN("T", 0, 5)
		got := b.popOrdered("", 4)
		b.mustAck(got[1])
		b.mustAck(got[3])
		require.Equal(t, []string{"m0"}, popTexts(b.popN("T", 1, time.Minute)))
		require.Equal(t, []string{"m2", "m4"}, popTexts(b.popN("T", 32, time.Minute)))
		b.stop()
	})
}

func TestGroupThatChangesToPullsGetsItsRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startWithRetries(t, "")
		b.beat("c", consumer(t, "g", 1, "T *", codec.RetryTopic("g")+" *"))
		time.Sleep(time.Minute)
		answer := b.do(pullRequest("g", codec.RetryTopic("g"), 0, 0, 0))
		require.Equal(t, fourMessages, bodies(t, answer))
		from, _ := records(t, answer.Body)[0].Property(codec.PropRetryTopic)
		require.Equal(t, "T", string(from))
		require.Empty(t, b.popN("T", 32, time.Minute))
		b.stop()
	})
}

func TestDamagedRetryDoesNotStrandTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startWithRetries(t, "")
		second := b.all(codec.PopRetryTopicV1("T", "g"), 0)[1]
		raw, err := b.store.ReadRecord(second.PhyOffset, nil)
		require.NoError(t, err)
		patch(t, b.s.fs, firstLog, int64(second.PhyOffset)+int64(bytes.Index(raw, []byte("m1"))), []byte("xx"))
		b.beat("c", consumer(t, "g", 1, "T *", codec.RetryTopic("g")+" *"))
		time.Sleep(time.Minute)
		require.Equal(t, []string{"m0", "m2", "m3"}, bodies(t, b.do(pullRequest("g", codec.RetryTopic("g"), 0, 0, 0))))
		require.Contains(t, b.log.String(), "retry lost: its record is damaged")
		b.stop()
	})
}

// The name of a POP retry topic joins those of group and topic, which is too long for that of a long light queue.
func TestMessageWithoutARetryTopicBecomesADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "enableLmq=true\nenableMultiDispatch=true\n")
		light := "%LMQ%" + strings.Repeat("x", 245)
		b.mustSend("T", 0, codec.PropInnerMultiDispatch+"\x01"+light+"\x02", "m0")
		time.Sleep(time.Second)
		require.Equal(t, codec.RespSuccess, b.do(popRequest(light, -1, 1, time.Second, 0, nil)).Code)
		time.Sleep(time.Minute)
		require.Equal(t, []string{"m0"}, bodies(t, b.do(pullRequest("g", codec.DLQTopic("g"), 0, 0, 0))))
		require.Contains(t, b.log.String(), "the name of its retry topic is too long")
		b.stop()
	})
}

func TestGroupThatCanHaveNoRetriesMayNotPop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "enableLmq=true\n")
		b.sendN("T", 0, 1)
		answer := b.do(popRequest("T", -1, 1, time.Second, 0,
			func(h *codec.PopMessageRequestHeader) { h.ConsumerGroup = "%LMQ%a/b" }))
		require.Equal(t, codec.RespInvalidParameter, answer.Code)
		require.Contains(t, answer.Remark, "slash")
		b.stop()
	})
}

func TestFewerReviveQueuesLoseNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "")
		b.sendN("T", 0, 8)
		var held []popped
		for range 8 {
			held = append(held, b.popN("T", 1, 20*time.Second)...)
		}
		time.Sleep(time.Second)
		b = b.restartWith("reviveQueueNum=1\n")
		invented := held[0]
		invented.receipt.ReviveQID = 998
		require.Equal(t, codec.RespMessageIllegal, b.ack(invented).Code)
		for _, m := range held[4:] {
			b.mustAck(m)
		}
		time.Sleep(30 * time.Second)
		require.ElementsMatch(t, fourMessages, popTexts(b.popN("T", 32, time.Minute)))
		b.stop()
	})
}

func TestFewerReadQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "")
		b.sendN("T", 3, 3)
		held := b.popN("T", 2, 5*time.Second)
		b.createTopic("T", 1, codec.PermRead|codec.PermWrite)
		require.Regexp(t, "readQueueNums hides messages.* queueId=3 group=g messages=1", b.log.String())
		b.mustAck(held[0])
		time.Sleep(10 * time.Second)
		require.Equal(t, []string{"m1"}, popTexts(b.popN("T", 32, time.Minute)))
		b.stop()
	})
}

func (b *testBroker) lagOf(group string) (lag int64) {
	var g insight.Group
	b.mustCall(codec.ReqInspectGroup, &insight.GroupHeader{Group: group}, &g)
	for _, q := range g.Queues {
		lag += q.Lag
	}
	return lag
}

func TestLagCountsHeldMessagesAfterARestart(t *testing.T) {
	for _, stop := range []func(*testBroker) *testBroker{(*testBroker).restart, (*testBroker).kill} {
		synctest.Test(t, func(t *testing.T) {
			b := startPopBroker(t, "")
			b.sendN("T", 0, 10)
			held := b.popN("T", 6, time.Minute)
			b.mustAck(held[5])
			time.Sleep(time.Second)
			b = stop(b)
			time.Sleep(time.Second)
			b.mustAck(held[4])
			require.EqualValues(t, 8, b.lagOf("g"), "4 held and 4 waiting")
			b.mustAck(held[3])
			b.change(held[2], time.Hour)
			for range 90 { // in which two of them become retries
				require.EqualValues(t, 7, b.lagOf("g"))
				time.Sleep(1001 * time.Millisecond)
			}
			b.stop()
		})
	}
}

func TestLagCountsRetriesWhileConsumersAreGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startWithRetries(t, "")
		time.Sleep(11 * time.Minute) // the subscription of its pops expires
		b.peer = b.dial()            // and so does an idle connection
		require.EqualValues(t, 4, b.lagOf("g"))
		b = b.restart()
		b.createGroup("g_T", func(*body.SubscriptionGroupConfig) {}) // the name of the retry topic fits it too
		require.EqualValues(t, 4, b.lagOf("g"))
		var stats body.ConsumeStats
		b.mustCall(codec.ReqGetConsumeStats, &codec.GetConsumeStatsRequestHeader{ConsumerGroup: "g"}, &stats)
		diff := codec.QueueOffset(0)
		for _, o := range stats.OffsetTable {
			diff += o.BrokerOffset - o.ConsumerOffset
		}
		require.EqualValues(t, 4, diff, "as mqadmin consumerProgress adds it up")
		b.stop()
	})
}
