package mirror_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

func sendWaitingOfEachKind(s *Site, id string) {
	s.MustSend("T", 1, TimedProps(id, 5*time.Minute), "timer "+id)
	s.MustSend("T", 1, "DELAY\x018\x02UNIQ_KEY\x01d"+id+"\x02", "delay "+id)
}

// addBroker starts another broker group in the site.
func addBroker(s *Site, name string) *Site {
	other := s.Setup
	other.FS, other.Conf = vfs.NewMem(), other.Conf+"brokerName="+name+"\n"
	b := &Site{Instance: Start(s.T, other), Namesrv: s.Namesrv}
	Elapse(time.Second)
	b.CreateTopic("T", 2, 6)
	return b
}

func TestMirrorKeepsWaitingMessagesUnderAByteLimit(t *testing.T) {
	TwoSites(t, "mappedFileSizeCommitLog=65536\n", func(t *testing.T, source, target *Site) {
		target.Reconfigure("commitLogMaxBytes=262144\n")
		sendWaitingOfEachKind(source, "a")
		target.Mirror(source.Creation())
		for range 100 {
			source.MustSend("T", 0, "", strings.Repeat("x", 10_000))
		}
		Elapse(time.Minute)
		source.Stop()
		target.Instance = target.Kill()
		Elapse(time.Minute)
		target.Tell(insight.ForceMirror)
		Elapse(4 * time.Minute)
		require.Equal(t, []string{"delay a", "timer a"}, Texts(target.All("T", 1)))
		require.Positive(t, target.FirstLogFile(), "the log is free again")
	})
}

func TestRecallAtTheTargetReachesTheSource(t *testing.T) {
	TwoSites(t, "recallMessageEnable=true\n", func(t *testing.T, source, target *Site) {
		send := func(s *Site, id string) string {
			return RecallOf(t, s.MustSend("T", 1, TimedProps(id, 2*time.Minute), id))
		}
		early, late, stays := send(source, "early"), send(source, "late"), send(source, "stays")
		target.Mirror(source.Creation())
		Permitted(t, target.RecallFromT(early))
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		Permitted(t, target.RecallFromT(late))
		source.Stop()
		require.Contains(t, target.RecallFromT(stays).Remark, "may wait at the source")
		target.Instance = target.Restart()
		own := send(target, "own")
		Elapse(time.Second)
		Permitted(t, target.RecallFromT(own))
		source.Instance = Start(t, source.Setup)
		Elapse(3 * time.Minute)
		require.Equal(t, []string{"stays"}, Texts(target.All("T", 1)))
	})
}

func TestMirrorNoticesATopicThatWasRefilledBetweenTwoPulls(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 50)
		c := source.Creation()
		c.Spec.Rate = 1
		target.Mirror(c)
		source.RecreateTopic("T")
		for range 50 {
			source.MustSend("T", 0, "", "new")
		}
		Elapse(SettleTime)
		require.NotContains(t, Texts(target.All("T", 0)), "new")
		require.Contains(t, target.Mirrored("T").Queues[0].Problem, "has replaced messages")
	})
}

func TestOpenTransactionIsCheckedAtTheTargetAndArrivesOnce(t *testing.T) {
	for _, sourceCommits := range []string{"never", "first", "second"} {
		TwoSites(t, "", func(t *testing.T, source, target *Site) {
			half := source.SendHalf("T", "p", "open")
			target.Mirror(source.Creation())
			target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
			target.Instance = target.Kill()
			target.Peer.Produce("producer", "p")
			Elapse(30 * time.Second)
			checks := target.Checks()
			require.Len(t, checks, 1)
			if sourceCommits == "first" {
				source.MustEnd(half, codec.SysFlagTransactionCommit)
				Elapse(time.Second)
			}
			target.EndTransaction(AnswerTo("p", checks[0]), codec.SysFlagTransactionCommit)
			if sourceCommits == "second" {
				source.MustEnd(half, codec.SysFlagTransactionCommit)
			}
			Elapse(time.Minute)
			require.Equal(t, []string{"open"}, Texts(target.All("T", 1)), sourceCommits)
			require.True(t, target.MirrorStatus().SourceIdle)
			target.Mirror(insight.MirrorChange{Action: insight.ForceMirror})
			require.Zero(t, target.Delivery.Engines().Transactions.OpenByTopic()["T"])
		})
	}
}

