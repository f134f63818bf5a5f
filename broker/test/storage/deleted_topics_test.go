package storage_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func TestNothingWaitingReachesARecreatedTopic(t *testing.T) {
	t.Parallel()
	type when struct {
		after time.Duration
		kill  bool
	}
	list := []when{{0, false}, {0, true}, {20 * time.Second, true}, {45 * time.Second, false}}
	EachWaitingKind(t, list, func(t *testing.T, kind string, w when) {
		b, _ := StartWaiting(t, "")
		got := WaitingKinds[kind](b, "")
		Elapse(w.after)
		b.RecreateTopic("T")
		if w.kill {
			b = b.Kill()
		}
		if strings.HasSuffix(kind, "pop") { // the old check point names the offset of this message
			b.MustSend("T", 1, "", "new")
			list, _ := PopAnswer(t, b.PopAs("g", "T", InOrder))
			require.Equal(t, []string{"new"}, PopTexts(list))
			b.MustAck(list[0])
		}
		Elapse(50*time.Second - w.after)
		require.Empty(t, got(b))
		require.Zero(t, b.Transactions().Stats().Open)
		require.Zero(t, b.Timer().Metrics().TimingCount["T"].Count)
	})
}

func TestSavedTimerCountOfADeletedTopicIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		WaitingKinds["timer"](b, "")
		b = b.Restart()
		b.RecreateTopic("T")
		b = b.Kill()
		require.Zero(t, b.Timer().Metrics().TimingCount["T"].Count)
	})
}

func TestReceiptsAndIDsOfADeletedTopic(t *testing.T) {
	for _, kill := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := StartWaiting(t, Suppress)
			b.MustSend("T", 1, Uniq("id"), "old")
			old, _ := PopAnswer(t, b.PopAs("g", "T"))
			b.RecreateTopic("T")
			if Elapse(time.Second); kill {
				b = b.Kill()
			}
			b.MustSend("T", 1, Uniq("id"), "new")
			Elapse(time.Second)
			_, answer := b.Change(old[0], time.Second)
			require.Equal(t, codec.RespNoMessage, answer.Code)
			require.Equal(t, []string{"new"}, Bodies(t, b.PopAs("g", "T")))
		})
	}
}

func TestOffsetOfADeletedTopicSkipsNothingAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 3)
		b.CreateGroup("g", nil)
		b.Commit("g", "T", 0, 3)
		b.RecreateTopic("T")
		b.SendN("T", 0, 5)
		b = b.Restart()
		b.Beat("c", Consumer(t, "g", 1, "T *"))
		answer := b.Do(PullRequest("g", "T", 0, 3, 0))
		require.Equal(t, codec.RespPullOffsetMoved, answer.Code)
		require.Equal(t, "0", answer.Get("nextBeginOffset"))
		require.Len(t, Records(t, b.Do(PullRequest("g", "T", 0, 0, 0)).Body), 5)

		seeker := b.Dial()
		seeker.Beat("s", Consumer(t, "seeks", 1, "T *"))
		seeker.Call(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "seeks", Topic: "T"}, nil)
		require.Len(t, Records(t, seeker.Do(PullRequest("seeks", "T", 0, 3, 0)).Body), 2)
	})
}
