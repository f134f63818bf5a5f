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

// liteConsumer acts as Java's DefaultLitePullConsumer in queue 0 of T. Until a pull is answered, it works out its
// offset anew for each one.
type liteConsumer struct {
	*Peer
	id                  string
	t                   *testing.T
	b                   *Instance
	model               body.MessageModel
	created, subscribed int64
	next, stored        codec.QueueOffset // or -1
	listsQueues         bool              // as 5.x does
	got                 []string
}

func newLiteConsumer(t *testing.T, b *Instance, model body.MessageModel) *liteConsumer {
	Elapse(time.Second)
	now := time.Now().UnixMilli()
	c := &liteConsumer{t: t, id: "c", model: model, created: now, subscribed: now, next: -1, stored: -1}
	c.connect(b)
	return c
}

func (c *liteConsumer) connect(b *Instance) {
	c.b, c.Peer = b, b.Dial()
	c.Serve = func(req *codec.Command) *codec.Command {
		info := &body.ConsumerRunningInfo{SubscriptionSet: Consumer(c.t, "g", c.subscribed, "T *").SubscriptionDataSet,
			Properties: map[string]string{body.RunningConsumeType: string(body.ConsumeActively),
				"messageModel": string(c.model), "consumeFromWhere": string(body.FromLastOffset),
				body.RunningConsumerStartTimestamp: fmt.Sprint(c.created)}}
		if c.listsQueues {
			info.MQTable = map[body.MessageQueue]*body.ProcessQueueInfo{
				{Topic: "T", BrokerName: "broker-a"}: {CommitOffset: int64(c.stored)}}
		}
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body, _ = body.Encode(info)
		return resp
	}
}

func (c *liteConsumer) beat() {
	cd := Consumer(c.t, "g", c.subscribed, "T *")
	cd.MessageModel, cd.ConsumeType = c.model, body.ConsumeActively
	c.Beat(c.id, cd)
}

func (c *liteConsumer) query(code int, header any) codec.QueueOffset {
	at := codec.QueueOffset(-1)
	if answer := c.Call(code, header, nil); answer.Code != codec.RespQueryNotFound {
		_, err := fmt.Sscan(answer.Get("offset"), &at)
		require.NoError(c.t, err)
	}
	return at
}

func (c *liteConsumer) end() codec.QueueOffset {
	return c.query(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T"})
}

func (c *liteConsumer) seekToEnd() {
	c.next = c.end()
	c.query(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: "T"})
	c.end()
}

// pull leaves the consumer as it is after a lost answer.
func (c *liteConsumer) pull() (*codec.Command, codec.PullMessageResponseHeader) {
	at := c.next
	if at < 0 && c.model == body.Clustering { // the flag gives the answer for a queue whose first message is old
		at = c.query(codec.ReqQueryConsumerOffset,
			&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", SetZeroIfNotFound: new(false)})
	}
	if at < 0 {
		at = c.end()
	}
	return c.Pulled(c.Do(PullWith("g", "T", 0, at, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|codec.PullFlagLitePull|codec.PullFlagSuspend, 1000
	})))
}

func (c *liteConsumer) read() []string {
	for range 5 {
		answer, h := c.pull()
		if answer.Code == codec.RespSubscriptionNotExist { // its heartbeat comes meanwhile
			c.beat()
			continue
		}
		c.got, c.next = append(c.got, Bodies(c.t, answer)...), h.NextBeginOffset
		if answer.Code == codec.RespPullNotFound {
			return c.got
		}
	}
	require.FailNow(c.t, "it does not reach the end")
	return nil
}

func (c *liteConsumer) send() { sendTagged(c.b, "first"); Elapse(time.Second) }

// runLite starts a consumer after the message "early", in a plain and in a static topic.
func runLite(t *testing.T, name string, model body.MessageModel, steps func(*liteConsumer), want ...string) {
	for _, static := range []bool{false, true} {
		t.Run(fmt.Sprint(name, ", static=", static), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, _ := StartWaiting(t, "serverChannelMaxIdleTimeSeconds=1000\n")
				if static {
					require.Zero(t, b.Do(StaticRequest(t, "T", 1, 2, swapQueues)).Code)
				}
				sendTagged(b, "early")
				c := newLiteConsumer(t, b, model)
				steps(c)
				require.Equal(t, want, c.read())
			})
		})
	}
}

