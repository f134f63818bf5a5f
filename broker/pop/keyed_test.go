package pop

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/store/storetest"
)

// startKeyed stores one message for each letter, which is its key, and has the group order by key.
func (r *rig) startKeyed(keys string) {
	for _, key := range keys {
		m := storetest.Message("T", 0, "m", "", "")
		m.Properties = codec.AppendProperty(m.Properties, codec.PropShardingKey, string(key))
		r.put(m, nil)
	}
	r.o.OrdersByKey = func(string) bool { return true }
	r.Start(false)
}

func TestAcknowledgedMessageBehindAnOpenOneIsNotInFlight(t *testing.T) {
	runRig(t, 0, func(t *testing.T, r *rig) {
		expect := func(want string) {
			t.Helper()
			info := map[string]string{}
			r.RuntimeInfo(info)
			require.Equal(t, want, info["popInflightMessages"])
			require.Equal(t, want, fmt.Sprint(r.Lag("T", "g", 0).Inflight))
		}
		r.startKeyed("aaa")
		require.NoError(t, r.finish(r.take(3, true)[1]))
		expect("2")
		require.NoError(t, r.SaveTable(math.MaxInt64))
		r.kill()
		r.Start(false)
		expect("2")
		after(time.Minute)
		again := r.take(3, true)
		expect("3")
		require.NoError(t, r.finish(again[1]))
		require.NoError(t, r.finish(again[0]))
		expect("1")
	})
}

// actAsMaster replaces the service by that of a slave with the same log and the saved offsets.
func (r *rig) actAsMaster() {
	r.kill()
	r.slave.Store(true)
	r.o.Acting = func() bool { return true }
	r.Start(true)
	require.True(r.t, r.Acting())
}

func TestActingMasterTakesTheReceiptsOfAnOrderByKey(t *testing.T) {
	runRig(t, 0, func(t *testing.T, r *rig) {
		r.startKeyed("abac")
		open := r.take(3, true)
		require.NoError(t, r.o.Offsets.Save())
		r.actAsMaster()
		end := r.log.MaxPhyOffset()
		require.NoError(t, r.finish(open[0]))
		require.ErrorIs(t, r.finish(open[0]), ErrSettled)
		require.NoError(t, r.finish(open[2]))
		_, _, _, err := r.ChangeInvisible(open[1], "T", "g", 0, 1, time.Hour.Milliseconds())
		require.NoError(t, err)
		after(2 * time.Minute)
		require.Empty(t, r.take(4, true), "a consumer still has a key")
		require.Equal(t, []BlockedKey{{Key: "b", Offset: 1, OpenMillis: 120_000}}, r.BlockedKeys(GroupQueue{"T", "g", 0}, 9))
		require.Zero(t, r.committed(queueKey{"T", "g", 0}), "another offset would make a returning master forget that key")
		require.NoError(t, r.finish(open[1]))
		require.EqualValues(t, 3, r.take(4, true)[0].Offset)
		require.Equal(t, end, r.log.MaxPhyOffset())
	})
}

func TestSlaveWithoutTheGroupsFirstOffsetKeepsTheOrderByKey(t *testing.T) {
	runRig(t, 0, func(t *testing.T, r *rig) {
		r.startKeyed("ab")
		require.NoError(t, r.finish(r.take(2, true)[0]))
		r.actAsMaster()
		require.Empty(t, r.take(2, true))
		after(time.Minute)
		require.EqualValues(t, 1, r.take(2, true)[0].Offset)
	})
}

func TestSlaveWithoutAFirstOffsetInTheMiddleOfAQueueKeepsTheOrderByKey(t *testing.T) {
	runRig(t, 3, func(t *testing.T, r *rig) {
		r.startKeyed("ab")
		r.setOffset(queueKey{"T", "g", 0}, 3)
		require.NoError(t, r.finish(r.take(2, true)[0]))
		r.actAsMaster()
		require.Empty(t, r.take(9, true))
		after(time.Minute)
		require.EqualValues(t, 4, r.take(9, true)[0].Offset)
	})
}

func TestNewMasterRestatesAnOrderByKeyBeforeItServes(t *testing.T) {
	runRig(t, 0, func(t *testing.T, r *rig) {
		r.startKeyed("ab")
		open := r.take(2, true)
		require.NoError(t, r.o.Offsets.Save())
		r.kill()
		r.slave.Store(true)
		r.StandBy()
		r.expireFirstFile()
		r.slave.Store(false)
		r.Start(true)
		require.NoError(t, r.finish(open[1]))
		r.kill()
		_ = r.o.FS.Remove(r.tablePath()) // a new replica has none
		r.Start(true)
		require.ErrorIs(t, r.finish(open[1]), ErrSettled)
		require.NoError(t, r.finish(open[0]))
	})
}

func TestRestatedOrderByKeyTellsWhichMessagesMayBeRenewed(t *testing.T) {
	runRig(t, 0, func(t *testing.T, r *rig) {
		r.startKeyed("abc")
		open := r.take(3, true)
		renew := func(i int) error {
			_, _, _, err := r.Renew(open[i], "T", "g", 0, open[i].Offset, 60_000)
			return err
		}
		require.NoError(t, renew(0))
		_, _, _, err := r.ChangeInvisible(open[1], "T", "g", 0, 1, 60_000) // all three end at the same time
		require.NoError(t, err)
		require.NoError(t, r.o.Offsets.Save())
		r.expireFirstFile()
		r.kill()
		_ = r.o.FS.Remove(r.tablePath()) // a new replica has none
		r.Start(true)
		require.NoError(t, renew(0))
		require.ErrorIs(t, renew(1), ErrSettled)
		require.NoError(t, renew(2))
		require.NoError(t, r.finish(open[1]))
	})
}

func (r *rig) expireFirstFile() {
	for range 300 {
		r.put(storetest.Message("other", 0, strings.Repeat("x", 1000), "", ""), nil)
	}
	require.NoError(r.t, r.CatchUp())
	require.NoError(r.t, r.log.Flush())
	require.NoError(r.t, r.disk.Chtimes("/s/commitlog/00000000000000000000", time.Unix(1, 0)))
	r.log.DeleteExpiredFiles()
	after(time.Second)
	require.Positive(r.t, r.log.MinPhyOffset())
}
