package messaging_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/short"
)

// beginElsewhere has the consumer begin a queue other than the one that the test watches.
func (c *slowJava) beginElsewhere(topic string, id int, end codec.QueueOffset) {
	c.MustCall(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: topic, QueueID: int32(id)}, nil)
	answer := c.Do(PullWith("g", topic, id, end, func(h *codec.PullMessageHeader) {
		if h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|codec.PullFlagSuspend, 1; c.lite {
			h.SysFlag |= codec.PullFlagLitePull
		}
	}))
	require.Contains(c.t, []int{codec.RespPullNotFound, codec.RespPullRetryImmediately}, answer.Code, answer.Remark)
}

func (c *slowJava) takeManyQueues() {
	c.b.CreateTopic("T", 8000, 6)
	for id := range 8000 {
		c.change(id, func(*body.ProcessQueueInfo, int64) {})
	}
}

func TestBroadcasterWithManyQueuesGetsAllSinceItsStart(t *testing.T) {
	ways := map[string]func(*slowJava){
		"topics": func(c *slowJava) {
			for i := range 260 {
				c.b.CreateTopic(fmt.Sprint("U", i), 1, 6)
				c.b.MustSend(fmt.Sprint("U", i), 0, "", "other")
				Elapse(10 * time.Millisecond)
				c.beginElsewhere(fmt.Sprint("U", i), 0, 1)
			}
		},
		"queues of another topic": func(c *slowJava) {
			c.b.CreateTopic("U", 2100, 6)
			for id := range 2100 {
				c.beginElsewhere("U", id, 0)
			}
		},
		"queues of the same topic": (*slowJava).takeManyQueues,
	}
	for name, widen := range ways {
		for _, lite := range short.Turn(short.Round(name, ways), false, true) {
			t.Run(fmt.Sprint(name, ", lite=", lite), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newSlowJava(t, false)
					c.lite = lite
					c.send("first")
					c.beat()
					widen(c)
					c.AskEnd()
					c.send("second")
					c.read(3)
					require.Equal(t, []string{"first", "second"}, c.got)
				})
			})
		}
	}
}

func TestLiteBroadcasterAsksForManyEndsBeforeItsHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowJava(t, false)
		c.lite = true
		c.send("first")
		c.b.CreateTopic("U", 10_000, 6)
		c.AskEnd()
		require.Equal(t, codec.RespSubscriptionNotExist, c.Do(c.request(0, 3)).Code)
		for id := range int32(10_000) {
			c.MustCall(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "U", QueueID: id}, nil)
		}
		c.read(3)
		require.Equal(t, []string{"first"}, c.got)
	})
}

func TestLiteBroadcasterAsksForManyEndsBeforeItsFirstPull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowJava(t, false)
		c.lite = true
		c.send("first")
		c.b.CreateTopic("U", 20_000, 6)
		c.AskEnd()
		for id := range int32(20_000) {
			c.MustCall(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "U", QueueID: id}, nil)
		}
		c.read(3)
		require.Equal(t, []string{"first"}, c.got)
	})
}

func TestBroadcasterWithManyQueuesBeginsAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSlowJava(t, false)
		Elapse(30 * time.Second)
		c.send("first")
		c.takeManyQueues()
		Elapse(100 * time.Second)
		c.beat()
		c.read(3)
		require.Equal(t, []string{"first"}, c.got)
	})
}
