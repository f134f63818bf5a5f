package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

const smallLogConf = "mappedFileSizeCommitLog=65536\n"

// overflow lets the byte limit delete all that the log has now.
func (s *site) overflow() {
	end := s.store.MaxPhyOffset()
	permitted(s.t, s.updateConfig(twoFilesConf))
	for range 3 {
		s.fillFiles("Filler", 3)
		elapse(settleTime)
	}
	require.Greater(s.t, s.store.MinPhyOffset(), end)
}

func TestMirrorGoesOnAfterTheLogLimit(t *testing.T) {
	for _, attributes := range []string{"", "+queue.type=BatchCQ", "+reserve.time=100"} {
		for side, name := range []string{"source", "target"} {
			t.Run(name+attributes, func(t *testing.T) {
				twoSites(t, smallLogConf, func(t *testing.T, source, target *site) {
					permitted(t, source.createWithAttributes("A", attributes))
					fail := func(text string) {
						failed := logOffset(t, source.mustSend("A", 0, "", text))
						permitted(t, source.sendBack("g", failed, 1, nil))
						permitted(t, source.sendBack("g", failed, -1, nil))
						elapse(settleTime)
					}
					fail("old")
					source.commit("g", "A", 0, 1)
					target.mirror(source.creation("A"))
					s := []*site{source, target}[side]
					s.overflow()
					s.testBroker = s.kill()
					elapse(settleTime)
					fail("new")
					for _, topic := range []string{"A", codec.RetryTopic("g"), codec.DLQTopic("g")} {
						require.EqualValues(t, 2, target.store.MaxOffset(topic, 0), "%s: %+v", topic, target.mirrorStatus())
						require.Contains(t, target.pullFromZero(topic), "new", topic)
					}
					require.Equal(t, 1, target.offsetOf("A"))
					target.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
					require.Equal(t, insight.Promoted, target.mirrored("A").State)
				})
			})
		}
	}
}

func TestMirrorGoesOnAfterReserveTime(t *testing.T) {
	for _, anew := range []bool{false, true} {
		t.Run(fmt.Sprint("anew=", anew), func(t *testing.T) {
			twoSites(t, "", func(t *testing.T, source, target *site) {
				permitted(t, source.createWithAttributes("A", "+reserve.time=1"))
				source.plant("A", "old", 0, time.Hour-2*settleTime)
				target.mirror(source.creation())
				require.Equal(t, []string{"old"}, target.pullFromZero("A"))
				elapse(2 * settleTime)
				if anew {
					target.tell(insight.DeleteMirror)
					permitted(t, target.tryMirror(source.creation()))
				}
				target.testBroker, source.testBroker = target.kill(), source.kill()
				source.mustSend("A", 0, "", "new")
				elapse(settleTime)
				require.Equal(t, []string{"new"}, target.pullFromZero("A"))
				requireCopy(t, source, target, "A", 0, 1)
			})
		})
	}
}

func TestMirrorStopsAQueueThatExpiredBeforeItsCopy(t *testing.T) {
	twoSites(t, smallLogConf, func(t *testing.T, source, target *site) {
		source.sendN("T", 0, 1)
		source.commit("g", "T", 0, 0)
		target.mirror(source.creation("T"))
		target.mirror(insight.MirrorChange{Action: insight.PauseMirror})
		source.sendN("T", 0, 2)
		source.overflow()
		target.testBroker = target.kill()
		target.mirror(insight.MirrorChange{Action: insight.ResumeMirror})
		require.True(t, target.mirrored("T").Queues[0].Stopped)
		require.Zero(t, target.offsetOf("T"))
	})
}

func TestNewMirrorPassesNoOwnRecordBeforeTheSourcesFirst(t *testing.T) {
	for _, later := range []int{0, 1} {
		t.Run(fmt.Sprint("later=", later), func(t *testing.T) {
			twoSites(t, smallLogConf, func(t *testing.T, source, target *site) {
				retries := codec.RetryTopic("g")
				for s, text := range map[*site]string{source: "expires", target: "own"} {
					s.createTopic(retries, 1, 6)
					s.mustSend(retries, 0, "", text)
				}
				source.overflow()
				source.mustSend(retries, 0, "", "common")
				source.commit("g", "T", 0, 0)
				source.commit("g", retries, 0, 2)
				target.mirror(source.creation("T"))
				require.Zero(t, target.offsetOf(retries))
				target.tell(insight.DeleteMirror)
				target.sendN(retries, 0, later)
				permitted(t, target.tryMirror(source.creation("T")))
				target.testBroker = target.kill()
				elapse(settleTime)
				require.Len(t, target.all(retries, 0), 2+later)
				require.Zero(t, target.offsetOf(retries), "nobody has consumed the first retry here")

				source.mustSend(retries, 0, "", "next")
				source.commit("g", retries, 0, 3)
				target.commit("g", retries, 0, 1)
				elapse(settleTime)
				require.Equal(t, 3-later, target.offsetOf(retries))
			})
		})
	}
}

// The disaster that takes the source may take the tier too.
func TestForcedPromotionNeedsNoOldRecordOfTheTier(t *testing.T) {
	twoSites(t, smallLogConf+tieredConf, func(t *testing.T, source, target *site) {
		source.mustSend("T", 0, "", "old")
		target.mirror(source.creation("T"))
		target.overflow()
		elapse(2 * time.Minute)
		source.mustSend("T", 0, timedProps("waits", time.Minute), "waits")
		elapse(settleTime)
		source.stop()
		require.NoError(t, target.o.FS.Rename("/tier", "/away"))
		target.mirror(insight.MirrorChange{Action: insight.ForceMirror})
		require.Equal(t, insight.Detached, target.mirrored("T").State, target.mirrorStatus().Problem)
		elapse(time.Minute)
		require.EqualValues(t, 2, target.store.MaxOffset("T", 0))
	})
}
