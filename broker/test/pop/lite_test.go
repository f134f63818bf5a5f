package pop_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/inside"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/testkit/grpcclient"
	"skylark/internal/vfs"
)

func typedTopic(p *Peer, t *testing.T, name, attributes string) {
	Permitted(t, p.Do(TopicRequest(name, 4, 6, attributes)))
}

// liteBroker has the parent topic P with the group g.
type liteBroker struct {
	*Instance
	t *testing.T
}

func withLiteBroker(t *testing.T, conf string, test func(*testing.T, liteBroker)) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, PopConf+"enableLmq=true\nenableMultiDispatch=true\n"+conf)
		typedTopic(b.Peer, t, "P", "+message.type=LITE,+lite.topic.expiration=1")
		Permitted(t, b.GroupAttribute("+lite.bind.topic", "P"))
		test(t, liteBroker{b, t})
	})
}

func (b liteBroker) publish(liteTopic, text string) {
	b.MustSend("P", 1, codec.PropLiteTopic+"\x01"+liteTopic, text)
	synctest.Wait()
}

func (b liteBroker) subscribe(id string, action body.LiteAction, from *body.OffsetOption, names ...string) *codec.Command {
	list := []*body.LiteSubscription{{Action: action, ClientID: id, Group: "g", Topic: "P", LiteTopicSet: names,
		OffsetOption: from}}
	return b.CallJSON(codec.ReqLiteSubscriptionCtl, nil, &body.LiteSubscriptionCtlRequestBody{SubscriptionSet: list})
}

func litePop(id string) *codec.Command {
	return Request(codec.ReqPopLiteMessage, &codec.PopLiteMessageRequestHeader{ClientID: id, ConsumerGroup: "g", Topic: "P",
		MaxMsgNum: 10, InvisibleTime: 3000, PollTime: 2000}, nil)
}

func (b liteBroker) expect(id string, want ...string) *codec.Command {
	b.t.Helper()
	resp := b.Do(litePop(id))
	require.Equal(b.t, want, Bodies(b.t, resp), resp.Remark)
	return resp
}

// respondTo acknowledges the messages of a response, or with fields changes their invisible time.
func (b liteBroker) respondTo(resp *codec.Command, code int, fields ...string) {
	require.NoError(b.t, client.EachRecord(resp.Body, func(rec *codec.Record) error {
		name, _ := rec.Property(codec.PropLiteTopic)
		at := rec.OffsetIn(codec.LiteQueue("P", string(name)))
		req := Request(code, &codec.AckMessageRequestHeader{ConsumerGroup: "g", Topic: "P", LiteTopic: string(name), Offset: at,
			ExtraInfo: fmt.Sprintf("0 %s 3000 999 0 %s 0 %d", resp.Get("popTime"), b.Options.Config.Broker().BrokerName, at)}, nil)
		for field := range slices.Chunk(fields, 2) {
			req.Set(field[0], field[1])
		}
		Permitted(b.t, b.Do(req))
		return nil
	}))
}

func TestLiteTopicsGoToTheirSubscribersInOrder(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		b.publish("a", "a1")
		b.publish("b", "b1")
		b.expect("one")
		Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a", "c"))
		b.expect("one", "a1")
		b.publish("a", "a2")
		b.expect("one") // a1 is invisible for another second
		again := b.expect("one", "a1", "a2")
		require.Equal(t, "1;0", again.Get("orderCountInfo"))
		b.respondTo(again, codec.ReqChangeMessageInvisibleTime, "invisibleTime", "0", "suspend", "true")
		again = b.expect("one", "a1", "a2")
		require.Equal(t, "1;0", again.Get("orderCountInfo"))
		lag := b.Do(Request(codec.ReqGetLiteGroupInfo, &codec.LiteInfoRequestHeader{Group: "g", TopK: 1}, nil))
		require.Contains(t, string(lag.Body), `"totalLagCount":2`)
		b.respondTo(again, codec.ReqAckMessage)

		parked, began := b.Begin(litePop("one")), time.Now()
		synctest.Wait()
		b.publish("c", "c1")
		require.Equal(t, []string{"c1"}, Bodies(t, Await(t, parked)))
		require.Less(t, time.Since(began), time.Second)

		Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "b"))
		b.publish("a", "a3")
		b.expect("one", "b1")
		Permitted(t, b.subscribe("two", body.LitePartialAdd, &body.OffsetOption{Type: "OFFSET", Value: 1}, "a"))
		b.expect("two", "a2", "a3")
	})
}