func TestMirrorWithAConsumersRightsClaimsNothingUnseen(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 3)
		source.Commit("g", "T", 0, 2)
		c := source.Creation("T")
		c.Spec.Groups, c.Spec.PopHoldMillis = []string{"g"}, 60_000
		target.Mirror(c)
		require.Contains(t, target.TryMirror(insight.MirrorChange{Action: insight.PromoteMirror}).Remark, "--pop-hold")
		Elapse(time.Minute)
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		require.Equal(t, 2, target.OffsetOf("T"))
		Elapse(time.Minute)
		require.False(t, target.MirrorStatus().SourceIdle, "delayed messages may wait there")
	})
}

func TestMirrorCountsWhatItLeavesOut(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(source.Creation())
		target.RequireMetrics(map[string]float64{"skylark_mirror_omissions": 0})
		Permitted(t, source.Do(StaticRequest(t, "Static", 1, 2, nil)))
		addBroker(source, "broker-b")
		target.Instance = target.Restart()
		Elapse(SettleTime)
		target.RequireMetrics(map[string]float64{"skylark_mirror_omissions": 2})
	})
}

func TestMirrorFollowsRemovals(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.LimitTopic("T", 2, "+reserve.time=1")
		Permitted(t, source.GroupAttribute("+max.receive.rate", "5"))
		source.CreateGroup("gone", nil)
		source.Commit("gone", "T", 0, 0)
		source.CreateTopic(codec.RetryTopic("gone"), 1, 6)
		source.SendN("T", 0, 1)
		target.Mirror(source.Creation())
		target.LimitTopic("T", 2, "+max.send.rate=7")
		target.Stop()
		source.LimitTopic("T", 1, "-reserve.time")
		Permitted(t, source.GroupAttribute("-max.receive.rate", ""))
		require.NoError(t, source.Manage.DeleteGroup("gone", true))
		source.RemoveTopic(codec.RetryTopic("gone"))
		target.Instance = Start(t, target.Setup)
		Elapse(time.Minute)
		require.Equal(t, map[string]string{"max.send.rate": "7"}, target.Topics.Get("T").Config.Attributes)
		require.Empty(t, target.Groups.Get("g").Config.Attributes)
		require.Nil(t, target.Groups.Get("gone"))
		target.RequireHealthy()

		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		target.MustSend("T", 0, "", "new")
		require.EqualValues(t, 1, target.Topics.Get("T").Config.ReadQueueNums)
		target.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 3 })
		target.Instance = target.Restart()
		Elapse(SettleTime)
		require.EqualValues(t, 3, target.Groups.Get("g").Config.RetryMaxTimes)
	})
}

func retireNow(s *Site) {
	for _, phase := range []insight.Phase{insight.Leaving, insight.Closed} {
		s.MustCall(codec.ReqChangeRetirement, &insight.RetireHeader{Phase: string(phase)}, nil)
	}
	s.MustCall(codec.ReqPassMessages, nil, nil)
	Elapse(SettleTime)
}

func TestMirrorOutlastsTheRetirementOfItsSource(t *testing.T) {
	for _, action := range []insight.MirrorAction{insight.PromoteMirror, insight.ForceMirror} {
		TwoSites(t, "", func(t *testing.T, source, target *Site) {
			sendWaitingOfEachKind(source, "a")
			other := addBroker(source, "broker-b")
			target.Mirror(source.Creation())
			retireNow(source)
			source.Stop()
			target.Instance = target.Restart()
			Elapse(time.Minute)
			target.RequireHealthy()
			target.Mirror(insight.MirrorChange{Action: action})
			target.MustSend("T", 1, "", "new")
			Elapse(5 * time.Minute)
			require.Equal(t, []string{"new"}, Texts(target.All("T", 1)))
			require.Len(t, append(other.All("T", 0), other.All("T", 1)...), 2)
		})
	}
}

