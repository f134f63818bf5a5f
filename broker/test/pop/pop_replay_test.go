package pop_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/tablesync"
	"skylark/internal/testkit/short"
	"skylark/internal/vfs"
)

// periodicSave is longer than the time between two saves of the offsets and the order.
const periodicSave = 6 * time.Second

func runReplay(t *testing.T, name string, f func(*testing.T, *Instance)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := StartPopBroker(t, "enableLmq=true\nenableMultiDispatch=true\n")
			b.CreateTopic("T", 1, 6)
			b.CreateGroup("g", func(*body.SubscriptionGroupConfig) {})
			f(t, b)
		})
	})
}

// popInScope takes "none" for a pop without order.
func popInScope(b *Instance, scope string, n int) []Popped {
	if scope == "none" {
		return b.PopN("T", n, time.Hour)
	}
	return b.PopOrdered("", n)
}

func resetToStart(t *testing.T, b *Instance) {
	Permitted(t, b.ResetOffset(func(h *codec.ResetOffsetRequestHeader) { h.Group, h.Timestamp = "g", 0 }))
}

var replayedMessages = []string{"a:0", "b:1", "c:2", "d:3", "e:4"}

// sendAndConsume sends replayedMessages, and pops and acknowledges up to n of them.
func sendAndConsume(b *Instance, scope string, n int) {
	if scope == "key" {
		b.SetOrderScope(scope)
	}
	b.SendKeyed(replayedMessages...)
	for _, m := range popInScope(b, scope, n) {
		b.MustAck(m)
	}
}

// waysBack each take group g to the start of T.
var waysBack = map[string]func(*testing.T, *Instance){
	"reset": resetToStart,
	"reset that a pull hears of": func(t *testing.T, b *Instance) {
		resetToStart(t, b)
		b.Beat("c", Consumer(t, "g", 1, "T *"))
		require.Equal(t, codec.RespPullOffsetMoved, b.PullGroup("g", "T", 0, 1).Code)
	},
	"clone": func(_ *testing.T, b *Instance) {
		b.CreateGroup("src", func(*body.SubscriptionGroupConfig) {})
		b.Commit("src", "T", 0, 0)
		b.MustCall(codec.ReqCloneGroupOffset,
			&codec.CloneGroupOffsetRequestHeader{SrcGroup: "src", DestGroup: "g", Topic: "T", Offline: true}, nil)
	},
	"commit of a tool": func(_ *testing.T, b *Instance) {
		b.Commit("g", "T", 0, 0)
		Elapse(periodicSave) // no commit is durable earlier
	},
	"new group": func(_ *testing.T, b *Instance) {
		b.MustCall(codec.ReqDeleteSubscriptionGroup,
			&codec.DeleteSubscriptionGroupRequestHeader{GroupName: "g", CleanOffset: true}, nil)
	},
	"new topic": func(_ *testing.T, b *Instance) {
		b.MustCall(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "T"}, nil)
		b.CreateTopic("T", 1, 6)
		b.SendKeyed(replayedMessages...)
	},
}

func TestPopsReplayAllAfterEachWayBack(t *testing.T) {
	for way, goBack := range waysBack {
		for _, scope := range []string{"none", "queue", "key"} {
			for _, then := range []string{"runs on", "is killed"} {
				runReplay(t, way+", order "+scope+", "+then, func(t *testing.T, b *Instance) {
					sendAndConsume(b, scope, 2)
					open := popInScope(b, scope, 2)
					b.MustAck(open[1])
					Elapse(periodicSave)
					if goBack(t, b); then == "is killed" {
						b = b.Kill()
					}
					b.Ack(open[0]) // only an ordered one is refused
					var got []string
					for _, m := range popInScope(b, scope, 9) {
						got = append(got, m.Body)
					}
					require.Equal(t, []string{"0", "1", "2", "3", "4"}, got)
				})
			}
		}
	}
}

// The first message stays open, so the group already stands where it is moved to.
func TestPopsReplayAQueueThatWasNotUsedLately(t *testing.T) {
	pauses := map[string]func(*Instance) *Instance{
		"idle":    func(b *Instance) *Instance { Elapse(25 * time.Minute); b.Peer = b.Dial(); return b },
		"a crash": (*Instance).Kill,
	}
	for way, goBack := range waysBack {
		for pause, after := range pauses {
			for _, scope := range short.Turn(short.Round(way, waysBack)+short.Round(pause, pauses), "queue", "key") {
				for _, open := range []int{0, 1} {
					if way == "commit of a tool" && open > 0 { // a commit of the same offset is no move
						continue
					}
					runReplay(t, fmt.Sprintf("%s after %s, order %s, %d open", way, pause, scope, open), func(t *testing.T, b *Instance) {
						b.SetOrderScope(scope)
						b.SendKeyed(replayedMessages...)
						for _, m := range b.PopOrdered("", 4)[open:] {
							b.MustAck(m)
						}
						b = after(b)
						goBack(t, b)
						require.Equal(t, []string{"0", "1", "2", "3", "4"}, PopTexts(b.Kill().PopOrdered("", 9)))
					})
				}
			}
		}
	}
}

