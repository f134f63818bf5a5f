package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
)

func litePull(queueID int, at codec.QueueOffset) *codec.Command {
	return pullWith("g", "T", queueID, at, func(h *codec.PullMessageHeader) { h.SysFlag |= codec.PullFlagLitePull })
}

// pullOn follows the responses for a queue of T to its end.
func (p *peer) pullOn(queueID int, at codec.QueueOffset) (got []string, end codec.QueueOffset) {
	for {
		answer, h := p.pulled(p.do(litePull(queueID, at)))
		if answer.Code == codec.RespPullNotFound {
			return got, at
		}
		require.Contains(p.t, []int{codec.RespSuccess, codec.RespPullRetryImmediately, codec.RespPullOffsetMoved}, answer.Code)
		got, at = append(got, bodies(p.t, answer)...), h.NextBeginOffset
	}
}

func TestBroadcastBeginsNewQueuesAtTheirStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := virtualBroker(t, "")
		cd := consumer(t, "g", 1, "T *")
		cd.MessageModel = body.Broadcasting
		b.beat("c", cd)
		for id := range 2 {
			b.createTopic("T", int32(id+1), 6)
			b.sendN("T", id, 2)
			b.beat("c", cd)
			got, _ := b.pullOn(id, 2)
			require.Equal(t, []string{"m0", "m1"}, got)
		}
		b.createTopic("T", 1, 6)
		elapse(time.Second)
		late := b.dial()
		late.beat("late", cd)
		b.createTopic("T", 2, 6)
		got, _ := late.pullOn(1, 2)
		require.Empty(t, got)
	})
}

func TestRunningConsumerBeginsARecreatedTopicAtItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := virtualBroker(t, "")
		b.sendN("T", 0, 2)
		b.mustCall(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "T"}, nil)
		require.Equal(t, codec.RespTopicNotExist, b.do(pullRequest("g", "T", 0, 2, 0)).Code)
		b.sendN("T", 0, 3)
		b.do(litePull(0, 2)) // its response is lost
		require.NotZero(t, b.call(codec.ReqUpdateConsumerOffset,
			&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", CommitOffset: 2}, nil).Code)
		got, _ := b.pullOn(0, 2)
		require.Equal(t, []string{"m0", "m1", "m2"}, got)
	})
}
