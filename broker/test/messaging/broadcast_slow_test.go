package messaging_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

// slowJava acts as a broadcasting consumer of T in a Java process that answers the broker's questions late.
type slowJava struct {
	*Peer
	t           *testing.T
	b           *Instance
	lite        bool
	sendsFilter bool // postSubscriptionWhenPull
	created     time.Time
	skew, delay time.Duration
	silentUntil time.Time
	got         []string

	mu     sync.Mutex
	queues map[int]body.ProcessQueueInfo
}

func (c *slowJava) millis(at time.Time) int64 { return at.Add(c.skew).UnixMilli() }

func (c *slowJava) consumer() *body.ConsumerData {
	cd := Consumer(c.t, "g", 1, "T *")
	if cd.MessageModel = body.Broadcasting; c.lite {
		cd.ConsumeType = body.ConsumeActively
	}
	return cd
}

func (c *slowJava) report(req *codec.Command) *codec.Command {
	if req.Code != codec.ReqGetConsumerRunningInfo || time.Now().Before(c.silentUntil) {
		return nil
	}
	cd := c.consumer()
	info := &body.ConsumerRunningInfo{SubscriptionSet: cd.SubscriptionDataSet,
		MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{},
		Properties: map[string]string{body.RunningConsumeType: string(cd.ConsumeType),
			"messageModel": string(body.Broadcasting), "consumeFromWhere": string(body.FromLastOffset),
			body.RunningConsumerStartTimestamp: fmt.Sprint(c.millis(c.created))}}
	c.mu.Lock()
	for id, q := range c.queues {
		info.MQTable[body.MessageQueue{Topic: "T", BrokerName: "broker-a", QueueID: int32(id)}] = &q
	}
	c.mu.Unlock()
	<-time.After(c.delay)
	resp := codec.NewResponse(req, codec.RespSuccess, "")
	resp.Body, _ = body.Encode(info)
	return resp
}

func (c *slowJava) greet(cd *body.ConsumerData) {
	hb := Heartbeat("c", cd)
	hb.ProducerDataSet = []*body.ProducerData{{GroupName: codec.InnerProducerGroup}}
	Permitted(c.t, c.TryBeat(hb))
}

func (c *slowJava) beat() { c.greet(c.consumer()) }

func (c *slowJava) unregister() {
	c.MustCall(codec.ReqUnregisterClient, &codec.UnregisterClientRequestHeader{ClientID: "c", ConsumerGroup: "g"}, nil)
}

// send stores a message, and lets a moment pass.
func (c *slowJava) send(text string) { sendTagged(c.b, text); Elapse(time.Second) }

// change takes a queue if the consumer does not hold it yet.
func (c *slowJava) change(id int, change func(q *body.ProcessQueueInfo, now int64)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q, now := c.queues[id], c.millis(time.Now())
	if q.LastLockTimestamp == 0 {
		q.LastLockTimestamp, q.LastConsumeTimestamp = now, now
	}
	change(&q, now)
	c.queues[id] = q
}

func (c *slowJava) request(id int, at codec.QueueOffset) *codec.Command {
	c.change(id, func(q *body.ProcessQueueInfo, now int64) { q.LastPullTimestamp = now })
	req := PullWith("g", "T", id, at, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.SubVersion, h.SuspendTimeoutMillis = h.SysFlag|codec.PullFlagSuspend, 1, 15_000
		if c.lite {
			h.SysFlag |= codec.PullFlagLitePull
		} else if !c.sendsFilter {
			h.SysFlag, h.Subscription = codec.PullFlagSuspend, nil
		}
	})
	req.Language = codec.LanguageJava
	return req
}

// read follows the answers for queue 0 to its end.
func (c *slowJava) read(at codec.QueueOffset) {
	for range 20 {
		answer, h := c.Pulled(c.Do(c.request(0, at)))
		switch answer.Code {
		case codec.RespPullNotFound:
			return
		case codec.RespSubscriptionNotExist:
			Elapse(3 * time.Second)
			c.beat()
			continue
		case codec.RespSuccess:
			c.change(0, func(q *body.ProcessQueueInfo, now int64) { q.LastConsumeTimestamp = now + 1 })
		}
		c.got, at = append(c.got, Bodies(c.t, answer)...), h.NextBeginOffset
	}
	require.FailNow(c.t, "it does not reach the end")
}

// newSlowJava creates a consumer after the messages "old" and "early".
func newSlowJava(t *testing.T, static bool) *slowJava {
	b, _ := StartWaiting(t, "serverChannelMaxIdleTimeSeconds=1000\n")
	if b.CreateTopic("T", 2, 6); static {
		require.Zero(t, b.Do(StaticRequest(t, "T", 1, 2, swapQueues)).Code)
	}
	c := &slowJava{t: t, b: b, queues: map[int]body.ProcessQueueInfo{}}
	c.send("old")
	Elapse(3 * time.Minute)
	c.send("early")
	c.Peer = b.Dial()
	c.created, c.Serve = time.Now(), c.report
	return c
}

// runSlowJava runs the steps in a plain and in a static topic.
func runSlowJava(t *testing.T, name string, steps func(*slowJava), want ...string) {
	for _, static := range []bool{false, true} {
		t.Run(fmt.Sprint(name, ", static=", static), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newSlowJava(t, static)
				steps(c)
				require.Equal(t, want, c.got)
			})
		})
	}
}

