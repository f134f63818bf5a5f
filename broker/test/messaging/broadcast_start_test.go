package messaging_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/broadcast"
	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

// broadcaster answers the broker's question as a Java push consumer does.
type broadcaster struct {
	*Peer
	started time.Time
	skew    time.Duration // of its clock
	hasRead bool
	age     time.Duration // when it took the queue
	id      string        // if set, the question must name it, as with the Go client
	orderly bool
	hasNaN  time.Duration // for how long after its start it cannot encode an answer
	isNew   bool          // the queue
}

func (c *broadcaster) connect(t *testing.T, b *Instance) {
	c.Peer = b.Dial()
	c.Serve = func(req *codec.Command) *codec.Command {
		if id := req.Get("clientId"); c.id != "" && id != c.id {
			return codec.NewResponse(req, codec.RespSystemError, "Can't find specified client instance of: "+id)
		}
		if time.Since(c.started) < c.hasNaN {
			return codec.NewResponse(req, codec.RespSuccess, "json marshal error: json: unsupported value: NaN")
		}
		started := c.started.Add(c.skew).UnixMilli()
		queue := &body.ProcessQueueInfo{LastConsumeTimestamp: started, LastLockTimestamp: started,
			LastPullTimestamp: time.Now().Add(c.skew).UnixMilli()}
		idle := *queue
		if c.hasRead || c.orderly { // Go sets it when it renews its locks
			queue.LastConsumeTimestamp++
		}
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body, _ = body.Encode(&body.ConsumerRunningInfo{SubscriptionSet: Consumer(t, "g", 1, "T *").SubscriptionDataSet,
			MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{{Topic: "T", BrokerName: "broker-a"}: queue,
				{Topic: "T", BrokerName: "broker-b"}: &idle},
			Properties: map[string]string{body.RunningConsumeType: string(body.ConsumePassively),
				body.RunningConsumeOrderly:         fmt.Sprint(c.orderly),
				body.RunningConsumerStartTimestamp: fmt.Sprint(started - c.age.Milliseconds())}})
		return resp
	}
}

// TestBroadcastGetsAllSinceItsStart has a consumer start before "first", learn the end after it, and pull after "second".
func TestBroadcastGetsAllSinceItsStart(t *testing.T) {
	type steps = func(t *testing.T, b *Instance, c *broadcaster, sendFirst func()) *Instance
	f := func(name string, c broadcaster, start steps, want ...string) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, _ := StartWaiting(t, "serverChannelMaxIdleTimeSeconds=1000\n")
				sendTagged(b, "early")
				if Elapse(time.Second); !c.isNew {
					Elapse(3 * time.Minute)
				}
				c.started = time.Now()
				c.connect(t, b)
				sendTagged(start(t, b, &c, func() { sendTagged(b, "first"); Elapse(time.Second); c.AskEnd() }), "second")
				answer, h := c.Pulled(c.Do(pushPull(2, 1)))
				if answer.Code == codec.RespPullRetryImmediately {
					answer = c.Do(pushPull(h.NextBeginOffset, 1))
				}
				require.Equal(t, want, Bodies(t, answer))
			})
		})
	}
	restart := func(t *testing.T, b *Instance, c *broadcaster, sendFirst func()) *Instance {
		c.BroadcastAs(t, "c")
		sendFirst()
		b = b.Kill()
		c.connect(t, b)
		c.BroadcastAs(t, "c")
		return b
	}
	f("restart", broadcaster{}, restart, "first", "second")
	f("slow clock", broadcaster{skew: -time.Hour}, restart, "first", "second")
	f("fast clock", broadcaster{skew: time.Hour}, restart, "first", "second")
	f("running consumer", broadcaster{hasRead: true}, restart, "second")
	f("queue that was taken again", broadcaster{age: time.Hour}, restart, "second")
	f("only another member's heartbeat", broadcaster{}, func(t *testing.T, b *Instance, c *broadcaster, send func()) *Instance {
		send()
		b.BroadcastAs(t, "other")
		c.connect(t, b)
		return b
	}, "first", "second")
	f("Go", broadcaster{id: "c"}, restart, "first", "second")
	f("Go, orderly, new queue", broadcaster{id: "c", orderly: true, isNew: true}, restart, "first", "second")
	f("Go, orderly, old queue", broadcaster{id: "c", orderly: true}, restart, "second")
	pullEarly := func(then func(t *testing.T, c *broadcaster)) steps {
		return func(t *testing.T, b *Instance, c *broadcaster, send func()) *Instance {
			send()
			b.BroadcastAs(t, "other")
			c.connect(t, b)
			require.Equal(t, codec.RespSubscriptionNotExist, c.Do(pushPull(2, 1)).Code)
			then(t, c)
			return b
		}
	}
	f("Go, before its heartbeat", broadcaster{id: "c"},
		pullEarly(func(t *testing.T, c *broadcaster) { c.BroadcastAs(t, "c") }), "first", "second")
	f("Go, without any heartbeat", broadcaster{id: "c"},
		pullEarly(func(*testing.T, *broadcaster) { Elapse(time.Minute) }), "second")
	f("Go, with new statistics", broadcaster{hasNaN: 10 * time.Second},
		pullEarly(func(*testing.T, *broadcaster) { Elapse(10 * time.Second) }), "first", "second")
	f("silent, on a busy connection", broadcaster{}, func(t *testing.T, b *Instance, c *broadcaster, send func()) *Instance {
		c.Peer = b.Dial()
		for range broadcast.MaxEarly {
			c.Do(LitePull(1, 0))
		}
		c.BroadcastAs(t, "c")
		send()
		return b
	}, "first", "second")
}

func TestClientThatCannotAnswerYetIsAskedOncePerPull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		b.SendN("T", 0, 1)
		b.Beat("other", Consumer(t, "g", 1, "T A"))
		c, questions := b.Dial(), 0
		c.Serve = func(req *codec.Command) *codec.Command {
			questions++
			return codec.NewResponse(req, codec.RespSystemError, "Can't find specified client instance of: any")
		}
		require.Equal(t, codec.RespSubscriptionNotLatest, c.Do(pushPull(0, 2)).Code)
		require.Equal(t, 1, questions)
	})
}
