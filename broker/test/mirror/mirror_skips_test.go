package mirror_test

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/ops"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

// broadcastFromEnd reads T as a consumer whose process has just asked for the end.
func broadcastFromEnd(b *Instance, t *testing.T, id string) []string {
	p := b.Dial().BroadcastAs(t, id)
	p.AskEnd()
	return p.ReadFrom(b.Store().MaxOffset("T", 0))
}

func TestBroadcastStoppedBeforeAnUpgradeIsLedBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 5)
		b.BroadcastAs(t, "c").ReadFrom(0)
		b.Stop()
		for _, suffix := range []string{"", ".bak"} { // earlier releases have no such file
			require.NoError(t, b.Options.FS.Remove("/data/config/staleOffsets.json"+suffix))
		}
		b = Start(t, b.Setup).Restart().Refill()
		require.Equal(t, AllFive, broadcastFromEnd(b, t, "c"))
		b.SendN("T", 0, 1)
		require.Empty(t, broadcastFromEnd(b, t, "new"), "the old topic had no such offset")
	})
}

func TestBroadcastStoppedBeforeAMoveIsLedBackInARecreatedTopic(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 5)
		target.Mirror(source.Creation())
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		require.Empty(t, broadcastFromEnd(target.Instance, t, "new"))
		require.Equal(t, AllFive, broadcastFromEnd(target.Refill(), t, "c"))
	})
}

// forgetBroker tells a site's name server that a broker will not return. Otherwise it counts as down.
func forgetBroker(t *testing.T, s *Site, name string) {
	synctest.Wait()
	c := ops.NewClient(s.Setup.Namesrv, time.Minute)
	defer c.Close()
	_, err := c.Do(t.Context(), s.Namesrv,
		ops.Request(codec.ReqWipeWritePermOfBroker, &codec.BrokerNameRequestHeader{BrokerName: name}))
	require.NoError(t, err)
}

func TestBroadcastSkipsNothingWhenTheBrokerNameChanges(t *testing.T) {
	for _, action := range []insight.MirrorAction{insight.PromoteMirror, insight.ForceMirror} {
		for _, routed := range []bool{false, true} {
			TwoSites(t, "", func(t *testing.T, source, target *Site) {
				target.Stop()
				forgetBroker(t, target, "broker-a")
				other := target.Setup
				other.FS, other.Conf = vfs.NewMem(), other.Conf+"brokerName=other\n"
				target.Instance = Start(t, other)
				source.SendN("T", 0, 4)
				source.Dial().BroadcastAs(t, "connected")
				Elapse(5 * time.Minute)
				c := source.Creation()
				c.Spec.RouteToSource = routed
				target.Mirror(c)
				target.Mirror(insight.MirrorChange{Action: action})
				target.MustSend("T", 0, "", "m4")
				target.Tell(insight.DeleteMirror)
				target.Instance = target.Kill()
				for _, id := range []string{"connected", "away"} {
					require.Equal(t, AllFive, broadcastFromEnd(target.Instance, t, id), "%s, routed: %v", action, routed)
				}
				target.SendN("T", 0, 2)
				target.Instance = target.Restart()
				require.Empty(t, broadcastFromEnd(target.Instance, t, "away"), "only once")
				Permitted(t, target.Purge("T", Everything))
				target.SendN("T", 0, 1)
				require.Empty(t, broadcastFromEnd(target.Instance, t, "new"), "the messages of that time are gone")
			})
		}
	}
}

func TestMirrorFinishesAQueueThatTheSourceHasRemoved(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(source.Creation())
		target.Tell(insight.PauseMirror)
		target.CreateGroup("local", nil)
		target.Commit("local", "T", 1, 0)
		source.SendN("T", 1, 5)
		source.Commit("g", "T", 1, 5)
		source.CreateTopic("T", 1, 6)
		require.Equal(t, codec.RespInvalidParameter, source.Do(LitePull(1, 0)).Code, "not for consumers")
		target.Mirror(insight.MirrorChange{Action: insight.ResumeMirror})
		target.RequireHealthy()
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		got, _ := target.PullOn(1, 0)
		require.Equal(t, AllFive, got)
		require.Equal(t, 5, target.OffsetIn("T", 1))
	})
}

func TestMirrorNoticesATopicThatWasCreatedAgainWithFewerQueues(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 1, 5)
		target.Mirror(source.Creation())
		source.RemoveTopic("T")
		source.CreateTopic("T", 1, 6)
		Elapse(time.Minute)
		target.RequireMetrics(map[string]float64{"skylark_mirror_failing_queues": 1})
		require.Contains(t, target.Mirrored("T").Queues[1].Problem, "created it again")
	})
}

