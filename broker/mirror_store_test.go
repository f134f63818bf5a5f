package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/store"
)

// plant gives queue 0 of a topic a message with an offset and an age.
func (s *site) plant(topic, text string, at codec.QueueOffset, age time.Duration) {
	m := codec.Message{Topic: topic, Body: []byte(text), QueueOffset: at, PreparedTransactionOffset: -1,
		StoreTimestamp: time.Now().Add(-age).UnixMilli()}
	for n := 0; n == 0; {
		var err error
		n, _, err = s.store.AppendCopies([]codec.Message{m}, s.store.NextOffset(topic, 0))
		require.NoError(s.t, err)
	}
}

func TestMirroredReserveTimeTakesEffect(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		permitted(t, source.createWithAttributes("A", "+reserve.time=1"))
		source.plant("A", "old", 0, time.Hour-2*settleTime)
		source.plant("A", "new", 3000, 0)
		target.mirror(source.creation())
		require.Equal(t, []string{"old", "new"}, target.pullFromZero("A"))
		elapse(2 * settleTime)
		require.Equal(t, []string{"new"}, target.pullFromZero("A"))
	})
}

// A mirror finds its position in a retry queue by the last stamp there.
func TestResentCopyLosesItsMirrorStamp(t *testing.T) {
	twoSites(t, "", func(t *testing.T, s, _ *site) {
		s.plant("T", "dead", 0, time.Hour)
		elapse(time.Second)
		require.NoError(t, s.receive.Engine().Resend(&s.all("T", 0)[0], "T", "g"))
		elapse(time.Second)
		require.Zero(t, s.all(codec.PopRetryTopicV1("T", "g"), 0)[0].PreparedTransactionOffset)
	})
}

func TestMirrorReportsSkippedOffsets(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.plant("T", "first", 0, 0)
		target.mirror(source.creation())
		require.NotContains(t, target.log.String(), "no message at some offsets")
		source.plant("T", "second", 4, 0)
		elapse(settleTime)
		require.Regexp(t, "no message at some offsets.* topic=T queueId=0 from=1 ", target.log.String())
		target.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		source.plant("T", "late", 7, 0)
		elapse(settleTime)
		source.stop()
		target.testBroker = target.kill()
		require.Contains(t, fmt.Sprint(target.mirrorStatus().Warnings), "no message at 5 offsets of topic T")
	})
}

// Java would skip messages there; see TestCopiesGoBackToJava in test/mirror.
func TestMirroredQueueAboveZeroAvoidsTheFirstLogFile(t *testing.T) {
	for _, copies := range []int{0, 1} {
		twoSites(t, "", func(t *testing.T, source, target *site) {
			source.sendN("T", 1, 3)
			target.mirror(source.creation())
			require.Less(t, int64(target.store.MaxPhyOffset()), target.store.LogFileBytes()/4)
			require.NoError(t, source.store.ContinueQueues([]store.QueueEnd{{Topic: "T", Next: 77}}, 1))
			source.sendN("T", 0, copies)
			elapse(settleTime)
			target.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
			target.sendN("T", 0, 1)
			target.testBroker = target.kill()
			first := target.all("T", 0)[0]
			require.EqualValues(t, 77, first.QueueOffset)
			require.GreaterOrEqual(t, int64(first.PhyOffset), target.store.LogFileBytes())
		})
	}
}

func TestForcedPromotionResumesAfterACrash(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		for range 2 { // twins without an id
			source.mustSend("T", 1, "DELAY\x015\x02", "delay")
		}
		for i := range 4 { // so that the log rolls in between
			source.mustSend("T", 0, timedProps(fmt.Sprint(i), time.Minute), strings.Repeat("x", 300<<10))
		}
		source.sendHalf("T", "p", "open")
		source.sendHalf("T", "p", strings.Repeat("x", 500<<10))
		target.mirror(source.creation())
		source.stop()

		// The last message is too large, so the promotion stays half done.
		limit := func(bytes int) {
			permitted(t, target.call(codec.ReqUpdateBrokerConfig, nil, fmt.Appendf(nil, "maxMessageSize=%d\n", bytes)))
		}
		limit(400 << 10)
		target.mirror(insight.MirrorChange{Action: insight.ForceMirror})
		require.Equal(t, insight.Releasing, target.mirrored("T").State)
		require.Len(t, target.all(codec.HalfTopic, 0), 1)
		target.testBroker = target.kill()
		limit(1 << 20)
		elapse(settleTime)
		require.Equal(t, insight.Detached, target.mirrored("T").State)
		require.EqualValues(t, 2, target.store.MaxOffset(codec.HalfTopic, 0))
		elapse(time.Minute)
		require.EqualValues(t, 4, target.store.MaxOffset("T", 0))
		require.Equal(t, []string{"delay", "delay"}, texts(target.all("T", 1)))
	})
}

func TestMirroredBatchQueueBeginsAboveZero(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.createBatchTopic("B", 1)
		require.NoError(t, source.store.ContinueQueues([]store.QueueEnd{{Topic: "B", Next: 77}}, 1))
		permitted(t, source.do(batchRequest("B", "UNIQ_KEY\x01b", slices.Repeat(batchEntry(t, "m", ""), 5))))
		target.mirror(source.creation())
		for _, again := range []func(*testBroker) *testBroker{(*testBroker).kill, (*testBroker).restart} {
			target.testBroker = again(target.testBroker)
			require.EqualValues(t, 77, target.store.MinOffset("B", 0))
			requireCopy(t, source, target, "B", 0, 5)
		}
	})
}
