package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

// broadcastFromEnd reads T as a consumer whose process has just asked for the end.
func (b *testBroker) broadcastFromEnd(t *testing.T, id string) []string {
	p := b.dial().broadcastAs(t, id)
	p.askEnd()
	return p.readFrom(b.store.MaxOffset("T", 0))
}

func TestBroadcastStoppedBeforeAnUpgradeIsLedBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := startWaiting(t, "")
		b.sendN("T", 0, 5)
		b.broadcastAs(t, "c").readFrom(0)
		b.stop()
		for _, suffix := range []string{"", ".bak"} { // earlier releases have no such file
			require.NoError(t, b.o.FS.Remove("/data/config/staleOffsets.json"+suffix))
		}
		b = start(t, b.s).restart().refill()
		require.Equal(t, allFive, b.broadcastFromEnd(t, "c"))
		b.sendN("T", 0, 1)
		require.Empty(t, b.broadcastFromEnd(t, "new"), "the old topic had no such offset")
	})
}

func TestBroadcastStoppedBeforeAMoveIsLedBackInARecreatedTopic(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.sendN("T", 0, 5)
		target.mirror(source.creation())
		target.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		require.Empty(t, target.broadcastFromEnd(t, "new"))
		require.Equal(t, allFive, target.refill().broadcastFromEnd(t, "c"))
	})
}

func TestBroadcastSkipsNothingWhenTheBrokerNameChanges(t *testing.T) {
	for _, action := range []insight.MirrorAction{insight.PromoteMirror, insight.ForceMirror} {
		for _, routed := range []bool{false, true} {
			twoSites(t, "", func(t *testing.T, source, target *site) {
				target.stop()
				other := target.s
				other.fs, other.conf = vfs.NewMem(), other.conf+"brokerName=other\n"
				target.testBroker = start(t, other)
				source.sendN("T", 0, 4)
				source.dial().broadcastAs(t, "connected")
				elapse(5 * time.Minute)
				c := source.creation()
				c.Spec.RouteToSource = routed
				target.mirror(c)
				target.mirror(insight.MirrorChange{Action: action})
				target.mustSend("T", 0, "", "m4")
				target.tell(insight.DeleteMirror)
				target.testBroker = target.kill()
				for _, id := range []string{"connected", "away"} {
					require.Equal(t, allFive, target.broadcastFromEnd(t, id), "%s, routed: %v", action, routed)
				}
				target.sendN("T", 0, 2)
				target.testBroker = target.restart()
				require.Empty(t, target.broadcastFromEnd(t, "away"), "only once")
				permitted(t, target.purge("T", everything))
				target.sendN("T", 0, 1)
				require.Empty(t, target.broadcastFromEnd(t, "new"), "the messages of that time are gone")
			})
		}
	}
}

func TestMirrorFinishesAQueueThatTheSourceHasRemoved(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		target.mirror(source.creation())
		target.tell(insight.PauseMirror)
		target.createGroup("local", nil)
		target.commit("local", "T", 1, 0)
		source.sendN("T", 1, 5)
		source.commit("g", "T", 1, 5)
		source.createTopic("T", 1, 6)
		require.Equal(t, codec.RespInvalidParameter, source.do(litePull(1, 0)).Code, "not for consumers")
		target.mirror(insight.MirrorChange{Action: insight.ResumeMirror})
		target.requireHealthy()
		target.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		got, _ := target.pullOn(1, 0)
		require.Equal(t, allFive, got)
		require.Equal(t, 5, target.offsetIn("T", 1))
	})
}

func TestMirrorNoticesATopicThatWasCreatedAgainWithFewerQueues(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.sendN("T", 1, 5)
		target.mirror(source.creation())
		source.deleteT()
		source.createTopic("T", 1, 6)
		elapse(time.Minute)
		target.requireMetrics(map[string]float64{"skylark_mirror_failing_queues": 1})
		require.Contains(t, target.mirrored("T").Queues[1].Problem, "created it again")
	})
}

func TestMirrorNoticesARecreationWithoutItsLastCopy(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.sendN("T", 0, 3)
		permitted(t, source.purge("T", everything))
		source.createTopic("Empty", 1, 6)
		target.mirror(source.creation())
		target.stop()
		for _, name := range []string{"T", "Empty"} {
			source.recreateTopic(name)
			source.sendN(name, 0, 5)
		}
		target.testBroker = start(t, target.s)
		for range 2 {
			elapse(settleTime)
			require.Contains(t, target.mirrored("T").Queues[0].Problem, "created it again")
			target.testBroker = target.kill()
		}
		target.deleteT()
		elapse(settleTime)
		requireCopy(t, source, target, "T", 0, 5)
		requireCopy(t, source, target, "Empty", 0, 5)
		target.requireHealthy()
	})
}

func TestMirrorWarnsOfAnAttributeThatOnlyTheTargetHas(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		target.limitTopic("T", 2, "+reserve.time=1")
		require.Contains(t, string(target.tryMirror(source.creation()).Body), "attribute reserve.time only here")
	})
}

func TestMirrorGoesOnFollowingAGroupThatHasLostItsOffsets(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.commit("g", "T", 0, 0)
		target.mirror(source.creation("T"))
		source.recreateTopic("T")
		permitted(t, source.groupAttribute("+max.receive.rate", "5"))
		elapse(settleTime)
		require.Equal(t, map[string]string{"max.receive.rate": "5"}, target.groups.Get("g").Config.Attributes)
	})
}

func TestMirrorFollowsTheResetOfAGroupThatWasCreatedAgain(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.sendN("T", 0, 5)
		source.commit("g", "T", 0, 5)
		target.mirror(source.creation())
		require.NoError(t, source.manage.DeleteGroup("g", false))
		elapse(settleTime)
		source.createGroup("g", nil)
		source.commit("g", "T", 0, 1)
		elapse(settleTime)
		require.Equal(t, 1, target.offsetOf("T"))
	})
}
