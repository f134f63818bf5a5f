package pop

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/store/storetest"
)

// sendKeys stores one message for each letter, with that as its key.
func (r *rig) sendKeys(letters string) {
	for _, key := range letters {
		m := storetest.Message("T", 0, "m", "", "")
		m.Properties = codec.AppendProperty(m.Properties, codec.PropShardingKey, string(key))
		r.put(m, nil)
	}
}

func (r *rig) finishAll(receipts []*Receipt) {
	for _, receipt := range receipts {
		require.NoError(r.t, r.finish(receipt))
	}
}

func (r *rig) saveAll() {
	after(time.Second)
	require.NoError(r.t, r.SaveTable(math.MaxInt64))
}

func (r *rig) restart() {
	r.saveAll()
	r.kill()
	r.Start(false)
}

func allByKey(string) bool { return true }

func TestOnlyTheFirstKeyOfATimedOutBatchHasFailed(t *testing.T) {
	for restartBefore := range 4 {
		runRig(t, 0, func(t *testing.T, r *rig) {
			r.o.OrdersByKey, r.o.RetryLimit = allByKey, func(string) (int32, bool) { return 0, true }
			r.sendKeys("abc")
			r.Start(false)
			require.Len(t, r.take(3, true), 3)
			after(time.Minute)
			for i, want := range []string{"0 qo0%0 1;0 0 1", "0 0 0", "0 0 0"} {
				if i == restartBefore {
					r.restart()
				}
				resp, err := r.Pop(&Request{Topic: "T", Group: "g", MaxMsgs: 3, Invisible: 60_000, Order: true})
				require.NoError(t, err)
				_, _, counts := resp.Info()
				require.Equal(t, want, counts, "pop %d", i)
			}
		})
	}
}

func TestResetOfAnOrderedQueueSurvivesARestart(t *testing.T) {
	for _, to := range []codec.QueueOffset{0, 2} {
		runRig(t, 0, func(t *testing.T, r *rig) {
			r.sendKeys("abcde")
			r.Start(false)
			r.finishAll(r.take(2, true))
			open := r.take(2, true)
			r.finishAll(open[1:])
			r.restart()
			require.NoError(t, r.o.Offsets.AssignReset("T", "g", 0, to))
			r.Moved("T", "g", 0, to)
			r.restart()
			require.ErrorIs(t, r.finish(open[0]), ErrSettled)
			require.Len(t, r.take(5, true), int(5-to))
		})
	}
}

func TestResetOutlastsAPopThatWasUnderWay(t *testing.T) {
	runRig(t, 3, func(t *testing.T, r *rig) {
		r.Start(false)
		r.finishAll(r.take(2, false))
		require.NoError(t, r.o.Offsets.AssignReset("T", "g", 0, 0))
		r.setOffset(queueKey{"T", "g", 0}, 3) // it had seen no reset
		r.Moved("T", "g", 0, 0)
		r.restart()
		require.Len(t, r.take(3, false), 3)
	})
}

func TestOrderedAcksCountAfterTheGroupGaveUpTheOrder(t *testing.T) {
	for _, restart := range []bool{false, true} {
		runRig(t, 4, func(t *testing.T, r *rig) {
			r.Start(false)
			ordered := r.take(4, true)
			r.finishAll(r.take(2, false))
			if r.finishAll(ordered[2:]); restart {
				r.restart()
			}
			require.Empty(t, r.take(4, false))
		})
	}
}

func TestNewMasterKeepsAnOrderByKeyThatBeganAfterTheRecordedOffset(t *testing.T) {
	runRig(t, 0, func(t *testing.T, r *rig) {
		r.sendKeys("abcde")
		r.Start(false)
		first := r.take(1, true)
		r.saveAll()
		r.put(storetest.Message(codec.StateTopic, 0, "state", "", ""), nil)
		r.finishAll(first)
		r.o.OrdersByKey = allByKey
		r.finishAll(r.take(4, true)[:3])
		r.kill()
		r.AdoptCheckPoints(0, r.log.MaxPhyOffset())
		require.Empty(t, r.take(5, true))
	})
}

func TestOrderedBatchAboveTheInflightThresholdComesAgain(t *testing.T) {
	runRig(t, 8, func(t *testing.T, r *rig) {
		set := r.o.Settings()
		set.InflightThreshold = 4
		r.o.Settings = func() Settings { return set }
		r.Start(false)
		require.Len(t, r.take(8, true), 8)
		require.Empty(t, r.take(8, true))
		after(time.Minute)
		require.Len(t, r.take(8, true), 8)
		after(time.Minute)
		require.Len(t, r.take(8, false), 8, "the group has given up the order")
		require.EqualValues(t, 8, r.Lag("T", "g", 0).Inflight)
	})
}

func TestOrderedMessagesAreInFlightAfterARestart(t *testing.T) {
	runRig(t, 8, func(t *testing.T, r *rig) {
		r.Start(false)
		receipts := r.take(3, true)
		require.NoError(t, r.finish(receipts[1]))
		r.kill()
		r.Start(false)
		require.EqualValues(t, 2, r.Lag("T", "g", 0).Inflight)

		require.NoError(t, r.finish(receipts[0]))
		info := map[string]string{}
		r.RuntimeInfo(info)
		require.Equal(t, "1", info["popInflightMessages"])
	})
}
