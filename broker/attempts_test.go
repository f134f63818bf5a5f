package broker

import (
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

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

func (b *testBroker) deadLetters(group string) (out []string) {
	b.eventually(func() bool { return b.store.DispatchBehindBytes() == 0 })
	if b.store.MaxOffset(codec.DLQTopic(group), 0) <= 0 {
		return nil
	}
	for _, rec := range b.all(codec.DLQTopic(group), 0) {
		out = append(out, string(rec.Body))
	}
	return out
}

func TestOnlyTheFailingMessageOfAFIFOQueueDies(t *testing.T) {
	b := startGRPC(t, "")
	b.createGroup("G", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly, g.RetryMaxTimes = true, 2 })
	c := b.sdk(inGroupG)
	for _, m := range [][2]string{{"bad", "A"}, {"good", "B"}, {"next", "A"}, {"unread", "C"}} {
		c.send(m[0], func(out *v2.Message) { out.SystemProperties.MessageGroup = &m[1] })
	}
	b.waitQueue("T", 0, 4)
	for _, want := range [][]string{{"bad:1", "good:1", "next:1", "unread:1"}, {"bad:2", "next:2", "unread:2"},
		{"bad:3", "next:2", "unread:2"}} {
		got := c.receive(len(want), nil)
		require.Equal(t, want, attempts(got))
		for _, m := range got {
			if string(m.Body) == "good" {
				require.NoError(t, c.Ack(c.ctx, m))
			} else {
				c.hide(m, 0)
			}
		}
	}
	require.Equal(t, []string{"next:2", "unread:2"}, attempts(c.receive(2, nil)))
	require.Equal(t, []string{"bad"}, b.deadLetters("G"))
}

func (b *testBroker) popOrdered(attemptID string, most int) []popped {
	b.t.Helper()
	got, _ := popAnswer(b.t, b.do(popRequest("T", -1, most, time.Hour, 0,
		func(h *codec.PopMessageRequestHeader) { h.Order, h.AttemptID = true, attemptID })))
	return got
}

// The acks behind a message that never succeeds are remembered, so their number needs a limit.
func TestAcksBehindAnOpenMessageAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "")
		b.sendKeyed("failing:m0")
		for i := range 199 {
			b.sendKeyed(fmt.Sprint("other:m", i+1))
		}
		acked := map[string]bool{}
		work := func(got []popped) {
			for _, m := range got {
				require.False(t, acked[m.body], m.body)
				acked[m.body] = true
				b.mustAck(m)
			}
		}
		for round := range 8 {
			got := b.popOrdered("", 32)
			require.Equal(t, "m0", got[0].body)
			work(got[1:])
			b.change(got[0], 0)
			if round == 1 {
				b = b.restart()
				time.Sleep(time.Second)
			}
		}
		require.Less(t, len(acked), 100)
		for len(acked) < 200 {
			got := b.popOrdered("", 32)
			require.NotEmpty(t, got)
			work(got)
		}
		b.mustCall(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T",
			CommitOffset: 198}, nil)
		require.Equal(t, []string{"m198", "m199"}, popTexts(b.popOrdered("", 32)), "an operator has moved the group back")
		b.stop()
	})
}

// bury stores a dead letter of the group that has had many attempts.
func (b *testBroker) bury(group string) {
	b.t.Helper()
	b.createGroup(group, func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 2 })
	answer := b.do(sendWith(codec.RetryTopic(group), []byte("dead"), func(h *codec.SendMessageHeader) {
		h.ReconsumeTimes, h.Properties.Value = 17, []byte("RETRY_TOPIC\x01T\x02")
	}))
	require.Equal(b.t, codec.RespSuccess, answer.Code, answer.Remark)
	b.waitQueue(codec.DLQTopic(group), 0, 1)
}

