package operations_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

// pusher is a run of a broadcasting Java push consumer that has an offset in queue 0 of T, and none in queue 1.
type pusher struct {
	*Peer
	id   string
	data *body.ConsumerData
}

func startPusher(t *testing.T, b *Instance, id string, from body.ConsumeFromWhere) pusher {
	now := time.Now().UnixMilli()
	c := pusher{b.Dial(), id, Consumer(t, "all", now, "T *")}
	c.data.MessageModel, c.data.ConsumeType, c.data.ConsumeFromWhere = body.Broadcasting, body.ConsumePassively, from
	info := &body.ConsumerRunningInfo{SubscriptionSet: c.data.SubscriptionDataSet,
		MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{b.Self.Queue("T", 0): {},
			b.Self.Queue("T", 1): {CommitOffset: -1, LastLockTimestamp: now, LastConsumeTimestamp: now}},
		Properties: map[string]string{body.RunningConsumeType: string(body.ConsumePassively), "consumeFromWhere": string(from),
			"messageModel": string(body.Broadcasting), body.RunningConsumerStartTimestamp: fmt.Sprint(now)}}
	c.Serve = func(req *codec.Command) *codec.Command {
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body, _ = body.Encode(info)
		return resp
	}
	return c
}

func (c pusher) beat() pusher { c.Beat(c.id, c.data); return c }

// runOn reads queue 1 for so long that the broker takes the consumer to have stored an offset.
func (c pusher) runOn() {
	for range 3 {
		c.beat().pull(0)
		c.pull(0)
		Elapse(61 * time.Second)
	}
}

func (c pusher) settle() {
	c.runOn()
	c.Close()
}

// begin asks where the consumer begins queue 1. The default time is half an hour before its creation.
func (c pusher) begin() codec.QueueOffset {
	req := Request(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T", QueueID: 1}, nil)
	if c.data.ConsumeFromWhere == body.FromTimestamp {
		req = Request(codec.ReqSearchOffsetByTimestamp, &codec.SearchOffsetRequestHeader{Topic: "T", QueueID: 1,
			Timestamp: time.Now().Add(-30 * time.Minute).UnixMilli()}, nil)
	}
	var h codec.OffsetResponseHeader
	require.NoError(c.T, codec.DecodeHeader(c.Do(req), &h))
	return h.Offset
}

func (c pusher) pull(at codec.QueueOffset) *codec.Command { return c.pullQueue(1, at) }

func (c pusher) pullQueue(id int, at codec.QueueOffset) *codec.Command {
	req := PullWith("all", "T", id, at, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.SuspendTimeoutMillis = codec.PullFlagSuspend, 15_000
		h.SubVersion = c.data.SubscriptionDataSet[0].SubVersion
	})
	req.Language = codec.LanguageJava
	return c.Do(req)
}

// read returns the first messages of queue 1. It calls refused after each pull that fails.
func (c pusher) read(refused func()) []string {
	for at, pulls := c.begin(), 0; ; pulls++ {
		switch answer := c.pull(at); answer.Code {
		case codec.RespSuccess, codec.RespPullNotFound:
			return Bodies(c.T, answer)
		case codec.RespPullRetryImmediately:
			_, h := c.Pulled(answer)
			at = h.NextBeginOffset
		default:
			require.NotNil(c.T, refused, answer.Remark)
			refused()
		}
		require.Less(c.T, pulls, 20)
	}
}

var bothKinds = []body.ConsumeType{body.ConsumePassively, body.ConsumeActively}

// runInQueueZero is a run of the consumer c while T has one queue.
func (f *fleet) runInQueueZero(kind body.ConsumeType) {
	f.a.MustSend("T", 0, "", "read")
	p := f.broadcaster("c", kind).Peer
	p.Pulled(p.Do(PullWith("all", "T", 0, 0, func(*codec.PullMessageHeader) {})))
	p.Close()
	Elapse(10 * time.Second)
}

// fillQueueOne lets the messages grow too old for a new consumer.
func (f *fleet) fillQueueOne(b **Instance) {
	(*b).MustSend("T", 1, "", "first")
	Elapse(time.Minute)
	f.later()
	(*b).MustSend("T", 1, "", "second")
	Elapse(3 * time.Minute)
}

var firstAndSecond = []string{"first", "second"}

