package replication_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// RESET_MASTER_FLUSH_OFFSET: a slave keeps it, over a restart; a master does not take it.
func TestMasterFlushedOffset(t *testing.T) {
	reset := func(b *Instance, at codec.PhyOffset) codec.PhyOffset {
		b.MustCall(codec.ReqResetMasterFlushOffset, &codec.ResetMasterFlushOffsetRequestHeader{MasterFlushOffset: at}, nil)
		return b.Store().MasterFlushedOffset()
	}
	m := StartBroker(t, "")
	require.Zero(t, reset(m, 4711))
	s := StartReplica(t, SlaveConf)
	require.EqualValues(t, 4711, reset(s, 4711))
	s = s.Restart()
	var info body.HARuntimeInfo
	s.MustCall(codec.ReqGetBrokerHAStatus, nil, &info)
	require.EqualValues(t, 4711, info.HAClientRuntimeInfo.MasterFlushOffset)
}

// A broker without controllers keeps its role and says why.
func TestHandoverWithoutController(t *testing.T) {
	b := StartBroker(t, "")
	answer := b.Call(codec.ReqHandover, &codec.HandoverRequestHeader{To: -1}, nil)
	require.Equal(t, codec.RespSystemError, answer.Code)
	require.Contains(t, answer.Remark, "enableControllerMode")
	b.MustSend("T", 0, "", "x")
	answer = b.Call(codec.ReqHandover, &codec.HandoverRequestHeader{Prepare: true}, nil)
	require.Equal(t, codec.RespSystemError, answer.Code)
	require.Contains(t, answer.Remark, "no slave")
}

// Operators alert on every error in the log, and each rolling restart has a handover.
func TestMessagesThatWaitForAHandoverAreNoError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{Virtual: true, FS: vfs.NewMem(), Conf: "mappedFileSizeTimerLog=65536\n"})
		b.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
		b.MustSend("T", 1, "DELAY\x011", "delayed")
		b.MustSend("T", 1, "TIMER_DELAY_SEC\x012", "timed")
		b.MustEnd(b.SendHalf("T", "p", "committed"), codec.SysFlagTransactionCommit)
		b.Store().PausePuts(errors.New("handover"))
		Elapse(10 * time.Second)
		for _, line := range []string{"op message not written", "timer messages wait", "delayed message not delivered"} {
			require.Contains(t, b.Log.String(), `level=INFO msg="`+line)
		}
		require.NotContains(t, b.Log.String(), "level=ERROR")
		b.Store().ResumePuts()
		Elapse(10 * time.Second)
		require.Len(t, b.All("T", 1), 3)
	})
}