func TestMirrorWarnsOfSettingsThatDiffer(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Reconfigure("maxMessageSize=2000\nmessageDelayLevel=1s 2s\n")
		require.Regexp(t, "maxMessageSize.*messageDelayLevel", string(target.TryMirror(source.Creation()).Body))
	})
}

func TestOldSiteReturnsAfterADisaster(t *testing.T) {
	for _, action := range []insight.MirrorAction{insight.ResumeMirror, insight.PromoteMirror, insight.ForceMirror} {
		TwoSites(t, "", func(t *testing.T, old, standby *Site) {
			sendWaitingOfEachKind(old, "a")
			old.SendN("T", 0, 5)
			old.Commit("g", "T", 0, 4)
			standby.Mirror(old.Creation())
			old.Stop()
			standby.Mirror(insight.MirrorChange{Action: insight.ForceMirror})
			standby.Tell(insight.DeleteMirror)
			old.Instance = Start(t, old.Setup)
			old.Mirror(standby.Creation())
			standby.Commit("g", "T", 0, 1)
			Elapse(SettleTime)
			assert.Equal(t, 1, old.OffsetOf("T"), "a reset follows")
			old.Mirror(insight.MirrorChange{Action: action})
			old.Instance = old.Kill()
			Elapse(5 * time.Minute)
			assert.Equal(t, []string{"delay a", "timer a"}, Texts(old.All("T", 1)), action)
			assert.Empty(t, old.Mirrored("T").Queues[1].Problem)
		})
	}
}

func TestOldSiteKeepsAWaitingMessageThatWasNeverCopied(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, old, standby *Site) {
		sendWaitingOfEachKind(old, "a")
		standby.Mirror(old.Creation())
		standby.Mirror(insight.MirrorChange{Action: insight.ForceMirror})
		standby.Tell(insight.DeleteMirror)
		sendWaitingOfEachKind(old, "b")
		require.Contains(t, string(old.TryMirror(standby.Creation()).Body), "2 messages of topic T wait only here")
		old.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		Elapse(6 * time.Minute)
		require.ElementsMatch(t, []string{"delay a", "timer a", "delay b", "timer b"}, Texts(old.All("T", 1)))
	})
}

// The standby takes over only open transactions.
func TestOldSiteStillListsATransactionThatItHasGivenUp(t *testing.T) {
	TwoSites(t, QuickTransactions, func(t *testing.T, old, standby *Site) {
		old.Produce("c", "pg")
		old.SendHalf("T", "pg", "given up")
		Elapse(20 * time.Second)
		old.MustSend("T", 1, TimedProps("timer", time.Hour), "taken over")
		standby.Mirror(old.Creation())
		standby.Mirror(insight.MirrorChange{Action: insight.ForceMirror})
		standby.Tell(insight.DeleteMirror)
		old.Mirror(standby.Creation())
		old.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		pending := func(s *Site, kind string) (list []insight.Pending) {
			answer := s.MustCall(codec.ReqListPending, &insight.PendingHeader{Kind: kind, Limit: 9}, nil)
			require.NoError(t, json.Unmarshal(answer.Body, &list))
			return list
		}
		require.Empty(t, pending(standby, insight.Transactions))
		list := pending(old, insight.Transactions)
		require.Len(t, list, 1)
		old.MustCall(codec.ReqResumeCheckHalfMessage,
			&codec.ResumeCheckHalfMessageRequestHeader{Topic: codec.TransCheckMaxTimeTopic, MsgID: list[0].OffsetID}, nil)
		require.False(t, pending(old, insight.Transactions)[0].GivenUp)
	})
}

