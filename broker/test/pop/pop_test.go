package pop_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// Receipts that are good once, and those that are not.
func TestPopReceipts(t *testing.T) {
	for _, flush := range []string{"ASYNC_FLUSH", "SYNC_FLUSH"} {
		synctest.Test(t, func(t *testing.T) {
			b := StartPopBroker(t, "flushDiskType="+flush+"\n")
			b.SendN("T", 0, 10)
			got := b.PopN("T", 10, 5*time.Second)
			require.Len(t, got, 10)
			require.Empty(t, b.PopN("T", 10, 5*time.Second), "invisible")
			changed, answer := b.Change(got[4], 10*time.Second)
			require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
			f := func(m Popped, code int, remark string) {
				t.Helper()
				_, change := b.Change(m, time.Minute)
				for _, answer := range []*codec.Command{b.Ack(m), change} {
					require.Equal(t, code, answer.Code, answer.Remark)
					require.Contains(t, answer.Remark, remark)
				}
			}
			f(got[4], codec.RespNoMessage, "used up") // the old receipt
			b.MustAck(changed)
			f(changed, codec.RespNoMessage, "used up")
			b.MustAck(got[0])
			f(got[0], codec.RespNoMessage, "used up")
			alter := func(m Popped, f func(r *pop.Receipt)) Popped { f(&m.Receipt); return m }
			f(alter(got[1], func(r *pop.Receipt) { r.StartOffset = 1 }), codec.RespNoMessage, "used up")
			f(alter(got[1], func(r *pop.Receipt) { r.QueueID = 1 }), codec.RespNoMessage, "illegal")
			f(alter(got[1], func(r *pop.Receipt) { r.Invisible++ }), codec.RespMessageIllegal, "does not belong")
			f(alter(got[1], func(r *pop.Receipt) { r.ReviveQID = 8 }), codec.RespMessageIllegal, "revive queue")
			f(alter(got[1], func(r *pop.Receipt) { r.Flag = 1 }), codec.RespMessageIllegal, "does not belong")
			f(alter(got[1], func(r *pop.Receipt) { r.Broker = "broker-b" }), codec.RespMessageIllegal, "does not belong")
			answer = b.Call(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: 0,
				ExtraInfo: "0 1 x", Offset: 1}, nil)
			require.Equal(t, codec.RespMessageIllegal, answer.Code)
			answer = b.Call(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: 0,
				ExtraInfo: got[2].Receipt.String(), Offset: 1}, nil)
			require.Equal(t, codec.RespMessageIllegal, answer.Code, "the receipt of another message")
			time.Sleep(5 * time.Second)
			f(got[1], codec.RespNoMessage, "is over")
			time.Sleep(5 * time.Second)
			again := b.PopN("T", 32, time.Minute)
			require.ElementsMatch(t, []string{"m1", "m2", "m3", "m5", "m6", "m7", "m8", "m9"}, PopTexts(again))
			for _, m := range again {
				require.EqualValues(t, 1, m.Reconsume)
				first, _ := codec.LookupProperty(m.Props, codec.PropFirstPopTime)
				require.Equal(t, strconv.FormatInt(got[0].Receipt.PopTime, 10), string(first))
				b.MustAck(m)
			}
			time.Sleep(100 * time.Second)
			require.Empty(t, b.PopN("T", 32, time.Minute))
			require.Zero(t, b.Pop().Open())
			b.Stop()
		})
	}
}