// beginLate has the first heartbeat and the query for the end arrive after the message "first".
func (c *slowJava) beginLate() {
	if c.send("first"); !c.lite {
		c.beat()
	}
	c.AskEnd()
	c.send("second")
	c.read(3)
}

func TestSlowBroadcasterGetsAllSinceItsStart(t *testing.T) {
	for _, lite := range []bool{false, true} {
		f := func(name string, prepare func(*slowJava), want ...string) {
			runSlowJava(t, fmt.Sprint(name, ", lite=", lite), func(c *slowJava) {
				c.lite = lite
				prepare(c)
				c.beginLate()
			}, want...)
		}
		f("late answers", func(c *slowJava) { c.delay = 5 * time.Second }, "first", "second")
		f("fast clock", func(c *slowJava) { c.delay, c.skew = 5*time.Second, 3*time.Second }, "first", "second")
		f("lost answers", func(c *slowJava) { c.silentUntil = time.Now().Add(20 * time.Second) }, "first", "second")
		f("no answer", func(c *slowJava) { c.silentUntil = time.Now().Add(time.Hour) }, "early", "first", "second")
		f("slow start", func(*slowJava) { Elapse(time.Minute) }, "first", "second")
		runSlowJava(t, fmt.Sprint("long pause, lite=", lite), func(c *slowJava) {
			c.lite, c.silentUntil = lite, time.Now().Add(time.Minute)
			c.send("first")
			c.beat()
			c.AskEnd()
			c.Do(c.request(0, 3))
			for range 3 {
				Elapse(time.Minute)
				c.beat()
			}
			c.read(3)
		}, "first")
	}
	runSlowJava(t, "queue taken during an answer", func(c *slowJava) {
		c.delay = 500 * time.Millisecond
		c.b.MustSend("T", 1, "", "other")
		c.send("first")
		c.beat()
		c.Begin(c.request(1, 1))
		Elapse(100 * time.Millisecond)
		c.AskEnd()
		c.read(3)
	}, "first")
	runSlowJava(t, "read before its heartbeat", func(c *slowJava) {
		c.sendsFilter = true
		c.send("first")
		c.AskEnd()
		c.send("second")
		c.read(3)
		c.beat()
		c.read(4)
	}, "second", "first", "second")
	runSlowJava(t, "read before its heartbeat, with an end from elsewhere", func(c *slowJava) {
		c.sendsFilter = true
		c.send("first")
		c.send("second")
		c.read(3)
		c.beat()
		c.read(4)
	}, "second", "first", "second")
	runSlowJava(t, "read all before its heartbeat", func(c *slowJava) {
		c.sendsFilter = true
		c.AskEnd()
		c.send("first")
		c.read(2)
		c.beat()
		c.read(3)
	}, "first")
	runSlowJava(t, "reconnected after a long run", func(c *slowJava) {
		c.sendsFilter = true
		c.created = c.created.Add(-3 * time.Minute)
		c.send("consumed")
		c.send("next")
		c.read(3)
		c.beat()
		c.read(4)
	}, "next")
	runSlowJava(t, "started again during a question", func(c *slowJava) {
		var stopped atomic.Bool
		c.Serve = func(req *codec.Command) *codec.Command {
			if req.Code != codec.ReqGetConsumerRunningInfo || stopped.Swap(true) {
				return c.report(req)
			}
			<-time.After(time.Second)
			return codec.NewResponse(req, codec.RespSystemError, "The Consumer Group <g> not exist in this consumer")
		}
		c.beat()
		pull := c.Begin(c.request(0, 2))
		synctest.Wait()
		c.unregister()
		<-pull
		c.beginLate()
	}, "first", "second")
	runSlowJava(t, "started again on its connection", func(c *slowJava) {
		c.beat()
		c.read(2)
		c.unregister()
		c.beginLate()
	}, "first", "second")
}

func TestSubscriptionOfRunningBroadcasterBeginsAtTheEnd(t *testing.T) {
	runSlowJava(t, "push", func(c *slowJava) {
		cd := c.consumer()
		cd.SubscriptionDataSet[0].Topic = "U"
		c.greet(cd)
		Elapse(time.Minute)
		c.beginLate()
	}, "second")
}

// Until a pull is answered, the consumer stores no offset, so a restart would begin at a later end.
func TestFirstPullOfBroadcasterIsAnsweredAtOnce(t *testing.T) {
	runSlowJava(t, "push", func(c *slowJava) {
		c.beat()
		c.AskEnd()
		_, h := c.Pulled(c.Do(c.request(0, 2)))
		require.EqualValues(c.t, 2, h.NextBeginOffset)
		require.Less(c.t, time.Since(c.created), time.Second)
		c.read(2)
		require.GreaterOrEqual(c.t, time.Since(c.created), 15*time.Second, "later pulls wait")
	})
}

// RocketMQ's proxy passes the SDKs' pulls on, but neither their heartbeats nor the broker's questions.
func TestConnectionWithoutHeartbeatsIsNotAwaited(t *testing.T) {
	runSlowJava(t, "lite", func(c *slowJava) {
		c.lite, c.silentUntil = true, time.Now().Add(time.Hour)
		c.AskEnd() // a session opens with its first request
		Elapse(time.Minute)
		c.AskEnd()
		began := time.Now()
		answer, h := c.Pulled(c.Do(c.request(0, 2)))
		require.Equal(c.t, codec.RespPullRetryImmediately, answer.Code)
		require.EqualValues(c.t, 2, h.NextBeginOffset)
		require.Less(c.t, time.Since(began), 2*time.Second)
	})
}