func TestStoppedBroadcasterGetsTheNewQueuesOfATopicThatWasMadeAgain(t *testing.T) {
	for name, where := range map[string]func(*fleet) **Instance{
		"with more queues":  func(f *fleet) **Instance { return &f.a },
		"on another broker": func(f *fleet) **Instance { return &f.b },
	} {
		for _, kind := range bothKinds {
			t.Run(fmt.Sprint(name, ", ", kind), func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					f.runInQueueZero(kind)
					f.must("topic delete", "topic=T")
					b := where(f)
					(*b).CreateTopic("T", 2, 6)
					f.fillQueueOne(b)
					require.Empty(f, restarted{"new", kind, unlisted}.read(f, *b))
					require.Equal(f, firstAndSecond, restarted{"c", kind, unlisted}.read(f, *b))
				})
			})
		}
	}
}

func TestHeirOfABroadcasterThatRanThroughARecreationGetsNoHistory(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		c := startPusher(f.T, f.a, "c", body.FromLastOffset).beat()
		require.Empty(f, c.read(nil))
		c.runOn()
		f.a.RemoveTopic("T")
		f.a.CreateTopic("T", 2, 6)
		f.a.MustSend("T", 1, "", "first")
		require.Equal(f, []string{"first"}, Bodies(f, c.pull(0)))
		c.beat().Close()
		Elapse(3 * time.Minute)
		require.Empty(f, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
	})
}

func TestPushBroadcasterThatRestartsBeforeItMayReadMissesNothing(t *testing.T) {
	for name, allow := range map[string]func(*fleet, bool){
		"the group is paused": func(f *fleet, on bool) {
			f.a.CreateGroup("all", func(g *body.SubscriptionGroupConfig) { g.ConsumeEnable = on })
		},
		"the topic is only written": func(f *fleet, on bool) {
			if f.a.CreateTopic("T", 2, codec.PermWrite); on {
				f.a.CreateTopic("T", 2, 6)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.CreateTopic("T", 2, 6)
				f.a.MustSend("T", 1, "", "old")
				Elapse(3 * time.Minute)
				allow(f, false)
				c := startPusher(f.T, f.a, "c", body.FromLastOffset).beat()
				require.Equal(f, codec.RespNoPermission, c.pull(c.begin()).Code)
				f.fillQueueOne(&f.a)
				allow(f, true)
				require.Equal(f, firstAndSecond, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
				startPusher(f.T, f.a, "c", body.FromLastOffset).settle()
				require.Empty(f, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a), "it has begun since")
			})
		})
	}
}

// addQueueWhileStopped owes the consumer c firstAndSecond.
func (f *fleet) addQueueWhileStopped() {
	f.runInQueueZero(body.ConsumePassively)
	f.a.CreateTopic("T", 2, 6)
	f.fillQueueOne(&f.a)
}

func TestStoppedBroadcasterThatBeginsByTimeGetsAllOfAnAddedQueue(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.addQueueWhileStopped()
		require.Equal(f, []string{"second"}, startPusher(f.T, f.a, "new", body.FromTimestamp).beat().read(nil))
		require.Equal(f, firstAndSecond, startPusher(f.T, f.a, "c", body.FromTimestamp).beat().read(nil))
	})
}

// Java's start() sends no heartbeat while another one is under way.
func TestStoppedBroadcasterThatPullsBeforeItsHeartbeatGetsAllOfAnAddedQueue(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.addQueueWhileStopped()
		startPusher(f.T, f.a, "other", body.FromLastOffset).beat()
		require.Equal(f, firstAndSecond, startPusher(f.T, f.a, "silent", body.FromLastOffset).read(func() {
			Elapse(3 * time.Second)
		}))
		fresh := startPusher(f.T, f.a, "new", body.FromLastOffset)
		require.Empty(f, fresh.read(func() { fresh.beat() }))
		c := startPusher(f.T, f.a, "c", body.FromLastOffset)
		require.Equal(f, firstAndSecond, c.read(func() { c.beat() }))
	})
}

func TestStoppedBroadcasterGetsAllOfAnAddedQueueThroughAFormerMaster(t *testing.T) {
	g, a, _, next := StartQuorum(t, "")
	a.CreateTopic("T", 1, 6)
	first := startPusher(t, a, "c", body.FromLastOffset).beat()
	first.Pulled(first.Do(PullWith("all", "T", 0, 0, func(*codec.PullMessageHeader) {})))
	first.Close()
	a.CreateTopic("T", 2, 6)
	a.MustSend("T", 1, "", "first")
	_, err := g.HandOver(3)
	require.NoError(t, err)
	g.InSync(next, 3)
	c := startPusher(t, a, "c", body.FromLastOffset).beat()
	require.Equal(t, []string{"first"}, c.read(func() { c.beat() }))
}

