package pop_test

import (
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/grpcclient"
)

// attempts lists messages as "body:attempt".
func attempts(list []*v2.Message) (out []string) {
	for _, m := range list {
		out = append(out, fmt.Sprint(string(m.Body), ":", m.SystemProperties.GetDeliveryAttempt()))
	}
	return out
}

func TestOnlyTheFailingMessageOfAFIFOQueueDies(t *testing.T) {
	b := StartGRPC(t, "")
	b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly, g.RetryMaxTimes = true, 2 })
	c := b.SDK(InGroupG)
	for _, m := range [][2]string{{"bad", "A"}, {"good", "B"}, {"next", "A"}, {"unread", "C"}} {
		c.Send(m[0], func(out *v2.Message) { out.SystemProperties.MessageGroup = &m[1] })
	}
	b.WaitQueue("T", 0, 4)
	for _, want := range [][]string{{"bad:1", "good:1", "next:1", "unread:1"}, {"bad:2", "next:2", "unread:2"},
		{"bad:3", "next:2", "unread:2"}} {
		got := c.Receive(len(want), nil)
		require.Equal(t, want, attempts(got))
		for _, m := range got {
			if string(m.Body) == "good" {
				require.NoError(t, c.Client.Ack(c.Ctx, m))
			} else {
				c.Hide(m, 0)
			}
		}
	}
	require.Equal(t, []string{"next:2", "unread:2"}, attempts(c.Receive(2, nil)))
	require.Equal(t, []string{"bad"}, b.DeadLetters("G"))
}

// The acks behind a message that never succeeds are remembered, so their number needs a limit.
func TestAcksBehindAnOpenMessageAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.SendKeyed("failing:m0")
		for i := range 199 {
			b.SendKeyed(fmt.Sprint("other:m", i+1))
		}
		acked := map[string]bool{}
		work := func(got []Popped) {
			for _, m := range got {
				require.False(t, acked[m.Body], m.Body)
				acked[m.Body] = true
				b.MustAck(m)
			}
		}
		for round := range 8 {
			got := b.PopOrdered("", 32)
			require.Equal(t, "m0", got[0].Body)
			work(got[1:])
			b.Change(got[0], 0)
			if round == 1 {
				b = b.Restart()
				time.Sleep(time.Second)
			}
		}
		require.Less(t, len(acked), 100)
		for len(acked) < 200 {
			got := b.PopOrdered("", 32)
			require.NotEmpty(t, got)
			work(got)
		}
		b.Commit("g", "T", 0, 198)
		require.Equal(t, []string{"m198", "m199"}, PopTexts(b.PopOrdered("", 32)), "an operator has moved the group back")
		b.Stop()
	})
}

// bury stores a dead letter of the group that has had many attempts.
func bury(b *Instance, group string) {
	b.T.Helper()
	b.CreateGroup(group, func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 2 })
	answer := b.Do(SendWith(codec.RetryTopic(group), []byte("dead"), func(h *codec.SendMessageHeader) {
		h.ReconsumeTimes, h.Properties.Value = 17, []byte("RETRY_TOPIC\x01T\x02")
	}))
	require.Equal(b.T, codec.RespSuccess, answer.Code, answer.Remark)
	b.WaitQueue(codec.DLQTopic(group), 0, 1)
}

// A group that consumes dead letters gives each its own attempts. It makes no copy of its own.
func TestDeadLettersGetNewAttempts(t *testing.T) {
	popAll := func(b *Instance, topic string) (n int) {
		for ; len(b.PopN(topic, 1, time.Second)) > 0; n++ {
			time.Sleep(4 * time.Second)
		}
		return n
	}
	pullAll := func(b *Instance, topic string) (n int) {
		for rec := b.All(topic, 0)[0]; n < 10; rec = b.All(codec.RetryTopic("g"), 0)[pullRetries(b)-1] {
			before := pullRetries(b)
			b.MustCall(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: rec.PhyOffset, Group: "g",
				DelayLevel: 1}, nil)
			time.Sleep(2 * time.Second)
			if n++; pullRetries(b) == before {
				break
			}
		}
		return n
	}
	for _, failAll := range []func(*Instance, string) int{popAll, pullAll} {
		for _, owner := range []string{"g", "other"} {
			synctest.Test(t, func(t *testing.T) {
				b := StartPopBroker(t, "")
				b.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 2 })
				bury(b, owner)
				require.Equal(t, 3, failAll(b, codec.DLQTopic(owner)))
				require.Equal(t, []string{"dead"}, b.DeadLetters("g"))
				b.Stop()
			})
		}
	}
}

func pullRetries(b *Instance) codec.QueueOffset { return b.Store().MaxOffset(codec.RetryTopic("g"), 0) }

