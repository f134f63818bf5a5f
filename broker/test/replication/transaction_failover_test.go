package replication_test

import (
	"fmt"
	"testing"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/testkit/grpcclient"
)

// reuseOffsets promotes a slave and sends the half message "kept" to it. Its former master stores another at the same
// offsets, which no slave confirms. Their producer group is T, as that of a gRPC client.
func reuseOffsets(t *testing.T) (successor *Instance, kept, lost codec.EndTransactionRequestHeader) {
	p := StartClassicPair(t, "brokerRole=SYNC_MASTER\n", "")
	old := p.Master
	p.AwaitState()
	old.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
	old.State.Follow() // no state record moves the end of its log
	old.AwaitCopy(p.Slave)
	p.Slave.Stop()
	old.Eventually(func() bool { return old.HA().InSyncReplicas() == 1 })

	successor = Start(t, WithGRPC(t, Setup{Dir: p.Slave.Setup.Dir}))
	successor.MustSend("T", 0, "", string(make([]byte, 1024)))
	kept = successor.SendHalf("T", "T", "kept", codec.PropUniqKey, "KEPT")

	filler := &codec.Message{Topic: "T"}
	filler.Body = make([]byte, int(kept.CommitLogOffset-old.Store().MaxPhyOffset())-codec.RecordBytes(filler))
	old.Store().Append(filler)
	answer := old.Send("T", 1, HalfProps("T", codec.PropUniqKey, "LOST"), []byte("lost"))
	require.Equal(t, codec.RespSlaveNotAvailable, answer.Code)
	lost = EndOf(t, answer, "T", "T")
	require.Equal(t, kept.CommitLogOffset, lost.CommitLogOffset)
	require.Equal(t, kept.TranStateTableOffset, lost.TranStateTableOffset)
	return successor, kept, lost
}

// Producers roll back a half message that is not confirmed, and send that to whoever is the master by then.
func TestRollbackOfALostHalfMessageSparesAnother(t *testing.T) {
	t.Parallel()
	b, kept, lost := reuseOffsets(t)
	stray := b.EndTransaction(lost, codec.SysFlagTransactionRollback)
	b.MustEnd(kept, codec.SysFlagTransactionCommit)
	b.RequireQueue("T", 1, "kept")
	require.Equal(t, codec.RespSystemError, stray.Code)
}

// A check names a copy of the half message that need not be confirmed, and its answer may reach the next master.
func TestCommitOfALostHalfMessageSparesAnother(t *testing.T) {
	t.Parallel()
	b, kept, lost := reuseOffsets(t)
	c := b.SDK(grpcclient.Options{})
	stray := grpcclient.Check(c.API.EndTransaction(c.Ctx, &v2.EndTransactionRequest{Topic: c.Topic, MessageId: lost.MsgID,
		TransactionId: fmt.Sprintf("%d-%d-broker-a", lost.TranStateTableOffset, lost.CommitLogOffset),
		Resolution:    v2.TransactionResolution_COMMIT, Source: v2.TransactionSource_SOURCE_SERVER_CHECK}))
	require.Zero(t, b.Store().NextOffset("T", 1), "delivered without its commit")
	require.ErrorContains(t, stray, "is of another transaction")
	b.MustEnd(kept, codec.SysFlagTransactionRollback)
}
