package mirror_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

func TestMirrorCopiesNothingAgainThatWasPurgedHere(t *testing.T) {
	dead, retries := codec.DLQTopic("g"), codec.RetryTopic("g")
	for name, interrupt := range map[string]func(source, target *Site){
		"crash": func(_, target *Site) { target.Instance = target.Kill() },
		"made anew": func(source, target *Site) {
			target.Tell(insight.DeleteMirror)
			target.Mirror(source.Creation())
		},
	} {
		t.Run(name, func(t *testing.T) {
			TwoSites(t, "", func(t *testing.T, source, target *Site) {
				failed := LogOffset(t, source.MustSend("T", 0, "", "fails"))
				source.Commit("g", "T", 0, 1)
				fail := func() {
					Permitted(t, source.SendBack("g", failed, 1, nil))
					Permitted(t, source.SendBack("g", failed, -1, nil))
					Elapse(1200 * time.Millisecond)
				}
				fail()
				target.Mirror(source.Creation())
				fail()
				Permitted(t, target.Purge("T", Everything))
				Permitted(t, target.Purge(dead, Everything))
				interrupt(source, target)
				Elapse(SettleTime)
				for _, topic := range []string{dead, retries} {
					require.EqualValues(t, 2, target.Store().MaxOffset(topic, 0), topic)
				}
				Permitted(t, source.SendBack("g", failed, -1, nil))
				synctest.Wait()
				require.Len(t, target.All(dead, 0), 1)
			})
		})
	}
}

func TestForcedPromotionBringsNoPurgedMessageBack(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(source.Creation())
		source.MustSend("T", 1, "DELAY\x011\x02", "purged")
		Elapse(1200 * time.Millisecond)
		source.Stop()
		require.Len(t, target.All("T", 1), 1)
		Permitted(t, target.Purge("T", Everything))
		target.Instance = target.Kill()
		target.Mirror(insight.MirrorChange{Action: insight.ForceMirror})
		require.Equal(t, insight.Detached, target.Mirrored("T").State)
		require.Empty(t, Texts(target.All("T", 1)))
	})
}

func TestMirrorTakesNoFillerForAHiddenMessage(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 1)
		target.Mirror(source.Creation())
		target.Mirror(insight.MirrorChange{Action: insight.PauseMirror})
		_, _, err := target.Store().AppendCopies([]codec.Message{{Topic: "T", QueueOffset: 1,
			StoreTimestamp: time.Now().UnixMilli(), PreparedTransactionOffset: -1}}, 1)
		require.NoError(t, err)
		Permitted(t, target.Purge("T", Everything))
		source.SendN("T", 0, 2) // as if it had repaired the offset that it once skipped
		target.Mirror(insight.MirrorChange{Action: insight.ResumeMirror})
		require.Len(t, target.All("T", 0), 1)
	})
}

func TestNewMirrorCopiesNoRetryOrDeadLetterTwice(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		dead, retries := codec.DLQTopic("g"), codec.RetryTopic("g")
		fail := func(at *Site, topic, text string, level int32) {
			failed := LogOffset(t, at.MustSend(topic, 0, "", text))
			at.Commit("g", topic, 0, 1)
			Permitted(t, at.SendBack("g", failed, level, nil))
			Elapse(1200 * time.Millisecond)
		}
		fail(source, "T", "dead", -1)
		fail(source, "T", "retry", 1)
		fail(source, "Purged", "purged", 1)
		target.Mirror(source.Creation())
		Elapse(SettleTime)
		target.Tell(insight.DeleteMirror)

		Permitted(t, source.Purge("Purged", Everything))
		target.RemoveTopic("Purged")
		fail(target, "Own", "dead here", -1)
		fail(source, "T", "dead there", -1)
		fail(source, "T", "later retry", 1)
		target.Mirror(source.Creation())
		Elapse(SettleTime)
		require.Equal(t, []string{"dead", "dead here", "dead there"}, Texts(target.All(dead, 0)))
		require.Equal(t, []string{"retry", "purged", "later retry"}, Texts(target.All(retries, 0)))

		source.Commit(codec.ToolsConsumerGroup, dead, 0, 2)
		Elapse(SettleTime)
		resent, _ := target.Offsets.Query(codec.ToolsConsumerGroup, dead, 0)
		require.EqualValues(t, 1, resent, "the source's offset passes only what both have")
	})
}

func TestMirrorFindsItsPositionInAPurgedArchive(t *testing.T) {
	TwoSites(t, smallLogConf, func(t *testing.T, source, target *Site) {
		Permitted(t, source.CreateWithAttributes("A", "+reserve.time=100"))
		source.SendN("A", 0, 2)
		target.Mirror(source.Creation("A"))
		target.Tell(insight.DeleteMirror)
		target.Overflow()
		Permitted(t, target.Purge("A", Everything))
		source.MustSend("A", 0, "", "new")
		target.Mirror(source.Creation("A"))
		require.Equal(t, []string{"new"}, target.PullFromZero("A"))
	})
}