func TestOwnDeadLetterIsNotCopied(t *testing.T) {
	b := StartGRPC(t, "")
	bury(b, "G")
	c := b.SDK(grpcclient.Options{Topic: codec.DLQTopic("G"), Group: "G"})
	got := c.Receive(1, nil)
	require.Equal(t, []string{"dead:1"}, attempts(got))
	require.NoError(t, c.GiveUp(got[0].SystemProperties.GetReceiptHandle()))
	Permitted(t, b.Do(SendWith(codec.RetryTopic("G"), []byte("dead"), func(h *codec.SendMessageHeader) { // an orderly consumer
		h.ReconsumeTimes, h.Properties.Value = 18, []byte("RETRY_TOPIC\x01%DLQ%G\x02")
	})))
	require.Equal(t, []string{"dead"}, b.DeadLetters("G"))
}

func TestResentDeadLetterKeepsItsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		bury(b, "g")
		b.MustCall(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Group: "g", DelayLevel: 1,
			Offset: b.All(codec.DLQTopic("g"), 0)[0].PhyOffset, MaxReconsumeTimes: new(int32(math.MaxInt32))}, nil)
		time.Sleep(2 * time.Second)
		require.Equal(t, "T", Prop(t, b.All(codec.RetryTopic("g"), 0)[0], codec.PropRetryTopic))
		b.Stop()
	})
}

// A consumer may send a failed message to its retry topic at any broker, also one where its group holds no lock.
func TestOrderlyConsumerThatGivesUpMakesADeadLetter(t *testing.T) {
	f := func(name string, retries int32, level string, wantDead int) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := StartPopBroker(t, "")
				b.CreateGroup("g", nil)
				Permitted(t, b.Do(SendWith(codec.RetryTopic("g"), []byte("bad"), func(h *codec.SendMessageHeader) {
					h.ReconsumeTimes, h.MaxReconsumeTimes, h.HasMax = retries, 3, true
					h.Properties.Value = []byte("RETRY_TOPIC\x01T\x02DELAY\x01" + level + "\x02")
				})))
				Elapse(time.Second)
				require.Len(t, b.DeadLetters("g"), wantDead)
			})
		})
	}
	f("orderly Java 4", 3, "6", 1)
	f("orderly Java 5", 4, "6", 1)
	f("last retry of a concurrent consumer", 3, "5", 0)
}

func TestCleanCloseCountsNoAttempt(t *testing.T) {
	b := StartGRPC(t, "timerPrecisionMs=100\nreviveInterval=100\n", "invisibleTimeMillisWhenClear=0")
	for i := range 5 {
		b.MustSend("T", 0, "", fmt.Sprint(i))
	}
	b.WaitQueue("T", 0, 5)
	for group, ordered := range map[string]bool{"G": false, "FIFO": true} {
		b.CreateGroup(group, func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly, g.RetryMaxTimes = ordered, 0 })
		b.Commit(group, "T", 0, 0)
		c := b.SDK(grpcclient.Options{Group: group})
		c.Receive(5, autoRenew)
		require.NoError(t, grpcclient.Check(c.API.NotifyClientTermination(c.Ctx, &v2.NotifyClientTerminationRequest{})))
		require.ElementsMatch(t, []string{"0:1", "1:1", "2:1", "3:1", "4:1"},
			attempts(b.SDK(grpcclient.Options{Group: group}).Receive(5, nil)))
		require.Empty(t, b.DeadLetters(group))
	}
}

func TestGRPCGroupWithoutRetryQueuesKeepsDeadLetters(t *testing.T) {
	b := StartGRPC(t, "")
	b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryQueueNums = 0 })
	b.Commit("G", "T", 0, 0)
	c := b.SDK(InGroupG)
	c.Send("dead", nil)
	require.NoError(t, c.GiveUp(c.Receive(1, nil)[0].SystemProperties.GetReceiptHandle()))
	b.RequireQueue(codec.DLQTopic("G"), 0, "dead")
}

func TestGRPCNamespacesInLocalMode(t *testing.T) {
	b := StartGRPC(t, "")
	b.CreateTopic("live%T", 1, codec.PermRead|codec.PermWrite)
	b.SDK(grpcclient.Options{Namespace: "live"}).Send("own", nil)
	require.NotContains(t, b.Log.String(), "the namespace has no such topic")
	b.SDK(grpcclient.Options{Namespace: "test"}).Send("shared", nil)
	require.Regexp(t, "the namespace has no such topic.*qualified=test%T", b.Log.String())
	b.RequireQueue("live%T", 0, "own")
	b.RequireQueue("T", 0, "shared")
}