func TestLiteGroupAttributes(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		require.Contains(t, b.GroupAttribute("+lite.sub.model", "Odd").Remark, "Shared Exclusive")
		Permitted(t, b.GroupAttribute("+lite.sub.model", "Exclusive"))
		Permitted(t, b.GroupAttribute("+lite.sub.client.quota", "1"))
		require.Equal(t, codec.RespLiteSubscriptionQuotaExceeded, b.subscribe("one", body.LitePartialAdd, nil, "a", "b").Code)
		Permitted(t, b.subscribe("one", body.LitePartialAdd, nil, "a"))
		Permitted(t, b.subscribe("two", body.LitePartialAdd, nil, "a"))
		require.Equal(t, "one", Await(t, b.Requests).Get("clientId"))
		b.publish("a", "a1")
		b.expect("one")
		b.respondTo(b.expect("two", "a1"), codec.ReqAckMessage)

		Permitted(t, b.GroupAttribute("+lite.sub.wildcard", "true"))
		b.publish("x", "x1")
		Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil))
		b.publish("y", "y1")
		b.expect("two", "x1", "y1")
		for _, props := range []string{"../x", "a,%LMQ%b", "a\x02DELAY\x011"} {
			require.Equal(t, codec.RespMessageIllegal, b.Send("P", 0, codec.PropLiteTopic+"\x01"+props, []byte("x")).Code)
		}
	})
}

func TestHalfMessageWithOnlyItsSysFlagIsRefusedInALiteTopicAndInABatch(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		b.CreateTopic("T", 1, 6)
		for topic, data := range map[string][]byte{"P": []byte("x"), "T": BatchEntry(t, "x", "")} {
			resp := b.Do(SendWith(topic, data, func(h *codec.SendMessageHeader) {
				h.SysFlag, h.Batch = codec.SysFlagTransactionPrepared, topic == "T"
				h.Properties = codec.Field{Value: []byte(codec.PropLiteTopic + "\x01a\x02PGROUP\x01pg")}
			}))
			assert.Equal(t, codec.RespMessageIllegal, resp.Code, topic)
			assert.Contains(t, string(resp.Remark), "transactional", topic)
		}
	})
}

func TestIdleLiteTopicsExpire(t *testing.T) {
	withLiteBroker(t, "minLiteTTl=0\nliteTtlCheckInterval=10000\n", func(t *testing.T, b liteBroker) {
		Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "done", "open"))
		b.publish("done", "d1")
		b.respondTo(b.expect("one", "d1"), codec.ReqAckMessage)
		b.publish("open", "o1")
		b.expect("one", "o1")
		Elapse(75 * time.Second)
		require.Equal(t, 1, b.Store().LightQueues())
		b.publish("done", "d2")
		b.expect("one", "o1", "d2")

		Permitted(t, b.Do(Request(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "P"}, nil)))
		require.Zero(t, b.Store().LightQueues())
	})
}

// An offset that outlived its lite topic would skip the first message of the next one of that name.
func TestResetWaitsForTheExpiryOfALiteTopic(t *testing.T) {
	queue := codec.LiteQueue("P", "a")
	for name, topic := range map[string]string{"parent": "P", "lite topic": queue} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var armed atomic.Bool
				paused, resume, done := make(chan struct{}), make(chan struct{}), make(chan error)
				disk := errorfs.Wrap(vfs.NewMem(), errorfs.Func(func(op errorfs.Op) error {
					if strings.Contains(op.Path, "lmqConsumerOffset") && armed.Swap(false) {
						close(paused)
						<-resume
					}
					return nil
				}))
				b := liteBroker{Start(t, Setup{FS: disk, Virtual: true, Conf: PopConf +
					"enableLmq=true\nenableMultiDispatch=true\nminLiteTTl=0\nliteTtlCheckInterval=10000\n"}), t}
				typedTopic(b.Peer, t, "P", "+message.type=LITE,+lite.topic.expiration=1")
				Permitted(t, b.GroupAttribute("+lite.bind.topic", "P"))
				b.publish("a", "old")
				b.Commit("g", queue, 0, 1)
				Elapse(50 * time.Second)
				armed.Store(true)
				<-paused
				require.Empty(t, b.Offsets.Offsets("g", queue), "the expiry has dropped the offset")
				go func() {
					_, err := b.Manage.ResetOffsets(&codec.ResetOffsetRequestHeader{Topic: topic, Group: "g", QueueID: -1,
						Timestamp: -1, IsForce: true})
					done <- err
				}()
				synctest.Wait() // it hangs if the reset goes ahead, and comes to save its offset
				close(resume)
				require.NoError(t, <-done)
				synctest.Wait()
				require.Zero(t, b.Store().LightQueues())
				require.Zero(t, b.Offsets.Offsets("g", queue)[0])
				Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a"))
				b.publish("a", "new")
				b.expect("one", "new")
			})
		})
	}
}