func TestLiteBroadcasterGetsAllSinceItsStart(t *testing.T) {
	f := func(name string, steps func(*liteConsumer), want ...string) {
		runLite(t, name, body.Broadcasting, steps, want...)
	}
	f("nothing new", (*liteConsumer).beat)
	f("after its heartbeat", func(c *liteConsumer) { c.beat(); c.send() }, "first")
	f("before its heartbeat", (*liteConsumer).send, "first")
	f("without any heartbeat", func(c *liteConsumer) { c.send(); c.pull(); Elapse(time.Minute) }, "first")
	f("fast clock", func(c *liteConsumer) { c.created += 3_600_000; c.beat(); c.send() }, "first")
	f("fast clock, refused", func(c *liteConsumer) { c.created += 3_600_000; c.pull(); c.send() }, "first")
	f("late subscription", func(c *liteConsumer) { c.created -= 60_000; c.send() }, "first")
	f("lost answers", func(c *liteConsumer) { c.beat(); c.pull(); c.send(); c.pull(); c.pull() }, "first")
	f("pull served after the next query", func(c *liteConsumer) { c.beat(); c.send(); c.next = c.end(); c.pull() }, "first")
	f("restart", func(c *liteConsumer) { c.pull(); c.send(); c.connect(c.b.Kill()) }, "first")
	f("reconnect between query and pull", func(c *liteConsumer) {
		c.send()
		c.next = c.end()
		c.Conn.Close()
		newLiteConsumer(c.t, c.b, c.model).end()
		c.connect(c.b)
		c.beat()
	}, "first")
	f("reconnect between seek and pull", func(c *liteConsumer) {
		c.send()
		c.seekToEnd()
		c.Conn.Close()
		Elapse(time.Second)
		c.connect(c.b)
	})
	f("queue taken again", func(c *liteConsumer) { c.beat(); c.read(); c.next = -1; c.send() }, "first")
	f("seek at first", func(c *liteConsumer) { c.beat(); c.send(); c.seekToEnd() })
	f("seek later", func(c *liteConsumer) { c.beat(); c.read(); c.send(); c.seekToEnd() })
	f("queue lost before a poll", func(c *liteConsumer) { c.beat(); c.read(); c.send(); c.pull(); c.next = -1 }, "first")
	f("queue lost after a reconnect", func(c *liteConsumer) {
		c.read()
		c.connect(c.b)
		c.read()
		c.send()
		c.pull()
		c.next = -1
	}, "first")
	f("its process watches the lag", func(c *liteConsumer) {
		c.send()
		for range 4 {
			c.beat()
			c.read()
			Elapse(time.Minute)
		}
		c.end()
	}, "first")
	f("new consumer on the connection", func(c *liteConsumer) {
		c.beat()
		c.read()
		c.MustCall(codec.ReqUnregisterClient, &codec.UnregisterClientRequestHeader{ClientID: "c", ConsumerGroup: "g"}, nil)
		c.send()
		c.id, c.next, c.created = "other", -1, time.Now().UnixMilli()
		c.beat()
	})
	f("reconnect", func(c *liteConsumer) { c.beat(); c.send(); c.read(); c.connect(c.b); c.beat() }, "first")
	f("reconnect while its process watches the lag", func(c *liteConsumer) {
		c.beat()
		c.send()
		c.read()
		c.listsQueues, c.stored = true, c.next
		c.connect(c.b)
		c.beat()
		c.end()
	}, "first")
}

