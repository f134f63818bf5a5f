package replication_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/cluster"
	"skylark/codec"
	"skylark/internal/ops"
	"skylark/internal/protocol"
)

func awaitBodies(b *Instance, want []string) {
	b.T.Helper()
	b.Eventually(func() bool { return slices.Equal(want, Bodies(b.T, b.Do(PullRequest("G", "T", 0, 0, 0)))) })
}

const eagerScrubber = "scrubIntervalMillis=50\n"

func TestReplicasRepairEachOther(t *testing.T) {
	inBothModes(t, eagerScrubber, func(t *testing.T, p *ReplicaPair) {
		sent := p.SendNumbered()
		for _, awaitRepair := range []func(){p.Master.DamageLog(500, 1), p.Slave.DamageLog(1700, 1),
			p.Master.DamageLog(4096, 4096), p.Slave.DamageLog(12600, 4096)} {
			awaitRepair()
		}
		awaitBodies(p.Master, sent)
		awaitBodies(p.Slave, sent)
	})
}

// The slave compares the end of its log when it connects. It must not give up its good copy for the master's bad one.
func TestRepairAfterRestart(t *testing.T) {
	p := StartClassicPair(t, "", eagerScrubber)
	sent := p.SendNumbered()
	for _, b := range []**Instance{&p.Master, &p.Slave} {
		(*b).Stop()
		awaitRepair := (*b).DamageLog(4096, 4096)
		*b = Start(t, (*b).Setup)
		require.True(t, (*b).Cluster.ExpectsReplica())
		p.AwaitLink()
		awaitRepair()
		awaitBodies(p.Master, sent)
		awaitBodies(p.Slave, sent)
	}
}

func TestQuorumRestoresAMissingLogFile(t *testing.T) {
	g, master, slave, _ := StartQuorum(t, "mappedFileSizeCommitLog=65536\nmaxMessageSize=8192\nflushDiskType=SYNC_FLUSH\n")
	for range 60 {
		master.MustSend("T", 1, "", strings.Repeat("x", 4000))
	}
	slave.WaitQueue("T", 1, 60)
	slave.Stop()
	name := filepath.Join(slave.Setup.Dir, "commitlog", "00000000000000065536")
	require.NoError(t, os.Remove(name))
	slave = Start(t, slave.Setup)
	slave.Eventually(func() bool { return slave.Store().RuntimeInfo()["restoredLogBytes"] == "65536" })
	g.InSync(master, 3)
	said, err := g.HandOver(2)
	require.NoError(t, err, said)
	require.Len(t, slave.All("T", 1), 60)
	require.FileExists(t, name)
}

func TestSlaveKeepsConsumersBeforeTheLostFirstRecordsOfAQueue(t *testing.T) {
	_, master, slave, other := StartQuorum(t, "mappedFileSizeCommitLog=65536\nmaxMessageSize=8192\nflushDiskType=SYNC_FLUSH\n"+
		"offsetCheckInSlave=true\n")
	master.CreateGroup("G", nil)
	for master.Store().MaxPhyOffset() < 80<<10 {
		master.MustSend("T", 0, "", strings.Repeat("x", 4000))
	}
	for range 40 {
		master.MustSend("T", 1, "", strings.Repeat("x", 4000))
	}
	slave.WaitQueue("T", 1, 40)
	for _, b := range []*Instance{slave, other, master} {
		b.Stop()
	}
	require.NoError(t, os.Remove(filepath.Join(slave.Setup.Dir, "commitlog", "00000000000000065536")))
	require.NoError(t, os.RemoveAll(filepath.Join(slave.Setup.Dir, "consumequeue", "T", "1")))
	slave = Start(t, slave.Setup)
	require.Equal(t, "0", slave.MustCall(codec.ReqGetMinOffset,
		&codec.TopicQueueRequestHeader{Topic: "T", QueueID: 1}, nil).Get("offset"))
	require.Equal(t, "0", slave.MustCall(codec.ReqSearchOffsetByTimestamp,
		&codec.SearchOffsetRequestHeader{Topic: "T", QueueID: 1, Timestamp: 1}, nil).Get("offset"))
	resp := slave.Do(PullRequest("G", "T", 1, 0, 0))
	require.EqualValues(t, codec.RespPullRetryImmediately, resp.Code, resp.Remark)
	require.Equal(t, []string{"0", "0"}, []string{resp.Get("nextBeginOffset"), resp.Get("minOffset")})
	Start(t, master.Setup)
	Start(t, other.Setup)
	slave.Eventually(func() bool { return !slave.Store().AwaitsQueueEnds() })
	require.Len(t, slave.All("T", 1), 40)
}

func TestReplicaNamesTheCauseWhenItLacksARange(t *testing.T) {
	b := StartReplica(t, "")
	h := &cluster.ReadLogHeader{Group: b.Cluster.GroupName(), PhyOffset: 1 << 40, Size: 1}
	resp := b.Call(codec.ReqReadCommitLog, h, nil)
	require.EqualValues(t, codec.RespQueryNotFound, resp.Code, resp.Remark)
	require.EqualValues(t, "lacksRange", resp.Get(protocol.CauseField))
}

// An export, a tail or a resend that took the wait for the end of the queue would leave out all later messages.
func TestToolReportsThatARecordAwaitsItsRepair(t *testing.T) {
	p := StartClassicPair(t, "", "")
	sent := p.SendNumbered()
	p.Slave.Stop()
	p.Master.Stop()
	p.Master.DamageLog(4096, 16)
	b := Start(t, p.Master.Setup)
	c := ops.NewClient(nil, time.Minute)
	defer c.Close()
	q := ops.Queue{At: ops.Broker{Addr: b.Addr().String()}, Topic: "T", MaxOffset: codec.QueueOffset(len(sent))}
	read := 0
	err := ops.NewSession(ops.Target{Client: c}).Read(t.Context(), q, ops.Whole, func(*ops.Message) error {
		read++
		return nil
	})
	require.Equal(t, 3, read)
	require.ErrorContains(t, err, "cannot read offset 3 of T")
}
