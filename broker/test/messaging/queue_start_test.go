package messaging_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

func TestBroadcastBeginsNewQueuesAtTheirStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		cd := Consumer(t, "g", 1, "T *")
		cd.MessageModel = body.Broadcasting
		b.Beat("c", cd)
		for id := range 2 {
			b.CreateTopic("T", int32(id+1), 6)
			b.SendN("T", id, 2)
			b.Beat("c", cd)
			got, _ := b.PullOn(id, 2)
			require.Equal(t, []string{"m0", "m1"}, got)
		}
		b.CreateTopic("T", 1, 6)
		Elapse(time.Second)
		late := b.Dial()
		late.Beat("late", cd)
		b.CreateTopic("T", 2, 6)
		got, _ := late.PullOn(1, 2)
		require.Empty(t, got)
	})
}

func TestRunningConsumerBeginsARecreatedTopicAtItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		b.SendN("T", 0, 2)
		b.RemoveTopic("T")
		require.Equal(t, codec.RespTopicNotExist, b.Do(PullRequest("g", "T", 0, 2, 0)).Code)
		b.SendN("T", 0, 3)
		b.Do(LitePull(0, 2)) // its response is lost
		require.NotZero(t, b.Call(codec.ReqUpdateConsumerOffset,
			&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", CommitOffset: 2}, nil).Code)
		got, _ := b.PullOn(0, 2)
		require.Equal(t, []string{"m0", "m1", "m2"}, got)
	})
}