func TestPromotionFencesTheSource(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(source.Creation())
		target.Tell(insight.PromoteMirror)
		for range 2 {
			require.Contains(t, source.Send("T", 0, "", []byte("m")).Remark, "has moved to another cluster")
			source.Instance = source.Kill()
		}
		source.CreateTopic("T", 2, 6)
		source.MustSend("T", 0, "", "an operator has opened it")
	})
}

func TestCrashAfterAGroupsFirstCommitDoesNotMoveItBack(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 10)
		source.Commit("g", "T", 0, 2)
		target.Mirror(source.Creation())
		target.Commit("g", "T", 0, 7)
		require.NoError(t, target.Offsets.Save())
		target.Instance = target.Kill()
		Elapse(SettleTime)
		require.Equal(t, 7, target.OffsetOf("T"))
	})
}

func TestMirrorCopiesLiteTopicsInOrder(t *testing.T) {
	TwoSites(t, "enableLmq=true\nenableMultiDispatch=true\n", func(t *testing.T, source, target *Site) {
		source.LimitTopic("Lite", 2, "+message.type=LITE")
		queue, want := codec.LiteQueue("Lite", "a"), []string{}
		send := func(s *Site, id int) {
			want = append(want, fmt.Sprint(len(want)))
			s.MustSend("Lite", id, codec.PropLiteTopic+"\x01a\x02", want[len(want)-1])
		}
		for _, id := range []int{1, 1, 0, 1, 0} {
			send(source, id)
		}
		require.NoError(t, source.Offsets.Commit(SinkAddr, "g", queue, 0, 3))
		target.Mirror(source.Creation("Lite"))
		target.Instance = target.Kill()
		send(source, 1)
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		send(target, 0)
		Elapse(time.Second)
		require.Equal(t, want, Texts(target.All(queue, 0)))
		require.Equal(t, 3, target.OffsetOf(queue))
	})
}

func TestMirrorOfAnEarlierReleaseFetchesItsLostTimersAndFollowsAReset(t *testing.T) {
	TwoSites(t, "mappedFileSizeCommitLog=65536\n", func(t *testing.T, source, target *Site) {
		sendWaitingOfEachKind(source, "a")
		source.SendN("T", 0, 5)
		source.Commit("g", "T", 0, 5)
		target.Mirror(source.Creation())
		Elapse(SettleTime)
		target.Store().SetRetention(func(codec.PhyOffset, bool) (int, error) { return 0, nil })
		target.FillFiles("Own", 2)
		target.ExpireFirstLogFile()
		require.Positive(t, target.Store().MinOffset(codec.MirrorTopic, 0))
		target.Stop()
		const file = "/data/config/mirrors.json"
		text, err := vfs.ReadFile(target.Options.FS, file)
		require.NoError(t, err)
		older := strings.NewReplacer(`"covered"`, `"x"`, `"offsets"`, `"y"`).Replace(string(text))
		require.NoError(t, vfs.WriteSecret(target.Options.FS, file, []byte(older)))
		source.Commit("g", "T", 0, 2)
		target.Instance = Start(t, target.Setup)
		Elapse(SettleTime)
		require.Equal(t, 2, target.OffsetOf("T"))
		target.Tell(insight.ForceMirror)
		Elapse(6 * time.Minute)
		require.Equal(t, []string{"delay a", "timer a"}, Texts(target.All("T", 1)))
	})
}

// RocketMQ allows such a topic, so a data directory may bring one.
func TestPromotionFencesATopicWithoutWriteQueues(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		c := source.Topics.Get("T").Config
		c.WriteQueueNums, c.Perm = 0, codec.PermRead
		require.NoError(t, source.Topics.UpdateStatic(c))
		target.Mirror(source.Creation())
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		require.Contains(t, source.Send("T", 0, "", []byte("m")).Remark, "has moved to another cluster")
		target.MustSend("T", 0, "", "m")
	})
}