// Restart and kill -9 in the middle. What is acknowledged never comes again, the rest does, from where the
// group was.
func TestPopRestart(t *testing.T) {
	f := func(conf string, again func(b *Instance) *Instance, repeats bool) {
		synctest.Test(t, func(t *testing.T) {
			b := StartPopBroker(t, conf)
			b.SendN("T", 0, 10)
			got := b.PopN("T", 6, 20*time.Second)
			for _, m := range got[:3] {
				b.MustAck(m)
			}
			time.Sleep(time.Second) // the offsets are not written yet
			b = again(b)
			time.Sleep(100 * time.Millisecond)
			// Receipts outlive the broker. If a buffered pop is lost, its messages come again, so no ack may be confirmed.
			require.Equal(t, !repeats, b.Ack(got[3]).Code == codec.RespSuccess)
			require.Equal(t, codec.RespNoMessage, b.Ack(got[3]).Code, "once")
			rest := b.PopN("T", 32, time.Minute)
			if !repeats {
				require.Equal(t, []string{"m6", "m7", "m8", "m9"}, PopTexts(rest), "the progress is kept")
			}
			for _, m := range rest {
				b.MustAck(m)
			}
			time.Sleep(30 * time.Second)
			require.Equal(t, codec.RespNoMessage, b.Ack(got[4]).Code, "late, of the run before")
			back := b.PopN("T", 32, time.Minute)
			if !repeats {
				require.ElementsMatch(t, []string{"m4", "m5"}, PopTexts(back))
			}
			for _, m := range back {
				b.MustAck(m)
			}
			time.Sleep(10 * time.Second)
			b = again(b)
			time.Sleep(100 * time.Second)
			require.Empty(t, b.PopN("T", 32, time.Minute))
			b.Stop()
		})
	}
	f("", (*Instance).Restart, false)
	f("", (*Instance).Kill, false)
	f("flushDiskType=SYNC_FLUSH\n", (*Instance).Kill, false)
	f("enablePopBufferMerge=true\nenablePopBatchAck=true\n", (*Instance).Restart, false)
	f("enablePopBufferMerge=true\n", (*Instance).Kill, true)
}

// A pop waits for a message, for a returned one too, and is told when its time is up.
func TestPopWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.SendN("T", 0, 1)
		got := b.PopN("T", 1, 3*time.Second)
		require.Len(t, got, 1)
		began := time.Now()
		answer := Await(t, b.Begin(PopRequest("T", -1, 8, time.Minute, 10*time.Second, nil)))
		back, _ := PopAnswer(t, answer)
		require.Equal(t, []string{"m0"}, PopTexts(back), "it came back")
		require.Less(t, time.Since(began), 5*time.Second)
		began = time.Now()
		first := b.Begin(PopRequest("T", -1, 8, time.Minute, 10*time.Second, nil))
		second := b.Begin(PopRequest("T", 1, 8, time.Minute, 11*time.Second, nil))
		late := b.Begin(PopRequest("T", -1, 8, time.Minute, 12*time.Second, nil))
		synctest.Wait()
		var info codec.PollingInfoResponseHeader
		require.NoError(t, codec.DecodeHeader(b.MustCall(codec.ReqPollingInfo, &codec.PollingInfoRequestHeader{
			ConsumerGroup: "g", Topic: "T", QueueID: -1}, nil), &info))
		require.EqualValues(t, 2, info.PollingNum)
		b.MustSend("T", 0, "", "new")
		list, _ := PopAnswer(t, Await(t, first))
		require.Equal(t, []string{"new"}, PopTexts(list), "who waits the shortest gets it")
		answer = Await(t, second)
		require.Equal(t, codec.RespPollingTimeout, answer.Code)
		require.InDelta(t, 10.85, time.Since(began).Seconds(), 0.05)
		answer = Await(t, late)
		require.Equal(t, codec.RespPollingTimeout, answer.Code)
		require.InDelta(t, 11.85, time.Since(began).Seconds(), 0.05)
		p := b.Dial()
		p.Begin(PopRequest("T", -1, 8, time.Minute, time.Minute, nil))
		synctest.Wait()
		p.Close()
		synctest.Wait()
		require.Zero(t, b.Pop().Polling().Len(), "the connection is gone")
		b.Stop()
	})
}

