package replication_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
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