func TestMirrorNoticesARecreationWithoutItsLastCopy(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 3)
		Permitted(t, source.Purge("T", Everything))
		source.CreateTopic("Empty", 1, 6)
		target.Mirror(source.Creation())
		target.Stop()
		for _, name := range []string{"T", "Empty"} {
			source.RecreateTopic(name)
			source.SendN(name, 0, 5)
		}
		target.Instance = Start(t, target.Setup)
		for range 2 {
			Elapse(SettleTime)
			require.Contains(t, target.Mirrored("T").Queues[0].Problem, "created it again")
			target.Instance = target.Kill()
		}
		target.RemoveTopic("T")
		Elapse(SettleTime)
		requireCopy(t, source, target, "T", 0, 5)
		requireCopy(t, source, target, "Empty", 0, 5)
		target.RequireHealthy()
	})
}

func TestMirrorWarnsOfAnAttributeThatOnlyTheTargetHas(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.LimitTopic("T", 2, "+reserve.time=1")
		require.Contains(t, string(target.TryMirror(source.Creation()).Body), "attribute reserve.time only here")
	})
}

func TestMirrorGoesOnFollowingAGroupThatHasLostItsOffsets(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.Commit("g", "T", 0, 0)
		target.Mirror(source.Creation("T"))
		source.RecreateTopic("T")
		Permitted(t, source.GroupAttribute("+max.receive.rate", "5"))
		Elapse(SettleTime)
		require.Equal(t, map[string]string{"max.receive.rate": "5"}, target.Groups.Get("g").Config.Attributes)
	})
}

func TestMirrorFollowsTheResetOfAGroupThatWasCreatedAgain(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 5)
		source.Commit("g", "T", 0, 5)
		target.Mirror(source.Creation())
		require.NoError(t, source.Manage.DeleteGroup("g", false))
		Elapse(SettleTime)
		source.CreateGroup("g", nil)
		source.Commit("g", "T", 0, 1)
		Elapse(SettleTime)
		require.Equal(t, 1, target.OffsetOf("T"))
	})
}

func TestMirrorBackFollowsAnEarlierReset(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, old, standby *Site) {
		old.SendN("T", 0, 5)
		old.Commit("g", "T", 0, 5)
		standby.Mirror(old.Creation())
		standby.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		standby.Tell(insight.DeleteMirror)
		standby.Commit("g", "T", 0, 1)
		old.Mirror(standby.Creation())
		require.Equal(t, 1, old.OffsetOf("T"))
	})
}

func TestOffsetInADeletedTopicKeepsNoGroupAtTheTarget(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.CreateGroup("leaving", nil)
		source.Commit("leaving", "T", 0, 0)
		target.Mirror(source.Creation())
		require.NotNil(t, target.Groups.Get("leaving"))
		require.NoError(t, target.Offsets.Commit(netip.AddrPort{}, "leaving", "Deleted", 0, 0))
		source.MustCall(codec.ReqDeleteSubscriptionGroup, &codec.DeleteSubscriptionGroupRequestHeader{GroupName: "leaving"}, nil)
		Elapse(5 * time.Second)
		require.Nil(t, target.Groups.Get("leaving"))
	})
}

// The group was clustering here before the topic became a mirror, and has long been broadcasting at the source.
func TestCommitsFromBeforeAMirrorGiveANewBroadcasterNoHistory(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.CreateTopic("T", 4, 6)
		target.CreateGroup("g", nil)
		for range 2 {
			target.Commit("g", "T", 0, 0)
		}
		source.SendN("T", 0, 5)
		source.Commit("g", "T", 0, 2)
		source.Dial().BroadcastAs(t, "old")
		Elapse(5 * time.Minute)
		target.Mirror(source.Creation())
		target.RequireHealthy()
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		require.Empty(t, broadcastFromEnd(target.Instance, t, "new"))
	})
}

// The group has long been broadcasting at the source, which still has its offsets from before that.
func TestMirroredOffsetsGiveANewBroadcasterNoHistory(t *testing.T) {
	for _, early := range []bool{false, true} {
		TwoSites(t, "", func(t *testing.T, source, target *Site) {
			source.SendN("T", 0, 5)
			source.Commit("g", "T", 0, 2)
			source.Dial().BroadcastAs(t, "old")
			Elapse(5 * time.Minute)
			target.Mirror(source.Creation())
			target.RequireHealthy()
			if early { // it reads another topic there
				target.Dial().BroadcastAs(t, "new")
				Elapse(time.Minute)
			}
			target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
			require.Empty(t, broadcastFromEnd(target.Instance, t, "new"), "early: %v", early)
		})
	}
}
