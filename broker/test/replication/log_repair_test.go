package replication_test

import (
	"math"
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
	"skylark/store"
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

func TestReadCommitLog(t *testing.T) {
	b := StartGuided(t).Broker("")
	at := LogOffset(t, b.MustSend("T", 0, "", "body"))
	require.ErrorIs(t, b.Cluster.FetchLog(t.Context(), 0, 1, nil), store.ErrNoReplica)
	good := cluster.ReadLogHeader{Group: b.Cluster.GroupName(), PhyOffset: at, Size: int32(b.Store().MaxPhyOffset() - at),
		Epochs: "1-0"}
	require.Equal(t, []string{"body"}, Bodies(t, b.MustCall(codec.ReqReadCommitLog, &good, nil)))
	f := func(remark string, change func(*cluster.ReadLogHeader)) {
		t.Helper()
		h := good
		change(&h)
		resp := b.Call(codec.ReqReadCommitLog, &h, nil)
		require.NotEqual(t, codec.RespSuccess, resp.Code)
		require.Contains(t, resp.Remark, remark)
	}
	f("epochs", func(h *cluster.ReadLogHeader) { h.Epochs = "2-0" })
	f("epochs", func(h *cluster.ReadLogHeader) { h.PhyOffset = math.MaxInt64 })
	f("no replica of", func(h *cluster.ReadLogHeader) { h.Group = "other" })
	f("nothing at", func(h *cluster.ReadLogHeader) { h.Size++ })
	f("size", func(h *cluster.ReadLogHeader) { h.Size = 1<<20 + 1 })
	f("negative", func(h *cluster.ReadLogHeader) { h.PhyOffset = -1 })
}
