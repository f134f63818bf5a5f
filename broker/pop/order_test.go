package pop

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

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
