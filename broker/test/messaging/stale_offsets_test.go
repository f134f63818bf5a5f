package messaging_test

import (
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/stale"
	"skylark/codec"
)

func TestGroupSkipsNothingOfARecreatedTopic(t *testing.T) {
	commit := func(b *Instance) {
		require.NoError(b.T, b.Oneway(Request(codec.ReqUpdateConsumerOffset,
			&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", CommitOffset: 3}, nil)))
		synctest.Wait()
	}
	for name, first := range map[string]func(*Instance){
		"another consumer seeks": func(b *Instance) {
			b.MustCall(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: "T"}, nil)
		},
		"fetches ahead and restarts": func(b *Instance) {
			b.ReadFrom(3)
			commit(b)
			b.Peer = b.Dial()
		},
		"no heartbeat":      func(*Instance) {},
		"asked for the end": func(b *Instance) { b.AskEnd() },
		"one-way commit":    commit,
		"unmarked commit of the Go client": func(b *Instance) {
			req := Request(codec.ReqUpdateConsumerOffset,
				&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", CommitOffset: 3}, nil)
			req.Language, req.Version = codec.LanguageGo, 317
			b.Do(req)
		},
		"another member pulls":                    func(b *Instance) { b.Dial().ReadFrom(0) },
		"commits what another member has fetched": func(b *Instance) { b.Dial().ReadFrom(0); commit(b) },
		"recreated twice":                         func(b *Instance) { b.RecreateTopic("T"); b.SendN("T", 0, 5) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, _ := StartWaiting(t, "")
				b.SendN("T", 0, 3)
				b.ReadFrom(0)
				b.Commit("g", "T", 0, 3)
				b = b.Refill()
				first(b)
				require.Equal(t, AllFive, b.ReadFrom(3))
				b.Commit("g", "T", 0, 3)
				require.Equal(t, AllFive[3:], b.Restart().ReadFrom(3))
			})
		})
	}
}

func TestChosenOffsetsCountInARecreatedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 3)
		b = b.Refill()
		b.MustCall(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: "T"}, nil) // as a seek does
		require.Equal(t, AllFive[3:], b.ReadFrom(3))
		b = b.Refill()
		b.Commit("g", "T", 0, 5) // as a tool does
		require.Empty(t, b.ReadFrom(5))
	})
}

func TestBroadcastSkipsNothingOfARecreatedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 6)
		b.BroadcastAs(t, "running").ReadFrom(0)
		b.Dial().BroadcastAs(t, "forgetful")
		b = b.Refill()
		require.Equal(t, codec.RespSubscriptionNotExist, b.Do(LitePull(0, 3)).Code, "it may be any member")
		require.Equal(t, AllFive, b.BroadcastAs(t, "running").ReadFrom(3))
		require.Equal(t, AllFive, b.Dial().BroadcastAs(t, "stopped").ReadFrom(2))
		for id, want := range map[string][]string{"new": nil, "forgetful": AllFive} {
			p := b.Dial().BroadcastAs(t, id)
			p.AskEnd()
			require.Equal(t, want, p.ReadFrom(5), id)
		}
		Elapse(10 * time.Second)
		b = b.Kill()
		require.Equal(t, AllFive[4:], b.BroadcastAs(t, "running").ReadFrom(4))
		require.Empty(t, b.Dial().BroadcastAs(t, "new").ReadFrom(5))
		require.Equal(t, AllFive, b.Dial().BroadcastAs(t, "stopped").ReadFrom(2), "its file still has the old offset")
	})
}

func TestPopFromTheEndBeginsARecreatedTopicAtItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "initPopOffsetByCheckMsgInMem=false\n")
		fromEnd := func(h *codec.PopMessageRequestHeader) { h.InitMode = codec.ConsumeInitModeMax }
		b.PopAs("g", "T", fromEnd)
		require.Equal(t, AllFive, Bodies(t, b.Refill().PopAs("g", "T", fromEnd)))
	})
}

func TestNewMasterKnowsTheOffsetsOfADeletedTopic(t *testing.T) {
	t.Parallel()
	_, a, b, c := StartQuorum(t, "")
	require.Len(t, a.ReadFrom(0), 1)
	a.RecreateTopic("T")
	a.SendN("T", 0, 5)
	a.HangUpAndStop()
	b.Eventually(func() bool { return !b.Self.IsSlave() || !c.Self.IsSlave() })
	if b.Self.IsSlave() {
		b = c
	}
	b.WaitQueue("T", 0, 5)
	require.Equal(t, AllFive, b.Dial().ReadFrom(1))
}