// A group that consumes dead letters gives each its own attempts. It makes no copy of its own.
func TestDeadLettersGetNewAttempts(t *testing.T) {
	popAll := func(b *testBroker, topic string) (n int) {
		for ; len(b.popN(topic, 1, time.Second)) > 0; n++ {
			time.Sleep(4 * time.Second)
		}
		return n
	}
	pullAll := func(b *testBroker, topic string) (n int) {
		for rec := b.all(topic, 0)[0]; n < 10; rec = b.all(codec.RetryTopic("g"), 0)[pullRetries(b)-1] {
			before := pullRetries(b)
			b.mustCall(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: rec.PhyOffset, Group: "g",
				DelayLevel: 1}, nil)
			time.Sleep(2 * time.Second)
			if n++; pullRetries(b) == before {
				break
			}
		}
		return n
	}
	for _, failAll := range []func(*testBroker, string) int{popAll, pullAll} {
		for _, owner := range []string{"g", "other"} {
			synctest.Test(t, func(t *testing.T) {
				b := startPopBroker(t, "")
				b.createGroup("g", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 2 })
				b.bury(owner)
				require.Equal(t, 3, failAll(b, codec.DLQTopic(owner)))
				require.Equal(t, []string{"dead"}, b.deadLetters("g"))
				b.stop()
			})
		}
	}
}

func pullRetries(b *testBroker) codec.QueueOffset { return b.store.MaxOffset(codec.RetryTopic("g"), 0) }

func TestOwnDeadLetterIsNotCopied(t *testing.T) {
	b := startGRPC(t, "")
	b.bury("G")
	c := b.sdk(grpcclient.Options{Topic: codec.DLQTopic("G"), Group: "G"})
	got := c.receive(1, nil)
	require.Equal(t, []string{"dead:1"}, attempts(got))
	require.NoError(t, c.giveUp(got[0].SystemProperties.GetReceiptHandle()))
	permitted(t, b.do(sendWith(codec.RetryTopic("G"), []byte("dead"), func(h *codec.SendMessageHeader) { // an orderly consumer
		h.ReconsumeTimes, h.Properties.Value = 18, []byte("RETRY_TOPIC\x01%DLQ%G\x02")
	})))
	require.Equal(t, []string{"dead"}, b.deadLetters("G"))
}

func TestResentDeadLetterKeepsItsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "")
		b.bury("g")
		b.mustCall(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Group: "g", DelayLevel: 1,
			Offset: b.all(codec.DLQTopic("g"), 0)[0].PhyOffset, MaxReconsumeTimes: new(int32(math.MaxInt32))}, nil)
		time.Sleep(2 * time.Second)
		require.Equal(t, "T", prop(t, b.all(codec.RetryTopic("g"), 0)[0], codec.PropRetryTopic))
		b.stop()
	})
}

func TestCleanCloseCountsNoAttempt(t *testing.T) {
	b := startGRPC(t, "timerPrecisionMs=100\nreviveInterval=100\n", "invisibleTimeMillisWhenClear=0")
	for i := range 5 {
		b.mustSend("T", 0, "", fmt.Sprint(i))
	}
	b.waitQueue("T", 0, 5)
	for group, ordered := range map[string]bool{"G": false, "FIFO": true} {
		b.createGroup(group, func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly, g.RetryMaxTimes = ordered, 0 })
		b.mustCall(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: group, Topic: "T"}, nil)
		c := b.sdk(grpcclient.Options{Group: group})
		c.receive(5, autoRenew)
		require.NoError(t, grpcclient.Check(c.API.NotifyClientTermination(c.ctx, &v2.NotifyClientTerminationRequest{})))
		require.ElementsMatch(t, []string{"0:1", "1:1", "2:1", "3:1", "4:1"},
			attempts(b.sdk(grpcclient.Options{Group: group}).receive(5, nil)))
		require.Empty(t, b.deadLetters(group))
	}
}

func TestGRPCGroupWithoutRetryQueuesKeepsDeadLetters(t *testing.T) {
	b := startGRPC(t, "")
	b.createGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryQueueNums = 0 })
	b.mustCall(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "G", Topic: "T"}, nil)
	c := b.sdk(inGroupG)
	c.send("dead", nil)
	require.NoError(t, c.giveUp(c.receive(1, nil)[0].SystemProperties.GetReceiptHandle()))
	b.requireQueue(codec.DLQTopic("G"), 0, "dead")
}

func TestGRPCNamespacesInLocalMode(t *testing.T) {
	b := startGRPC(t, "")
	b.createTopic("live%T", 1, codec.PermRead|codec.PermWrite)
	b.sdk(grpcclient.Options{Namespace: "live"}).send("own", nil)
	require.NotContains(t, b.log.String(), "the namespace has no such topic")
	b.sdk(grpcclient.Options{Namespace: "test"}).send("shared", nil)
	require.Regexp(t, "the namespace has no such topic.*qualified=test%T", b.log.String())
	b.requireQueue("live%T", 0, "own")
	b.requireQueue("T", 0, "shared")
}
