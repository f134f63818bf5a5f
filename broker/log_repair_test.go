package broker

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/cluster"
	"skylark/codec"
	"skylark/store"
)

// sendNumbered fills queue 0 of topic T on both replicas and returns the bodies.
func (p *replicaPair) sendNumbered() (sent []string) {
	for i := range 20 {
		sent = append(sent, fmt.Sprintf("message %d %s", i, strings.Repeat("x", 1000)))
		p.master.mustSend("T", 0, "", sent[i])
	}
	for _, b := range []*testBroker{p.master, p.slave} {
		b.waitQueue("T", 0, len(sent))
		b.s.firstMessage = int64(b.store.QueueEntries("T", 0, 0, 1)[0].PhyOffset)
		require.NoError(b.t, b.store.Flush())
	}
	return sent
}

// damageLog zeroes bytes of the log; at counts from the first message of sendNumbered.
// It returns a function that waits until they are back.
func (b *testBroker) damageLog(at int64, n int) (awaitRepair func()) {
	at += b.s.firstMessage
	name := filepath.Join(b.s.dir, "commitlog", fmt.Sprintf("%020d", 0))
	before, err := os.ReadFile(name)
	require.NoError(b.t, err)
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	require.NoError(b.t, err)
	defer f.Close()
	require.NotZero(b.t, before[at])
	_, err = f.WriteAt(make([]byte, n), at)
	require.NoError(b.t, err)
	return func() {
		b.t.Helper()
		b.eventually(func() bool {
			now, err := os.ReadFile(name)
			return err == nil && bytes.Equal(before[at:][:n], now[at:][:n])
		})
	}
}

func (b *testBroker) awaitBodies(want []string) {
	b.t.Helper()
	b.eventually(func() bool { return slices.Equal(want, bodies(b.t, b.do(pullRequest("G", "T", 0, 0, 0)))) })
}

const eagerScrubber = "scrubIntervalMillis=50\n"

func TestReplicasRepairEachOther(t *testing.T) {
	inBothModes(t, eagerScrubber, func(t *testing.T, p *replicaPair) {
		sent := p.sendNumbered()
		for _, awaitRepair := range []func(){p.master.damageLog(500, 1), p.slave.damageLog(1700, 1),
			p.master.damageLog(4096, 4096), p.slave.damageLog(12600, 4096)} {
			awaitRepair()
		}
		p.master.awaitBodies(sent)
		p.slave.awaitBodies(sent)
	})
}

// The slave compares the end of its log when it connects. It must not give up its good copy for the master's bad one.
func TestRepairAfterRestart(t *testing.T) {
	p := startClassicPair(t, "", eagerScrubber)
	sent := p.sendNumbered()
	for _, b := range []**testBroker{&p.master, &p.slave} {
		(*b).stop()
		awaitRepair := (*b).damageLog(4096, 4096)
		*b = start(t, (*b).s)
		require.True(t, (*b).cluster.ExpectsReplica())
		p.awaitLink()
		awaitRepair()
		p.master.awaitBodies(sent)
		p.slave.awaitBodies(sent)
	}
}

func TestReadCommitLog(t *testing.T) {
	b := startGuided(t).broker("")
	at := logOffset(t, b.mustSend("T", 0, "", "body"))
	require.ErrorIs(t, b.cluster.FetchLog(t.Context(), 0, 1, nil), store.ErrNoReplica)
	good := cluster.ReadLogHeader{Group: b.cluster.GroupName(), PhyOffset: at, Size: int32(b.store.MaxPhyOffset() - at),
		Epochs: "1-0"}
	require.Equal(t, []string{"body"}, bodies(t, b.mustCall(codec.ReqReadCommitLog, &good, nil)))
	f := func(remark string, change func(*cluster.ReadLogHeader)) {
		t.Helper()
		h := good
		change(&h)
		resp := b.call(codec.ReqReadCommitLog, &h, nil)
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