func TestWayBackWakesANotification(t *testing.T) {
	for _, way := range []string{"reset", "clone", "commit of a tool"} {
		for _, scope := range []string{"none", "queue", "key"} {
			runReplay(t, way+", order "+scope, func(t *testing.T, b *Instance) {
				sendAndConsume(b, scope, 9)
				Elapse(periodicSave)
				waiting := b.Dial().Begin(Request(codec.ReqNotification, &codec.NotificationRequestHeader{ConsumerGroup: "g",
					Topic: "T", QueueID: -1, PollTime: 20_000, Order: scope != "none"}, nil))
				Elapse(time.Second)
				waysBack[way](t, b)
				require.Equal(t, "true", AwaitFor(t, waiting, time.Second).Get("hasMsg"))
			})
		}
	}
}

func TestLateCommitsRewindNoPops(t *testing.T) {
	for _, sender := range []string{"member", "slave"} {
		runReplay(t, sender, func(t *testing.T, b *Instance) {
			b.SendKeyed(replayedMessages...)
			b.PopN("T", 4, time.Hour)
			commit := Request(codec.ReqUpdateConsumerOffset,
				&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", CommitOffset: 1}, nil)
			if sender == "slave" {
				commit.SetBool(tablesync.ExtFromSlave, true)
			} else {
				b.Beat("c", Consumer(t, "g", 1, "T *"))
			}
			Permitted(t, b.Do(commit))
			require.Len(t, b.PopN("T", 9, time.Hour), 1)
		})
	}
}

func TestLiteSeekReplaysAll(t *testing.T) {
	for _, state := range []string{"open", "acknowledged"} {
		runReplay(t, state, func(t *testing.T, i *Instance) {
			typedTopic(i.Peer, t, "P", "+message.type=LITE")
			Permitted(t, i.GroupAttribute("+lite.bind.topic", "P"))
			b := liteBroker{i, t}
			b.publish("a", "1")
			b.publish("a", "2")
			b.subscribe("c", body.LiteCompleteAdd, nil, "a")
			if popped := b.expect("c", "1", "2"); state == "acknowledged" {
				b.respondTo(popped, codec.ReqAckMessage)
				Elapse(periodicSave)
			}
			Permitted(t, b.subscribe("d", body.LitePartialAdd, &body.OffsetOption{Type: "OFFSET"}, "a"))
			if state == "acknowledged" {
				b.Instance = b.Kill()
				b.subscribe("d", body.LiteCompleteAdd, nil, "a")
			}
			b.expect("d", "1", "2")
		})
	}
}

// The order file holds all lite topics, so a seek leaves it to the periodic save.
func TestLiteSeekIsDurableWithoutWritingTheOrderFile(t *testing.T) {
	crashes := map[string]func(*Instance) *Instance{
		"kill":      (*Instance).Kill,
		"power cut": func(b *Instance) *Instance { return b.PowerCut(1) },
	}
	for name, crash := range crashes {
		for _, state := range []string{"open", "acknowledged", "popped again"} {
			runReplay(t, state+", "+name, func(t *testing.T, i *Instance) {
				typedTopic(i.Peer, t, "P", "+message.type=LITE")
				Permitted(t, i.GroupAttribute("+lite.bind.topic", "P"))
				b := liteBroker{i, t}
				b.publish("a", "1")
				b.publish("a", "2")
				b.subscribe("c", body.LiteCompleteAdd, nil, "a")
				answer := func(popped *codec.Command, ack bool) {
					if ack {
						b.respondTo(popped, codec.ReqAckMessage)
					} else {
						b.respondTo(popped, codec.ReqChangeMessageInvisibleTime, "invisibleTime", "3600000")
					}
					Elapse(periodicSave)
				}
				answer(b.expect("c", "1", "2"), state == "acknowledged")
				var writes atomic.Int32
				b.Setup.FS.(*vfs.MemFS).FailSyncs(func(name string) error {
					if strings.Contains(name, "consumerOrderInfo") {
						writes.Add(1)
					}
					return nil
				})
				Permitted(t, b.subscribe("d", body.LitePartialAdd, &body.OffsetOption{Type: "OFFSET"}, "a"))
				assert.Zero(t, writes.Load())
				want := []string{"1", "2"}
				if state == "popped again" {
					answer(b.expect("d", want...), false)
					require.NotZero(t, writes.Load())
					want = nil
				}
				b.Instance = crash(b.Instance)
				b.subscribe("d", body.LiteCompleteAdd, nil, "a")
				b.expect("d", want...)
			})
		}
	}
}

func TestAcksSurviveAKillThatLosesTheCommitBeforeThem(t *testing.T) {
	for _, scope := range []string{"", "queue", "key"} {
		for _, poppedBefore := range []bool{false, true} {
			t.Run(fmt.Sprint(scope, "/", poppedBefore), func(t *testing.T) {
				withOrderByKey(t, "", func(t *testing.T, b *Instance) {
					take := func(most int) []Popped { return b.PopN("T", most, time.Minute) }
					if scope != "" {
						b.SetOrderScope(scope)
						take = func(most int) []Popped { return b.PopOrdered("", most) }
					}
					if b.SendKeyed("a:0", "b:1", "c:2", "d:3"); poppedBefore {
						ackEach(b, take(1))
					}
					b.Commit("g", "T", 0, 2)
					ackEach(b, take(1))
					b = b.Kill()
					require.Equal(t, []string{"3"}, PopTexts(take(32)))
				})
			})
		}
	}
}
