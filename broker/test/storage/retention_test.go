package storage_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
)

func TestWaitingMessagesHoldTheirFile(t *testing.T) {
	t.Parallel()
	EachWaitingKind(t, []string{"running", "killed", "slave"}, func(t *testing.T, kind, state string) {
		b, _ := StartWaiting(t, "")
		got := WaitingKinds[kind](b, "")
		b.FinishLogFile()
		Elapse(5 * time.Second)
		switch state {
		case "killed":
			b = b.Kill()
		case "slave":
			b.Setup.Conf += SlaveConf
			b = b.Restart()
		}
		b.ExpireFirstLogFile()
		require.Zero(t, b.Store().MinPhyOffset())
		if state == "slave" {
			b.Setup.Conf = WaitingConf
			b = b.Restart()
			b.Store().DeleteExpiredFiles()
		}
		Elapse(40 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
		Elapse(11 * time.Second)
		require.Equal(t, kind == "orderly pop", b.Store().MinPhyOffset() == 0, "the file goes when nothing is open in it")
		require.Zero(t, b.Store().WaitingMessagesLost())
	})
}

// The check point lies in a later file than its message.
func TestStoredCheckPointHoldsAnEarlierFile(t *testing.T) {
	for _, role := range []string{"", SlaveConf} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := StartWaiting(t, "")
			b.SendWaiting("")
			b.FinishLogFile()
			require.Len(t, Bodies(t, b.PopAs("g", "T")), 1)
			b.Setup.Conf += role
			b = b.Restart()
			b.ExpireFirstLogFile()
			Elapse(30 * time.Second)
			require.Zero(t, b.Store().MinPhyOffset())
		})
	}
}

func TestSlaveDeletesWhatWasDelivered(t *testing.T) {
	EachWaitingKind(t, []string{"slave"}, func(t *testing.T, kind, _ string) {
		b, _ := StartWaiting(t, "")
		got := WaitingKinds[kind](b, "")
		b.FinishLogFile()
		Elapse(45 * time.Second)
		require.Len(t, got(b), 1)
		b.Setup.Conf += SlaveConf
		b = b.Restart()
		b.ExpireFirstLogFile()
		require.Equal(t, kind == "orderly pop", b.Store().MinPhyOffset() == 0)
	})
}

func TestFullDiskAndWaitingMessages(t *testing.T) {
	EachWaitingKind(t, []bool{true, false}, func(t *testing.T, kind string, forced bool) {
		b, _ := StartWaiting(t, fmt.Sprintf("cleanFileForciblyEnable=%v\n", forced))
		got := WaitingKinds[kind](b, "")
		b.FinishLogFile()
		b.Setup.FS.(*vfs.MemFS).SetUsage(&vfs.DiskUsage{UsedRatio: 0.99})
		Elapse(80 * time.Second)
		b.Setup.FS.(*vfs.MemFS).SetUsage(nil)
		Elapse(15 * time.Second)
		if !forced {
			require.Equal(t, []string{"m"}, got(b))
			return
		}
		require.Equal(t, "1", b.RuntimeInfo()["waitingMessagesLost"])
		require.Contains(t, b.Log.String(), "waiting messages lost")
	})
}

func TestLargePropertiesComeBackOrAreRefused(t *testing.T) {
	EachWaitingKind(t, []int{32380, 32500, 32620, 32655}, func(t *testing.T, kind string, n int) {
		b, _ := StartWaiting(t, "")
		got := WaitingKinds[kind](b, Property("p", n))
		if got == nil {
			require.Greater(t, n, 32380)
			require.NotContains(t, []string{"pop", "retry"}, kind)
			return
		}
		Elapse(43 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
	})
}

// A damaged record costs its own message only, and a lost check point not even that.
func TestLostRecordBlocksNoService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.PopWaiting("")
		for _, props := range []string{"DELAY\x012", "TIMER_DELAY_SEC\x0140"} {
			b.MustSend("T", 0, props, "damaged")
			b.MustSend("T", 0, props, "intact")
		}
		half := b.SendHalf("T", "pg", "damaged")
		Elapse(time.Second)
		require.NoError(t, b.Setup.FS.(*vfs.MemFS).Corrupt("/data/commitlog/00000000000000000000", 0, 8192, func(data []byte) {
			copy(data, strings.NewReplacer("damaged", "dAmaged", "reviveTime", "rEviveTime").Replace(string(data)))
		}))
		require.NotZero(t, b.EndTransaction(half, codec.SysFlagTransactionCommit).Code)
		Elapse(105 * time.Second)
		require.ElementsMatch(t, []string{"intact", "intact", "m"}, Bodies(t, b.PopAs("g", "T")))
	})
}
