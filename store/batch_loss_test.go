package store

import (
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/queuefile"
	"skylark/store/internal/recovery"
)

// innerBatches gives the records of topic "B" from one to four messages.
func innerBatches(i int, m *codec.Message, _ PhyOffset) {
	if count := 1 + i/4%4; m.Topic == "B" && count > 1 {
		m.SysFlag = codec.SysFlagInnerBatch
		m.Properties = codec.AppendProperty(m.Properties, codec.PropInnerNum, strconv.Itoa(count))
	}
}

func TestBatchQueueThatWasRebuiltAcrossALossGetsItsMessagesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp, k := newSpecimen(t, 320, innerBatches), specimenQueues[3]
		log := sp.log(t)
		for name, lose := range map[string]func(fs *vfs.MemFS){
			"file": func(fs *vfs.MemFS) { require.NoError(t, fs.Remove(logFile(16<<10))) },
			"page": func(fs *vfs.MemFS) { corruptLog(t, fs, base.Range{From: 8 << 10, To: 12 << 10}, zeroOut) },
		} {
			sp.states(t, func(state string, fs *vfs.MemFS) {
				q, r := &quorum{logs: []string{log}}, reader{}
				lose(fs)
				for _, up := range []bool{false, false, true} {
					s := q.start(t, fs)
					q.up.Store(up)
					r.readFor(s, k, 2*recovery.ReplicaTimeout)
					synctest.Wait() // the other queues get their entries
					closeStore(t, s)
				}
				require.Equal(t, reader{at: 200, count: 200}, r, "%s, %s", name, state)
				o, lines := damageOptions(fs)
				report, err := (&Offline{Options: o}).Verify()
				require.NoError(t, err)
				require.NotContains(t, fmt.Sprint(report.Findings), "queue", "%s, %s", name, state)
				require.Len(t, consume(t, openStore(t, o), k), 80)
				require.Empty(t, lines.with("rebuilding"))
			})
		}
	})
}

// The marks tell where the queue ended.
func TestBatchQueueGetsBackItsLastMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requireBatchesReturn(t, func(at PhyOffset) bool { return at < 31<<10 })
	})
}

func TestBatchQueueGetsBackItsFirstMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requireBatchesReturn(t, func(at PhyOffset) bool { return at >= 17<<10 })
	})
}

// requireBatchesReturn rebuilds a batch queue without the second log file. inQueue says where it has its records.
func requireBatchesReturn(t *testing.T, inQueue func(at PhyOffset) bool) {
	sp := newSpecimen(t, 320, func(i int, m *codec.Message, at PhyOffset) {
		if m.Topic == "B" && !inQueue(at) {
			m.Topic = "U"
		}
		innerBatches(i, m, at)
	})
	q, k := &quorum{logs: []string{sp.log(t)}}, specimenQueues[3]
	want := consume(t, q.start(t, sp.stopped.CloneAll()), k)
	require.NoError(t, sp.stopped.Remove(logFile(16<<10)))
	require.NoError(t, sp.stopped.RemoveAll("/store/"+queuefile.BatchQueuesDirName))
	s := q.start(t, sp.stopped)
	q.up.Store(true)
	elapse(recovery.MaxRestoreDelay)
	require.False(t, s.AwaitsQueueEnds())
	require.Equal(t, want, consume(t, s, k))
}