func TestDrainWaitsForAStoppedBroadcasterThatHasNeverSeenItsQueues(t *testing.T) {
	for name, stop := range map[string]func(*fleet){
		"the topic spreads": func(f *fleet) { f.runInQueueZero(body.ConsumePassively) },
		"it is older than the topic": func(f *fleet) {
			f.must("topic delete", "topic=T")
			beatAndStop(f, f.b, body.ConsumePassively)
		},
		"it is older than the topic, and knows only the other broker": func(f *fleet) {
			f.must("topic delete", "topic=T")
			beatAndStop(f, f.a, body.ConsumePassively)
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				const shrink = "topic=T brokers=broker-b queues=1 "
				Elapse(time.Minute)
				stop(f)
				f.b.CreateTopic("T", 2, 6)
				f.a.CreateTopic("T", 1, 6)
				f.b.MustSend("T", 1, "", "unread")
				Elapse(time.Minute)
				f.b = f.b.Kill()
				Elapse(time.Minute)
				f.fails("topic update", shrink, "all/c must return")
				f.fails("broker retire", "name=broker-b grace=0s wait=5s abandon=T force=true", "all/c must return")
				f.must("group delete", "group=all")
				f.must("topic update", shrink)
			})
		})
	}
}

// A proxy sends a client's heartbeats only to the broker that it takes for the master.
func TestBroadcasterThatIsOlderThanItsTopicGetsAllThroughAFormerMaster(t *testing.T) {
	g, a, _, next := StartQuorum(t, "")
	a.RemoveTopic("T")
	startPusher(t, a, "c", body.FromLastOffset).beat().Close()
	a.CreateTopic("T", 2, 6)
	a.MustSend("T", 0, "", "other queue")
	a.MustSend("T", 1, "", "first")
	_, err := g.HandOver(3)
	require.NoError(t, err)
	g.InSync(next, 3)
	c := startPusher(t, a, "c", body.FromLastOffset).beat()
	a.Eventually(func() bool { return c.pullQueue(0, 0).Code == codec.RespSuccess })
	require.Equal(t, []string{"first"}, c.read(func() { c.beat() }))
}

// A group has the model of its last heartbeat, so that changes back and forth during such a deploy.
func TestBroadcasterMissesNothingWhileItsGroupChangesItsModel(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		old := f.a.Dial()
		c := startPusher(f.T, f.a, "c", body.FromLastOffset).beat()
		f.a.CreateTopic("T", 2, 6)
		f.a.MustSend("T", 1, "", "first")
		Elapse(time.Second)
		old.Beat("old", Consumer(f, "all", 1, "T *"))
		require.Equal(f, []string{"first"}, c.read(nil))
	})
}

func TestBroadcasterThatStopsBeforeItFindsARecreatedTopicsFurtherQueueMissesNothing(t *testing.T) {
	for name, lose := range map[string]func(*fleet, *pusher){
		"it has run through the deletion": func(f *fleet, c *pusher) { f.a.RemoveTopic("T"); c.beat() },
		"it has reconnected meanwhile": func(f *fleet, c *pusher) {
			c.Close()
			Elapse(time.Second)
			f.a.RemoveTopic("T")
			f.a.CreateTopic("T", 2, 6)
			startPusher(f.T, f.a, "other", body.FromLastOffset).beat()
			*c = startPusher(f.T, f.a, "c", body.FromLastOffset)
			c.Pulled(c.pullQueue(0, 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				c := startPusher(f.T, f.a, "c", body.FromLastOffset).beat()
				c.Pulled(c.pullQueue(0, 0))
				lose(f, &c)
				f.a.CreateTopic("T", 2, 6)
				c.beat().Close()
				f.fillQueueOne(&f.a)
				require.Equal(f, firstAndSecond, restarted{"c", body.ConsumePassively, keptFile}.read(f, f.a))
			})
		})
	}
}