// A group has no offset in a lite topic before its first pop.
func TestLiteTopicWaitsForAGroupThatHasNotBegunIt(t *testing.T) {
	for _, wildcard := range []bool{false, true} {
		withLiteBroker(t, "minLiteTTl=0\nliteTtlCheckInterval=10000\n", func(t *testing.T, b liteBroker) {
			if wildcard {
				Permitted(t, b.GroupAttribute("+lite.sub.wildcard", "true"))
			} else {
				Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a"))
				b.publish("unwanted", "u1")
			}
			b.publish("a", "a1")
			Elapse(75 * time.Second)
			require.Equal(t, 1, b.Store().LightQueues())
			Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a"))
			b.respondTo(b.expect("one", "a1"), codec.ReqAckMessage)
			Elapse(15 * time.Second)
			require.Zero(t, b.Store().LightQueues())
		})
	}
}

// Subscriptions are kept in memory, and clients repeat them every 30 s.
func TestLiteTopicWaitsForItsSubscriberAfterARestart(t *testing.T) {
	withLiteBroker(t, "minLiteTTl=0\n", func(t *testing.T, b liteBroker) {
		Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a"))
		b.publish("a", "a1")
		Elapse(65 * time.Second)
		b.Instance = b.Restart()
		Elapse(30 * time.Second)
		Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a"))
		b.expect("one", "a1")
	})
}

// Expiry stops after the batch that reaches the limit. The other lite topics keep their messages.
func TestLiteExpiryStopsAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := liteBroker{Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Hooks: inside.Hooks{MaxLiteDeletions: 1},
			Conf: PopConf + "enableLmq=true\nenableMultiDispatch=true\nminLiteTTl=0\nliteTtlCheckInterval=10000\n"}), t}
		typedTopic(b.Peer, t, "P", "+message.type=LITE,+lite.topic.expiration=1")
		Permitted(t, b.GroupAttribute("+lite.bind.topic", "P"))
		for i := range 33 {
			b.publish(fmt.Sprintf("t%02d", i), fmt.Sprint(i))
		}
		Elapse(100 * time.Second)
		require.Len(t, b.Store().Deletions(), 32)
		Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "t31", "t32"))
		b.expect("one", "32")
	})
}

func TestLiteExpiryReachesTheSlaveBeforeNewMessages(t *testing.T) {
	t.Parallel()
	p := StartClassicPair(t, "brokerRole=SYNC_MASTER\n",
		ExpiringConf+"mappedFileSizeCommitLog=65536\nenableLmq=true\nenableMultiDispatch=true\nliteTtlCheckInterval=1\n")
	m, queue, props := p.Master, codec.LiteQueue("P", "a"), codec.PropLiteTopic+"\x01a"
	typedTopic(m.Peer, t, "T", "")
	typedTopic(m.Peer, t, "P", "+message.type=LITE,+lite.topic.expiration=1")
	m.MustSend("P", 0, props, "old")
	m.RollAndExpire()
	m.Eventually(func() bool {
		return m.Store().DeletedBefore(queue) > 0 && m.Send("P", 0, props, []byte("new")).Code == 0
	})
	p.AwaitState() // the slave applies the record beside its dispatch
	require.Equal(t, m.Store().DeletedBefore(queue), p.Slave.Store().DeletedBefore(queue))
	p.Slave.RequireQueue(queue, 0, "new")
}

func TestLiteMessageInABatchQueueIsRefused(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		typedTopic(b.Peer, t, "B", "+message.type=LITE,+queue.type=BatchCQ")
		require.Equal(t, codec.RespMessageIllegal, b.Send("B", 0, codec.PropLiteTopic+"\x01a", []byte("x")).Code)
	})
}

func TestPriorityAndSuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, PopConf)
		typedTopic(b.Peer, t, "T", "+message.type=PRIORITY")
		for _, priority := range []string{"1", "0", "99", "2"} {
			b.MustSend("T", 1, codec.PropPriority+"\x01"+priority, priority)
		}
		synctest.Wait()
		got, _ := PopAnswer(t, b.Do(PopRequest("T", -1, 4, time.Hour, 0, nil)))
		require.Equal(t, []string{"99", "2", "1", "0"}, []string{got[0].Body, got[1].Body, got[2].Body, got[3].Body})

		r := got[0].Receipt
		Permitted(t, b.Do(Request(codec.ReqChangeMessageInvisibleTime, &codec.ChangeInvisibleTimeRequestHeader{Topic: "T",
			ConsumerGroup: "g", QueueID: 3, ExtraInfo: r.String(), InvisibleTime: 2000, Suspend: new(true)}, nil)))
		time.Sleep(10 * time.Second)
		got, _ = PopAnswer(t, b.Do(PopRequest("T", -1, 4, time.Hour, 0, nil)))
		require.Len(t, got, 1)
		require.Zero(t, got[0].Reconsume)
	})
}