// Filters, what a new group begins with, refusals.
func TestPopRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "initPopOffsetByCheckMsgInMem=false\n")
		for i := range 6 {
			b.MustSend("T", 0, fmt.Sprintf("TAGS\x01%c\x02a\x01%d\x02", 'A'+i%2, i), fmt.Sprintf("m%d", i))
		}
		time.Sleep(10 * time.Millisecond)
		f := func(group string, alter func(h *codec.PopMessageRequestHeader), want ...string) {
			t.Helper()
			list, _ := PopAnswer(t, b.Do(PopRequest("T", -1, 32, time.Minute, 0, func(h *codec.PopMessageRequestHeader) {
				h.ConsumerGroup = group
				alter(h)
			})))
			require.Equal(t, want, PopTexts(list))
		}
		f("g1", func(h *codec.PopMessageRequestHeader) { h.Exp, h.ExpType = "B", "TAG" }, "m1", "m3", "m5")
		f("g1", func(h *codec.PopMessageRequestHeader) { h.Exp, h.ExpType = "*", "TAG" })
		f("g2", func(h *codec.PopMessageRequestHeader) { h.Exp, h.ExpType = "a > 3", "SQL92" }, "m4", "m5")
		f("g3", func(h *codec.PopMessageRequestHeader) { h.InitMode = codec.ConsumeInitModeMax }, "m5")
		f("g4", func(h *codec.PopMessageRequestHeader) { h.Exp, h.ExpType = "nothing", "TAG" })
		time.Sleep(time.Second)
		at, ok := b.Offsets.Query("g4", "T", 0)
		require.True(t, ok && at == 6, "passed over: %d", at)
		g := func(code int, alter func(h *codec.PopMessageRequestHeader)) {
			t.Helper()
			answer := b.Do(PopRequest("T", -1, 32, time.Minute, 0, alter))
			require.Equal(t, code, answer.Code, answer.Remark)
		}
		g(codec.RespInvalidParameter, func(h *codec.PopMessageRequestHeader) { h.MaxMsgNums = 33 })
		g(codec.RespInvalidParameter, func(h *codec.PopMessageRequestHeader) { h.InvisibleTime = -1 })
		g(codec.RespInvalidParameter, func(h *codec.PopMessageRequestHeader) { h.QueueID = 8 })
		g(codec.RespPollingTimeout, func(h *codec.PopMessageRequestHeader) { h.BornTime = time.Now().UnixMilli() - 600 })
		g(codec.RespTopicNotExist, func(h *codec.PopMessageRequestHeader) { h.Topic = "none" })
		g(codec.RespSubscriptionParseFailed, func(h *codec.PopMessageRequestHeader) { h.Exp, h.ExpType = "a >", "SQL92" })
		b.Stop()
		b = Start(t, Setup{Virtual: true, FS: vfs.NewMem(), Conf: "timerWheelEnable=false\n"})
		g(codec.RespSystemError, nil)
		b.Stop()
	})
}

// A message goes to the dead letters once the group's retries are used up. With V1 and V2 retry topics.
func TestPopRetriesEnd(t *testing.T) {
	for _, conf := range []string{"", "enableRetryTopicV2=true\n"} {
		synctest.Test(t, func(t *testing.T) {
			b := StartPopBroker(t, conf)
			c := body.NewSubscriptionGroupConfig("g")
			c.RetryMaxTimes = 1
			require.NoError(t, b.Groups.Update(c))
			b.SendN("T", 0, 1)
			require.Len(t, b.PopN("T", 1, time.Second), 1)
			time.Sleep(4 * time.Second)
			again := b.PopN("T", 1, time.Second)
			require.Len(t, again, 1)
			require.Equal(t, b.Pop().RetryTopics("T", "g")[0], again[0].Topic)
			time.Sleep(4 * time.Second)
			require.Empty(t, b.PopN("T", 1, time.Second))
			dead := b.All(codec.DLQTopic("g"), 0)
			require.Len(t, dead, 1)
			from, _ := dead[0].Property(codec.PropRetryTopic)
			require.Equal(t, "T", string(from))
			b.Stop()
		})
	}
}

