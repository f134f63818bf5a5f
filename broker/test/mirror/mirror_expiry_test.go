package mirror_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/testkit/short"
)

const smallLogConf = "mappedFileSizeCommitLog=65536\n"

func TestMirrorGoesOnAfterTheLogLimit(t *testing.T) {
	for i, attributes := range []string{"", "+queue.type=BatchCQ", "+reserve.time=100"} {
		for _, name := range short.Turn(i, "source", "target") {
			t.Run(name+attributes, func(t *testing.T) {
				TwoSites(t, smallLogConf, func(t *testing.T, source, target *Site) {
					Permitted(t, source.CreateWithAttributes("A", attributes))
					fail := func(text string) {
						failed := LogOffset(t, source.MustSend("A", 0, "", text))
						Permitted(t, source.SendBack("g", failed, 1, nil))
						Permitted(t, source.SendBack("g", failed, -1, nil))
						Elapse(SettleTime)
					}
					fail("old")
					source.Commit("g", "A", 0, 1)
					target.Mirror(source.Creation("A"))
					s := map[string]*Site{"source": source, "target": target}[name]
					s.Overflow()
					s.Instance = s.Kill()
					Elapse(SettleTime)
					fail("new")
					for _, topic := range []string{"A", codec.RetryTopic("g"), codec.DLQTopic("g")} {
						require.EqualValues(t, 2, target.Store().MaxOffset(topic, 0), "%s: %+v", topic, target.MirrorStatus())
						require.Contains(t, target.PullFromZero(topic), "new", topic)
					}
					require.Equal(t, 1, target.OffsetOf("A"))
					target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
					require.Equal(t, insight.Promoted, target.Mirrored("A").State)
				})
			})
		}
	}
}

func TestMirrorGoesOnAfterReserveTime(t *testing.T) {
	for _, anew := range []bool{false, true} {
		t.Run(fmt.Sprint("anew=", anew), func(t *testing.T) {
			TwoSites(t, "", func(t *testing.T, source, target *Site) {
				Permitted(t, source.CreateWithAttributes("A", "+reserve.time=1"))
				source.Plant("A", "old", 0, time.Hour-2*SettleTime)
				target.Mirror(source.Creation())
				require.Equal(t, []string{"old"}, target.PullFromZero("A"))
				Elapse(2 * SettleTime)
				if anew {
					target.Tell(insight.DeleteMirror)
					Permitted(t, target.TryMirror(source.Creation()))
				}
				target.Instance, source.Instance = target.Kill(), source.Kill()
				source.MustSend("A", 0, "", "new")
				Elapse(SettleTime)
				require.Equal(t, []string{"new"}, target.PullFromZero("A"))
				requireCopy(t, source, target, "A", 0, 1)
			})
		})
	}
}

func TestMirrorStopsAQueueThatExpiredBeforeItsCopy(t *testing.T) {
	TwoSites(t, smallLogConf, func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 1)
		source.Commit("g", "T", 0, 0)
		target.Mirror(source.Creation("T"))
		target.Mirror(insight.MirrorChange{Action: insight.PauseMirror})
		source.SendN("T", 0, 2)
		source.Overflow()
		target.Instance = target.Kill()
		target.Mirror(insight.MirrorChange{Action: insight.ResumeMirror})
		require.True(t, target.Mirrored("T").Queues[0].Stopped)
		require.Zero(t, target.OffsetOf("T"))
	})
}

func TestNewMirrorPassesNoOwnRecordBeforeTheSourcesFirst(t *testing.T) {
	for _, later := range []int{0, 1} {
		t.Run(fmt.Sprint("later=", later), func(t *testing.T) {
			TwoSites(t, smallLogConf, func(t *testing.T, source, target *Site) {
				retries := codec.RetryTopic("g")
				for s, text := range map[*Site]string{source: "expires", target: "own"} {
					s.CreateTopic(retries, 1, 6)
					s.MustSend(retries, 0, "", text)
				}
				source.Overflow()
				source.MustSend(retries, 0, "", "common")
				source.Commit("g", "T", 0, 0)
				source.Commit("g", retries, 0, 2)
				target.Mirror(source.Creation("T"))
				require.Zero(t, target.OffsetOf(retries))
				target.Tell(insight.DeleteMirror)
				target.SendN(retries, 0, later)
				Permitted(t, target.TryMirror(source.Creation("T")))
				target.Instance = target.Kill()
				Elapse(SettleTime)
				require.Len(t, target.All(retries, 0), 2+later)
				require.Zero(t, target.OffsetOf(retries), "nobody has consumed the first retry here")

				source.MustSend(retries, 0, "", "next")
				source.Commit("g", retries, 0, 3)
				target.Commit("g", retries, 0, 1)
				Elapse(SettleTime)
				require.Equal(t, 3-later, target.OffsetOf(retries))
			})
		})
	}
}

// The disaster that takes the source may take the tier too.
func TestForcedPromotionNeedsNoOldRecordOfTheTier(t *testing.T) {
	TwoSites(t, smallLogConf+TieredConf, func(t *testing.T, source, target *Site) {
		source.MustSend("T", 0, "", "old")
		target.Mirror(source.Creation("T"))
		target.Overflow()
		Elapse(2 * time.Minute)
		source.MustSend("T", 0, TimedProps("waits", time.Minute), "waits")
		Elapse(SettleTime)
		source.Stop()
		require.NoError(t, target.Options.FS.Rename("/tier", "/away"))
		target.Mirror(insight.MirrorChange{Action: insight.ForceMirror})
		require.Equal(t, insight.Detached, target.Mirrored("T").State, target.MirrorStatus().Problem)
		Elapse(time.Minute)
		require.EqualValues(t, 2, target.Store().MaxOffset("T", 0))
	})
}