func TestReadersThatDoNotCommitAreLedBackOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 5)
		b.ReadFrom(0)
		b = b.Refill()
		other := b.Dial()
		require.Equal(t, AllFive, b.ReadFrom(5))
		require.Equal(t, AllFive, other.ReadFrom(5))
		require.Empty(t, b.ReadFrom(5))
		require.Empty(t, other.ReadFrom(5))
	})
}

func TestBroadcastThatPulledFromTheMissingTopicIsLedBackOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 9)
		b.BroadcastAs(t, "c").ReadFrom(0)
		b.RemoveTopic("T")
		for _, at := range []codec.QueueOffset{1, 9} {
			require.Equal(t, codec.RespTopicNotExist, b.Do(LitePull(0, at)).Code)
		}
		b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
		b.SendN("T", 0, 5)
		require.Equal(t, AllFive, b.ReadFrom(9))
		b = b.Restart()
		require.Equal(t, codec.RespSubscriptionNotExist, b.Do(LitePull(0, 5)).Code)
		require.Empty(t, b.BroadcastAs(t, "c").ReadFrom(5))
	})
}

func TestBroadcastThatBeganBeforeItsHeartbeatIsLedBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 3)
		b = b.Refill()
		require.Equal(t, AllFive[3:], Bodies(t, b.Do(PullRequest("g", "T", 0, 3, 0))))
		require.Equal(t, AllFive, b.BroadcastAs(t, "c").ReadFrom(5))
	})
}

func TestFormerMasterForwardsEachBroadcastAsItself(t *testing.T) {
	g, a, _, c := StartQuorum(t, "")
	members := []*Peer{a.Dial().BroadcastAs(t, "one"), a.Dial().BroadcastAs(t, "two")}
	a.RecreateTopic("T")
	a.SendN("T", 0, 5)
	_, err := g.HandOver(3)
	require.NoError(t, err)
	g.InSync(c, 3)
	c.WaitQueue("T", 0, 5)
	for _, member := range members {
		first := LitePull(0, 1)
		first.Code = codec.ReqLitePullMessage
		require.Equal(t, codec.RespPullOffsetMoved, member.Do(first).Code)
		require.Equal(t, AllFive, member.ReadFrom(1))
	}
}

func TestFormerMasterForwardsEachMemberAsItself(t *testing.T) {
	g, a, _, c := StartQuorum(t, "")
	a.ReadFrom(0)
	a.RecreateTopic("T")
	a.SendN("T", 0, 5)
	_, err := g.HandOver(3)
	require.NoError(t, err)
	g.InSync(c, 3)
	c.WaitQueue("T", 0, 5)
	require.Equal(t, AllFive, a.Dial().ReadFrom(0))
	require.Equal(t, AllFive, a.Dial().ReadFrom(1))
}

func TestStoppedBroadcastIsLedBackWhateverItsProcessAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 5)
		b.BroadcastAs(t, "c").ReadFrom(0)
		b = b.Restart().Refill()
		b.AskEnd()
		require.Equal(t, AllFive, b.BroadcastAs(t, "c").ReadFrom(5))
	})
}

func TestConsumersAreLedBackWithoutARecordOfTheirOffsets(t *testing.T) {
	static := StaticRequest(t, "T", 1, 1, nil)
	for name, create := range map[string]func(*Instance){
		"after many deletions": func(b *Instance) {
			b.SendN("T", 0, 3)
			b.ReadFrom(0)
			b.RemoveTopic("T")
			for i := 0; b.Stale.Get("T") != nil; i++ {
				b.Stale.Add(fmt.Sprint(i), stale.Deletion{Millis: math.MaxInt64, Ends: map[int32]codec.QueueOffset{0: 1}})
			}
			b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
		},
		"a static topic that other brokers had": func(b *Instance) {
			b.RemoveTopic("T")
			require.Zero(b.T, b.Do(static).Code)
		},
	} {
		for kind, join := range map[string]func(p *Peer, t *testing.T, id string) *Peer{
			"broadcast":  (*Peer).BroadcastAs,
			"clustering": func(p *Peer, t *testing.T, id string) *Peer { p.Beat(id, Consumer(t, "g", 1, "T *")); return p },
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b, _ := StartWaiting(t, "")
					create(b)
					b.SendN("T", 0, 5)
					b = b.Restart()
					require.Equal(t, AllFive, join(b.Dial(), t, "old").ReadFrom(3))
					b.AskEnd()
					require.Empty(t, join(b.Peer, t, "new").ReadFrom(5))
					require.Empty(t, join(b.Restart().Peer, t, "new").ReadFrom(5), "it has begun")
				})
			})
		}
	}
}
