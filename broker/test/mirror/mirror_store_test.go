package mirror_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/store"
)

func TestMirroredReserveTimeTakesEffect(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		Permitted(t, source.CreateWithAttributes("A", "+reserve.time=1"))
		source.Plant("A", "old", 0, time.Hour-2*SettleTime)
		source.Plant("A", "new", 3000, 0)
		target.Mirror(source.Creation())
		require.Equal(t, []string{"old", "new"}, target.PullFromZero("A"))
		Elapse(2 * SettleTime)
		require.Equal(t, []string{"new"}, target.PullFromZero("A"))
	})
}

// A mirror finds its position in a retry queue by the last stamp there.
func TestResentCopyLosesItsMirrorStamp(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, s, _ *Site) {
		s.Plant("T", "dead", 0, time.Hour)
		Elapse(time.Second)
		require.NoError(t, s.Broker.Receive.Engine().Resend(&s.All("T", 0)[0], "T", "g"))
		Elapse(time.Second)
		require.Zero(t, s.All(codec.PopRetryTopicV1("T", "g"), 0)[0].PreparedTransactionOffset)
	})
}

func TestMirrorReportsSkippedOffsets(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.Plant("T", "first", 0, 0)
		target.Mirror(source.Creation())
		require.NotContains(t, target.Log.String(), "no message at some offsets")
		source.Plant("T", "second", 4, 0)
		Elapse(SettleTime)
		require.Regexp(t, "no message at some offsets.* topic=T queueId=0 from=1 ", target.Log.String())
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		source.Plant("T", "late", 7, 0)
		Elapse(SettleTime)
		source.Stop()
		target.Instance = target.Kill()
		require.Contains(t, fmt.Sprint(target.MirrorStatus().Warnings), "no message at 5 offsets of topic T")
	})
}

// Java would skip messages there; see TestCopiesGoBackToJava in test/mirror.
func TestMirroredQueueAboveZeroAvoidsTheFirstLogFile(t *testing.T) {
	for _, copies := range []int{0, 1} {
		TwoSites(t, "", func(t *testing.T, source, target *Site) {
			source.SendN("T", 1, 3)
			target.Mirror(source.Creation())
			require.Less(t, int64(target.Store().MaxPhyOffset()), target.Store().LogFileBytes()/4)
			require.NoError(t, source.Store().ContinueQueues([]store.QueueEnd{{Topic: "T", Next: 77}}, 1))
			source.SendN("T", 0, copies)
			Elapse(SettleTime)
			target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
			target.SendN("T", 0, 1)
			target.Instance = target.Kill()
			first := target.All("T", 0)[0]
			require.EqualValues(t, 77, first.QueueOffset)
			require.GreaterOrEqual(t, int64(first.PhyOffset), target.Store().LogFileBytes())
		})
	}
}

func TestForcedPromotionResumesAfterACrash(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		for range 2 { // twins without an id
			source.MustSend("T", 1, "DELAY\x015\x02", "delay")
		}
		for i := range 4 { // so that the log rolls in between
			source.MustSend("T", 0, TimedProps(fmt.Sprint(i), time.Minute), strings.Repeat("x", 300<<10))
		}
		source.SendHalf("T", "p", "open")
		source.SendHalf("T", "p", strings.Repeat("x", 500<<10))
		target.Mirror(source.Creation())
		source.Stop()

		// The last message is too large, so the promotion stays half done.
		limit := func(bytes int) {
			Permitted(t, target.Call(codec.ReqUpdateBrokerConfig, nil, fmt.Appendf(nil, "maxMessageSize=%d\n", bytes)))
		}
		limit(400 << 10)
		target.Mirror(insight.MirrorChange{Action: insight.ForceMirror})
		require.Equal(t, insight.Releasing, target.Mirrored("T").State)
		require.Len(t, target.All(codec.HalfTopic, 0), 1)
		target.Instance = target.Kill()
		limit(1 << 20)
		Elapse(SettleTime)
		require.Equal(t, insight.Detached, target.Mirrored("T").State)
		require.EqualValues(t, 2, target.Store().MaxOffset(codec.HalfTopic, 0))
		Elapse(time.Minute)
		require.EqualValues(t, 4, target.Store().MaxOffset("T", 0))
		require.Equal(t, []string{"delay", "delay"}, Texts(target.All("T", 1)))
	})
}

func TestMirroredBatchQueueBeginsAboveZero(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.CreateBatchTopic("B", 1)
		require.NoError(t, source.Store().ContinueQueues([]store.QueueEnd{{Topic: "B", Next: 77}}, 1))
		Permitted(t, source.Do(BatchRequest("B", "UNIQ_KEY\x01b", slices.Repeat(BatchEntry(t, "m", ""), 5))))
		target.Mirror(source.Creation())
		for _, again := range []func(*Instance) *Instance{(*Instance).Kill, (*Instance).Restart} {
			target.Instance = again(target.Instance)
			require.EqualValues(t, 77, target.Store().MinOffset("B", 0))
			requireCopy(t, source, target, "B", 0, 5)
		}
	})
}