// BATCH_ACK_MESSAGE takes what is good and names what is not.
func TestPopBatchAck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.SendN("T", 0, 6)
		got := b.PopN("T", 6, 5*time.Second)
		f := func(code int, offsets ...int) *codec.Command {
			t.Helper()
			r := got[0].Receipt
			a := body.BatchAck{ConsumerGroup: "g", Topic: "T", Retry: "0", StartOffset: int64(r.StartOffset), QueueID: r.QueueID,
				ReviveQueueID: r.ReviveQID, PopTime: r.PopTime, InvisibleTime: r.Invisible}
			for _, at := range offsets {
				a.BitSet.Set(at)
			}
			data, err := body.Encode(&body.BatchAckMessageRequestBody{BrokerName: "broker-a", Acks: []*body.BatchAck{&a}})
			require.NoError(t, err)
			answer := b.Call(codec.ReqBatchAckMessage, nil, data)
			require.Equal(t, code, answer.Code, answer.Remark)
			return answer
		}
		f(codec.RespNoMessage)
		f(codec.RespSuccess, 0, 1)
		require.Contains(t, f(codec.RespNoMessage, 1, 2, 70).Remark, "2 of 3 acks refused")
		time.Sleep(8 * time.Second)
		f(codec.RespNoMessage, 3)
		require.ElementsMatch(t, []string{"m3", "m4", "m5"}, PopTexts(b.PopN("T", 32, time.Minute)))
		b.Stop()
	})
}

// PEEK_MESSAGE and NOTIFICATION look without taking.
func TestPopPeekAndNotification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.SendN("T", 1, 3)
		peek := func() *codec.Command {
			return b.Call(codec.ReqPeekMessage, &codec.PeekMessageRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: -1,
				MaxMsgNums: 32}, nil)
		}
		require.Equal(t, []string{"m0", "m1", "m2"}, Bodies(t, peek()))
		require.Len(t, b.PopN("T", 32, 2*time.Second), 3)
		require.Equal(t, codec.RespPullNotFound, peek().Code)
		notification := func(wait time.Duration) <-chan *codec.Command {
			return b.Begin(Request(codec.ReqNotification, &codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T",
				QueueID: -1, PollTime: wait.Milliseconds(), BornTime: time.Now().UnixMilli()}, nil))
		}
		has := func(answer *codec.Command) bool {
			var h codec.NotificationResponseHeader
			require.NoError(t, codec.DecodeHeader(answer, &h))
			return h.HasMsg
		}
		require.False(t, has(Await(t, notification(0))))
		began := time.Now()
		require.True(t, has(Await(t, notification(time.Minute))), "they came back")
		require.Less(t, time.Since(began), 5*time.Second)
		time.Sleep(time.Second)
		require.Equal(t, []string{"m0", "m1", "m2"}, Bodies(t, peek()))
		for _, m := range b.PopN("T", 32, time.Minute) {
			b.MustAck(m)
		}
		require.False(t, has(Await(t, notification(3*time.Second))))
		b.Stop()
	})
}

// Orderly pops: one at a time, acks move the group's offset, what is not acknowledged comes again in order. With restart
// and kill.
func TestPopOrderly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.SendN("T", 0, 6)
		take := func(attempt string, wait time.Duration) ([]Popped, codec.PopMessageResponseHeader) {
			t.Helper()
			return PopAnswer(t, Await(t, b.Begin(PopRequest("T", 0, 3, 10*time.Second, wait,
				func(h *codec.PopMessageRequestHeader) { h.Order, h.AttemptID = true, attempt }))))
		}
		got, h := take("a1", 0)
		require.Equal(t, []string{"m0", "m1", "m2"}, PopTexts(got))
		require.EqualValues(t, codec.PopOrderReviveQueue, h.ReviveQID)
		require.Equal(t, "0 0 0", h.OrderCountInfo)
		none, _ := take("a2", 0)
		require.Empty(t, none, "the queue is being consumed")
		same, _ := take("a1", 0)
		require.Equal(t, []string{"m0", "m1", "m2"}, PopTexts(same), "the same attempt again")
		got = same
		b.MustAck(got[1])
		require.Equal(t, codec.RespNoMessage, b.Ack(got[1]).Code)
		b.MustAck(got[0])
		require.Equal(t, codec.RespNoMessage, b.Ack(got[0]).Code)
		at, _ := b.Offsets.Query("g", "T", 0)
		require.EqualValues(t, 2, at)
		changed, answer := b.Change(got[2], 30*time.Second)
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		require.Equal(t, got[2].Receipt.PopTime, changed.Receipt.PopTime)
		time.Sleep(6 * time.Second)
		b = b.Restart()
		time.Sleep(10 * time.Second)
		none, _ = take("a3", 0)
		require.Empty(t, none, "still blocked after the restart")
		began := time.Now()
		got, h = take("a4", time.Minute)
		require.Equal(t, []string{"m2", "m3", "m4"}, PopTexts(got))
		require.Less(t, time.Since(began), 20*time.Second)
		require.Equal(t, "0 qo0%2 1;0 0 0", h.OrderCountInfo)
		next := b.Begin(PopRequest("T", 0, 3, 10*time.Second, time.Minute,
			func(h *codec.PopMessageRequestHeader) { h.Order, h.AttemptID = true, "a5" }))
		for _, m := range got {
			b.MustAck(m)
		}
		got, _ = PopAnswer(t, Await(t, next))
		require.Equal(t, []string{"m5"}, PopTexts(got), "woken by the last ack")
		time.Sleep(6 * time.Second)
		b = b.Kill()
		time.Sleep(5 * time.Second)
		got, _ = take("a6", 0)
		require.Equal(t, []string{"m5"}, PopTexts(got))
		b.MustAck(got[0])
		b.Stop()
	})
}