func TestLiteBroadcasterMissesNothingOfAnIdleQueueInADeploy(t *testing.T) {
	f := func(name string, lastRun func(*liteConsumer), want ...string) {
		runLite(t, name, body.Broadcasting, func(c *liteConsumer) {
			lastRun(c)
			c.send()
			Elapse(3 * time.Minute)
			c.next, c.got, c.created = -1, nil, time.Now().UnixMilli()
			c.connect(c.b.Kill())
		}, want...)
	}
	f("idle", func(c *liteConsumer) { c.read() }, "first")
	f("late heartbeat", func(c *liteConsumer) { c.pull(); Elapse(time.Minute); c.read(); c.beat(); c.read() }, "first")
	f("another member", func(c *liteConsumer) { c.read(); c.id = "other" })
	f("deleted offset file", func(c *liteConsumer) {
		c.send()
		c.read()
		Elapse(90 * time.Second)
		c.beat()
		Elapse(time.Minute)
		c.read()
	})
	f("no commit yet", func(c *liteConsumer) { c.send(); c.read(); Elapse(time.Minute); c.read() }, "first", "first")
}

func TestLiteBroadcasterMissesNothingOfAnIdleQueueInALongStop(t *testing.T) {
	f := func(name string, listsQueues bool, afterwards func(*liteConsumer)) {
		runLite(t, name, body.Broadcasting, func(c *liteConsumer) {
			c.listsQueues = listsQueues
			c.read()
			c.send()
			c.b.HangUpAndStop()
			Elapse(5 * time.Hour)
			c.next, c.created = -1, time.Now().UnixMilli()
			c.connect(Start(c.t, c.b.Setup))
			afterwards(c)
		}, "first")
	}
	f("Java 4", false, func(*liteConsumer) {})
	f("Java 5", true, func(*liteConsumer) {})
	f("it stops again before its commit", false, func(c *liteConsumer) {
		c.read()
		c.Conn.Close()
		c.next, c.got = -1, nil
		c.connect(c.b)
	})
}

// A lite pull consumer commits nothing in a queue until it has got a message from it.
func TestGroupKeepsItsStartInAnIdleQueue(t *testing.T) {
	runLite(t, "deploy", body.Clustering, func(c *liteConsumer) {
		c.beat()
		c.read()
		c.send()
		c.next = -1
		c.connect(c.b)
	}, "first")
	runLite(t, "lost answer", body.Clustering, func(c *liteConsumer) { c.beat(); c.pull(); c.send() }, "first")
}

func TestSeekOverridesAStoredOffset(t *testing.T) {
	runLite(t, "to the end", body.Broadcasting, func(c *liteConsumer) {
		c.listsQueues, c.stored = true, 1
		c.beat()
		c.send()
		c.seekToEnd()
	})
}

func TestStoredOffsetIsNotTakenForAnEndThatItsProcessAskedFor(t *testing.T) {
	for stored, want := range map[codec.QueueOffset][]string{-1: nil, 5: AllFive} {
		synctest.Test(t, func(t *testing.T) {
			b := VirtualBroker(t, "")
			require.Zero(t, b.Do(StaticRequest(t, "T", 1, 1, nil)).Code)
			b.SendN("T", 0, 5)
			Elapse(3 * time.Minute)
			c := newLiteConsumer(t, b, body.Broadcasting)
			c.listsQueues, c.stored, c.next = true, stored, stored
			c.beat()
			c.end()
			require.Equal(t, want, c.read())
		})
	}
}

func TestFormerMasterTellsAStoredOffsetFromAnEnd(t *testing.T) {
	for stored, want := range map[string]codec.QueueOffset{"false": 5, "true": 0} {
		synctest.Test(t, func(t *testing.T) {
			b := VirtualBroker(t, "")
			require.Zero(t, b.Do(StaticRequest(t, "T", 1, 1, nil)).Code)
			b.SendN("T", 0, 5)
			Elapse(3 * time.Minute)
			end, former := codec.NewRequest(codec.ReqGetMaxOffset), b.Dial()
			codec.EncodeHeader(end, &codec.GetMaxOffsetRequestHeader{Topic: "T"})
			end.SetInt(local.ExtForwardedConn, 7)
			require.Equal(t, "5", former.Do(end).Get("offset"))
			pull := PullWith("g", "T", 0, 5, func(h *codec.PullMessageHeader) { h.ProxyForwardClientID = []byte("c") })
			pull.SetInt(local.ExtForwardedConn, 7)
			pull.Set(local.ExtForwardedStored, stored)
			_, h := former.Pulled(former.Do(pull))
			require.Equal(t, want, h.NextBeginOffset, stored)
		})
	}
}