func TestLitePopCanBeRepeated(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		Permitted(t, b.subscribe("c", body.LiteCompleteAdd, nil, "x", "y"))
		b.publish("x", "x1")
		b.publish("y", "y1")
		var resp *codec.Command
		for range 2 {
			req := litePop("c")
			req.Set("attemptId", "first")
			resp = b.Do(req)
			require.Equal(t, []string{"x1", "y1"}, Bodies(t, resp))
			require.Equal(t, "0;0", resp.Get("orderCountInfo"))
			b.publish("x", "later")
		}
		b.respondTo(resp, codec.ReqAckMessage)
		b.expect("c", "later", "later")
	})
}

func TestNotificationOfALiteConsumer(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		Permitted(t, b.subscribe("c", body.LiteCompleteAdd, nil, "x"))
		watch := func(millis int64) <-chan *codec.Command {
			defer synctest.Wait()
			return b.Begin(Request(codec.ReqNotification, &codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "P",
				QueueID: -1, PollTime: millis, IsLiteConsumer: new(true), ClientID: "c"}, nil))
		}
		waiting := watch(2000)
		b.publish("other", "not for c")
		require.Empty(t, waiting)
		b.publish("x", "x1")
		require.Len(t, waiting, 1)
		require.Equal(t, "true", Await(t, waiting).Get("hasMsg"))
		resp := b.expect("c", "x1")
		b.publish("x", "x2")
		require.Equal(t, "false", Await(t, watch(0)).Get("hasMsg"), "x1 blocks it")
		waiting = watch(2000)
		b.respondTo(resp, codec.ReqAckMessage)
		synctest.Wait()
		require.Len(t, waiting, 1)
		require.Equal(t, "true", Await(t, waiting).Get("hasMsg"))
	})
}

func TestRetriesKeepTheirPriority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "useSeparateRetryQueue=true\n")
		typedTopic(b.Peer, t, "T", "+message.type=PRIORITY")
		for range 10 {
			b.MustSend("T", 0, codec.PropPriority+"\x010", "low")
		}
		synctest.Wait()
		require.Len(t, b.PopN("T", 32, 2*time.Second), 10)
		time.Sleep(time.Second)
		b.MustSend("T", 0, codec.PropPriority+"\x013", "urgent")
		synctest.Wait()
		require.Len(t, b.PopN("T", 32, 2*time.Second), 1)
		time.Sleep(10 * time.Second)
		require.Equal(t, []string{"urgent"}, PopTexts(b.PopN("T", 1, time.Minute)))
		b.Stop()
	})
}

// The next copy of the master's offsets would undo the move.
func TestSlaveRefusesALiteSubscriptionThatMovesOffsets(t *testing.T) {
	const conf = "enableLmq=true\nenableMultiDispatch=true\n"
	master := StartBroker(t, conf)
	typedTopic(master.Peer, t, "P", "+message.type=LITE")
	Permitted(t, master.GroupAttribute("+lite.bind.topic", "P"))
	master.Stop()
	b := liteBroker{Start(t, WithGRPC(t, Setup{Conf: SlaveConf + conf, Dir: master.Setup.Dir})), t}
	Permitted(t, b.subscribe("c", body.LitePartialAdd, nil, "a"))
	require.Contains(t, b.subscribe("c", body.LitePartialAdd, &body.OffsetOption{Type: "OFFSET"}, "a").Remark, "slave")
	c := b.SDK(grpcclient.Options{Topic: "P", Group: "g"})
	require.ErrorContains(t, grpcclient.Check(c.API.SyncLiteSubscription(c.Ctx, &v2.SyncLiteSubscriptionRequest{
		Action: v2.LiteSubscriptionAction_PARTIAL_ADD, Topic: c.Topic, Group: c.Group, LiteTopicSet: []string{"a"},
		OffsetOption: &v2.OffsetOption{OffsetType: &v2.OffsetOption_Offset{}}})), "slave")
}

// A lite topic is popped only after a wake-up, so one that comes too early must be repeated.
func TestLiteTopicReturnsAfterASmallClockStep(t *testing.T) {
	for _, invisible := range []string{"0", "200"} {
		synctest.Test(t, func(t *testing.T) {
			started, c := StartWaiting(t, "enableLmq=true\nenableMultiDispatch=true\n")
			b := liteBroker{started, t}
			typedTopic(b.Peer, t, "P", "+message.type=LITE")
			Permitted(t, b.GroupAttribute("+lite.bind.topic", "P"))
			Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a"))
			b.publish("a", "a1")
			b.respondTo(b.expect("one", "a1"), codec.ReqChangeMessageInvisibleTime, "invisibleTime", invisible)
			c.Step(-2 * time.Millisecond)
			b.expect("one", "a1")
		})
	}
}