// Random pops, acks and changes under load, with kills. An acknowledged message never returns, each other
// does, none is lost.
func TestPopRandom(t *testing.T) {
	f := func(conf string, kills bool) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(1, uint64(len(conf))))
			b := StartPopBroker(t, conf)
			acked, sent := map[string]bool{}, 0
			step := func(send bool) {
				for range 5 {
					if send {
						b.MustSend("T", rnd.IntN(4), "", fmt.Sprint(sent))
						sent++
					}
				}
				time.Sleep(50 * time.Millisecond)
				for _, m := range b.PopN("T", 1+rnd.IntN(10), 4*time.Second) {
					require.True(t, kills || !acked[m.Body], "%s returns", m.Body) // a crash may repeat
					if rnd.IntN(4) == 0 {
						var answer *codec.Command
						m, answer = b.Change(m, time.Duration(1+rnd.IntN(6))*time.Second)
						require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
					}
					if rnd.IntN(3) > 0 || !send {
						b.MustAck(m)
						acked[m.Body] = true
					}
				}
			}
			for i := range 120 {
				step(true)
				if kills && i%40 == 39 {
					time.Sleep(6 * time.Second)
					b = b.Kill()
					time.Sleep(100 * time.Millisecond)
				}
			}
			for range 400 {
				step(false)
			}
			require.Len(t, acked, sent, "lost: %v", missing(acked, sent))
			b.Stop()
		})
	}
	f("", false)
	f("enablePopBufferMerge=true\npopCkStayBufferTime=1000\npopCkStayBufferTimeOut=500\n", false)
	f("enableRetryTopicV2=true\n", true)
}

func missing(acked map[string]bool, n int) (out []string) {
	for i := range n {
		if !acked[fmt.Sprint(i)] {
			out = append(out, fmt.Sprint(i))
		}
	}
	return out
}

// SET_MESSAGE_REQUEST_MODE is kept and told to those who ask for their queues.
func TestMessageRequestMode(t *testing.T) {
	b := StartBroker(t, "")
	b.MustSend("T", 0, "", "x")
	set := func(topicName, groupName string) int {
		q := &body.SetMessageRequestModeRequestBody{Topic: topicName, ConsumerGroup: groupName,
			Mode: body.ModePop, PopShareQueueNum: 2}
		return b.CallJSON(codec.ReqSetMessageRequestMode, nil, q).Code
	}
	require.Equal(t, codec.RespNoPermission, set("%RETRY%g", "g"))
	require.Equal(t, codec.RespTopicNotExist, set("none", "g"))
	require.Equal(t, codec.RespSuccess, set("T", "g"))
	b = b.Restart()
	var all body.MessageRequestModeSerializeWrapper
	b.MustCall(codec.ReqGetAllMessageRequestMode, nil, &all)
	require.Equal(t, []string{"T"}, slices.Collect(maps.Keys(all.MessageRequestModeMap)))
	mode, share := b.Consume.RequestMode("T", "g")
	require.Equal(t, body.ModePop, mode)
	require.Equal(t, 2, share)
}