// A DefaultMQPullConsumer reports no queues, and its application may begin each run at the end.
func TestPullBroadcasterThatRanThroughARecreationGetsNoHistory(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		start := func() pusher {
			c := startPusher(f.T, f.a, "c", body.FromLastOffset)
			c.data.ConsumeType = body.ConsumeActively
			c.Serve = func(req *codec.Command) *codec.Command {
				resp := codec.NewResponse(req, codec.RespSuccess, "")
				resp.Body, _ = body.Encode(&body.ConsumerRunningInfo{SubscriptionSet: c.data.SubscriptionDataSet,
					Properties: map[string]string{"messageModel": string(body.Broadcasting)}})
				return resp
			}
			return c.beat()
		}
		f.a.CreateTopic("T", 2, 6)
		Elapse(time.Minute)
		c := start()
		require.Empty(f, c.read(nil))
		f.a.RemoveTopic("T")
		f.a.CreateTopic("T", 2, 6)
		f.a.MustSend("T", 1, "", "first")
		require.Equal(f, []string{"first"}, Bodies(f, c.pull(0)))
		c.beat().Close()
		Elapse(3 * time.Minute)
		require.Empty(f, start().read(nil))
	})
}

func TestSecondConsumerOfAProcessGetsAllQueuesOfAnOwedTopicBeforeItsHeartbeat(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.RemoveTopic("T")
		beatAndStop(f, f.a, body.ConsumePassively)
		f.a.CreateTopic("T", 2, 6)
		f.fillQueueOne(&f.a)
		startPusher(f.T, f.a, "other", body.FromLastOffset).beat()
		c := startPusher(f.T, f.a, "c", body.FromLastOffset)
		c.Beat(c.id, Consumer(f, "g", 1, "T *"))
		c.Pulled(c.pullQueue(0, 0))
		require.Equal(f, firstAndSecond, c.read(func() { c.beat() }))
		for range 2 { // until it counts as having stored an offset
			Elapse(61 * time.Second)
			c.Beat(c.id, Consumer(f, "g", 1, "T *"))
			c.beat().pull(0)
		}
		c.Close()
		Elapse(3 * time.Minute)
		require.Empty(f, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a), "it has begun since")
	})
}

// With useHeartbeatV2, a running consumer's heartbeats name no topics.
func TestHeirOfABroadcasterWithShortHeartbeatsGetsNoHistoryOfARecreatedTopic(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		c := startPusher(f.T, f.a, "c", body.FromLastOffset).beat()
		require.Empty(f, c.read(nil))
		c.runOn()
		f.a.RemoveTopic("T")
		f.a.CreateTopic("T", 2, 6)
		f.a.MustSend("T", 1, "", "first")
		require.Equal(f, []string{"first"}, Bodies(f, c.pull(0)))
		short := *c.data
		short.SubscriptionDataSet = nil
		hb := Heartbeat(c.id, &short)
		hb.HeartbeatFingerprint, hb.WithoutSub = 7, true
		Permitted(f, c.TryBeat(hb))
		c.Close()
		Elapse(3 * time.Minute)
		require.Empty(f, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
	})
}

func TestNewBroadcasterWaitsForNoHeartbeatThatWouldTellNothing(t *testing.T) {
	for name, before := range map[string]func(pusher){
		"another consumer of its process has named the client": func(c pusher) { c.Beat(c.id, Consumer(c.T, "g", 1, "T *")) },
		"its connection carries no heartbeats":                 func(c pusher) { c.begin(); Elapse(time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.addQueueWhileStopped()
				startPusher(f.T, f.a, "other", body.FromLastOffset).beat()
				c := startPusher(f.T, f.a, "new", body.FromLastOffset)
				before(c)
				require.Empty(f, c.read(nil))
			})
		})
	}
}

func TestDrainOnAnotherBrokerWaitsForNoBroadcasterOfADeletedTopic(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.runInQueueZero(body.ConsumePassively)
		f.must("topic delete", "topic=T")
		f.b.CreateTopic("T", 2, 6)
		f.b.MustSend("T", 1, "", "unread")
		Elapse(time.Minute)
		f.must("topic update", "topic=T queues=1")
	})
}

func TestBroadcasterThatPullsBeforeItsHeartbeatAndIsKilledKeepsItsStart(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.RemoveTopic("T")
		beatAndStop(f, f.a, body.ConsumePassively)
		f.a.CreateTopic("T", 2, 6)
		f.fillQueueOne(&f.a)
		startPusher(f.T, f.a, "other", body.FromLastOffset).beat()
		c := startPusher(f.T, f.a, "c", body.FromLastOffset)
		c.Beat(c.id, Consumer(f, "g", 1, "T *"))
		require.Equal(f, firstAndSecond, Bodies(f, c.pullQueue(1, 0)))
		c.beat().Close()
		Elapse(3 * time.Minute)
		require.Equal(f, firstAndSecond, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
	})
}
