package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

func TestMirrorCopiesNothingAgainThatWasPurgedHere(t *testing.T) {
	dead, retries := codec.DLQTopic("g"), codec.RetryTopic("g")
	for name, interrupt := range map[string]func(source, target *site){
		"crash": func(_, target *site) { target.testBroker = target.kill() },
		"made anew": func(source, target *site) {
			target.tell(insight.DeleteMirror)
			target.mirror(source.creation())
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoSites(t, "", func(t *testing.T, source, target *site) {
				failed := logOffset(t, source.mustSend("T", 0, "", "fails"))
				source.commit("g", "T", 0, 1)
				fail := func() {
					permitted(t, source.sendBack("g", failed, 1, nil))
					permitted(t, source.sendBack("g", failed, -1, nil))
					elapse(1200 * time.Millisecond)
				}
				fail()
				target.mirror(source.creation())
				fail()
				permitted(t, target.purge("T", everything))
				permitted(t, target.purge(dead, everything))
				interrupt(source, target)
				elapse(settleTime)
				for _, topic := range []string{dead, retries} {
					require.EqualValues(t, 2, target.store.MaxOffset(topic, 0), topic)
				}
				permitted(t, source.sendBack("g", failed, -1, nil))
				synctest.Wait()
				require.Len(t, target.all(dead, 0), 1)
			})
		})
	}
}

func TestForcedPromotionBringsNoPurgedMessageBack(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		target.mirror(source.creation())
		source.mustSend("T", 1, "DELAY\x011\x02", "purged")
		elapse(1200 * time.Millisecond)
		source.stop()
		require.Len(t, target.all("T", 1), 1)
		permitted(t, target.purge("T", everything))
		target.testBroker = target.kill()
		target.mirror(insight.MirrorChange{Action: insight.ForceMirror})
		require.Equal(t, insight.Detached, target.mirrored("T").State)
		require.Empty(t, texts(target.all("T", 1)))
	})
}

func TestMirrorTakesNoFillerForAHiddenMessage(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.sendN("T", 0, 1)
		target.mirror(source.creation())
		target.mirror(insight.MirrorChange{Action: insight.PauseMirror})
		_, _, err := target.store.AppendCopies([]codec.Message{{Topic: "T", QueueOffset: 1,
			StoreTimestamp: time.Now().UnixMilli(), PreparedTransactionOffset: -1}}, 1)
		require.NoError(t, err)
		permitted(t, target.purge("T", everything))
		source.sendN("T", 0, 2) // as if it had repaired the offset that it once skipped
		target.mirror(insight.MirrorChange{Action: insight.ResumeMirror})
		require.Len(t, target.all("T", 0), 1)
	})
}

func TestNewMirrorCopiesNoRetryOrDeadLetterTwice(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		dead, retries := codec.DLQTopic("g"), codec.RetryTopic("g")
		fail := func(at *site, topic, text string, level int32) {
			failed := logOffset(t, at.mustSend(topic, 0, "", text))
			at.commit("g", topic, 0, 1)
			permitted(t, at.sendBack("g", failed, level, nil))
			elapse(1200 * time.Millisecond)
		}
		fail(source, "T", "dead", -1)
		fail(source, "T", "retry", 1)
		fail(source, "Purged", "purged", 1)
		target.mirror(source.creation())
		elapse(settleTime)
		target.tell(insight.DeleteMirror)

		permitted(t, source.purge("Purged", everything))
		target.mustCall(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "Purged"}, nil)
		fail(target, "Own", "dead here", -1)
		fail(source, "T", "dead there", -1)
		fail(source, "T", "later retry", 1)
		target.mirror(source.creation())
		elapse(settleTime)
		require.Equal(t, []string{"dead", "dead here", "dead there"}, texts(target.all(dead, 0)))
		require.Equal(t, []string{"retry", "purged", "later retry"}, texts(target.all(retries, 0)))

		source.commit(codec.ToolsConsumerGroup, dead, 0, 2)
		elapse(settleTime)
		resent, _ := target.offsets.Query(codec.ToolsConsumerGroup, dead, 0)
		require.EqualValues(t, 1, resent, "the source's offset passes only what both have")
	})
}

func TestMirrorFindsItsPositionInAPurgedArchive(t *testing.T) {
	twoSites(t, smallLogConf, func(t *testing.T, source, target *site) {
		permitted(t, source.createWithAttributes("A", "+reserve.time=100"))
		source.sendN("A", 0, 2)
		target.mirror(source.creation("A"))
		target.tell(insight.DeleteMirror)
		target.overflow()
		permitted(t, target.purge("A", everything))
		source.mustSend("A", 0, "", "new")
		target.mirror(source.creation("A"))
		require.Equal(t, []string{"new"}, target.pullFromZero("A"))
	})
}
