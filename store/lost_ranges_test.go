package store

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/queuefile"
	"skylark/store/internal/record"
	"skylark/store/internal/recovery"
)

// manyLosses is a killed store in which every fourth record is lost together with its entry: far more than are tracked.
func manyLosses(t *testing.T) (sp *specimen, lost []base.Range) {
	sp = newSpecimen(t, 4*1300, nil)
	for i := 4; i < len(sp.messages)-4; i += 4 {
		lost = append(lost, extent(sp.messages[i]))
		bury(t, sp.killed, extent(sp.messages[i]))
	}
	require.NoError(t, sp.killed.RemoveAll("/store/"+queuefile.DirName))
	return sp, lost
}

func TestNoWaitIsDroppedAmongManyLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp, lost := manyLosses(t)
		q, r := &quorum{logs: []string{sp.log(t, lost[:2]...)}}, reader{}
		s := q.start(t, sp.killed)
		closeStore(t, s)
		q.silent = true // so the first two stay awaited
		q.up.Store(true)
		s = q.start(t, sp.killed)
		elapse(time.Hour)
		require.True(t, s.AwaitsQueueEnds())
		r.readFor(s, specimenQueues[0], time.Second)
		require.Equal(t, reader{at: 1, count: 1}, r)
		closeStore(t, s)

		q = &quorum{logs: []string{sp.log(t, lost[0])}}
		q.up.Store(true)
		s = q.start(t, sp.killed)
		elapse(recovery.MaxRestoreDelay)
		require.False(t, s.AwaitsQueueEnds())
		r.readFor(s, specimenQueues[0], time.Second)
		require.Equal(t, reader{at: 1300, count: 1299}, r)
	})
}

func TestManyLossesThatNoReplicaHasAreGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp, lost := manyLosses(t)
		q, r := &quorum{logs: []string{sp.log(t, slices.Delete(lost, 7, 8)...)}}, reader{}
		s := q.start(t, sp.killed)
		q.up.Store(true)
		elapse(2 * time.Second)
		require.False(t, s.AwaitsQueueEnds())
		r.readFor(s, specimenQueues[0], recovery.ReplicaTimeout)
		require.Equal(t, reader{at: 1300, count: 3}, r)
	})
}

// A slave writes no tombstone over damage that its dispatch meets.
func TestRestartKeepsTheWaitForDamageThatASlaveHasCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp, q, fs := newSpecimen(t, 40, nil), new(quorum), vfs.NewMem()
		q.logs = []string{sp.log(t)}
		const bodyLengthAt = record.BodyAt + 3
		corruptLog(t, sp.stopped, base.Range{From: extent(sp.messages[36]).From + bodyLengthAt,
			To: extent(sp.messages[36]).From + bodyLengthAt + 1}, flipBit)
		s := q.start(t, fs)
		s.Follow()
		copyLog(t, q.start(t, sp.stopped), s, 0, 4096, rand.New(rand.NewPCG(1, 1)))
		elapse(time.Second)
		require.True(t, s.AwaitsQueueEnds())
		closeStore(t, s)
		s = q.start(t, fs)
		require.True(t, s.AwaitsQueueEnds())
		q.up.Store(true)
		elapse(recovery.MaxRestoreDelay)
		require.False(t, s.AwaitsQueueEnds())
		require.Len(t, consume(t, s, specimenQueues[0]), 10)
	})
}

func TestCrashAfterARestorationKeepsTheEndOfTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 200, func(i int, m *codec.Message, _ PhyOffset) {
			if i == 4 || i == 8 {
				m.Topic = "V"
			}
		})
		q, fs := &quorum{logs: []string{sp.log(t)}}, sp.killed
		bury(t, fs, extent(sp.messages[8]))
		require.NoError(t, fs.RemoveAll("/store/"+queuefile.DirName))
		closeStore(t, q.start(t, fs))
		s := q.start(t, fs)
		require.EqualValues(t, 1, s.MaxOffset("V", 0))
		q.up.Store(true)
		elapse(1500 * time.Millisecond)
		require.EqualValues(t, 2, s.MaxOffset("V", 0))
		for range 3 {
			require.EqualValues(t, 2, q.start(t, fs.CloneAll()).MaxOffset("V", 0))
			elapse(s.o.Live().FlushConsumeQueueThoroughPeriod)
		}
		_, err := vfs.ReadFile(fs, "/store/queueEnds.lost")
		require.Error(t, err)
	})
}

func TestWaitGoesOnUntilARestoredRecordHasItsEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 40, nil)
		q, r := &quorum{logs: []string{sp.log(t)}}, reader{}
		bury(t, sp.killed, extent(sp.messages[4]))
		require.NoError(t, sp.killed.RemoveAll("/store/"+queuefile.DirName))
		closeStore(t, q.start(t, sp.killed))
		var refused atomic.Bool
		s := q.start(t, unwritableQueues{sp.killed, &refused})
		r.readFor(s, specimenQueues[0], time.Second)
		refused.Store(true)
		q.up.Store(true)
		r.readFor(s, specimenQueues[0], 5*time.Second)
		refused.Store(false)
		r.readFor(s, specimenQueues[0], recovery.MaxRestoreDelay)
		require.Equal(t, reader{at: 10, count: 10}, r)
	})
}

// unwritableQueues fails to open queue files for writing while refused is true.
type unwritableQueues struct {
	vfs.FS
	refused *atomic.Bool
}

func (fs unwritableQueues) OpenReadWrite(name string) (vfs.File, error) {
	if fs.refused.Load() && strings.Contains(name, queuefile.DirName) {
		return nil, syscall.EMFILE
	}
	return fs.FS.OpenReadWrite(name)
}

// Two requests for a range may reach different replicas, as when one of them has become the master in between.
func TestCopyThatChangesBetweenRequestsDoesNotEndTheWait(t *testing.T) {
	large := func(o *Options) { o.MappedFileSizeCommitLog, o.MaxMessageSize = 4<<20, 2<<20 }
	for _, bodyBytes := range []int{20_000, 3 << 18} {
		for bad := range 8 {
			synctest.Test(t, func(t *testing.T) {
				fs, q := vfs.NewMem(), new(quorum)
				s := q.start(t, fs, large)
				mustPut(t, s, testMessage("T", 0, strings.Repeat("x", bodyBytes)))
				end := mustPut(t, s, testMessage("T", 0, strings.Repeat("x", bodyBytes))).EndOffset
				mustPut(t, s, testMessage("T", 0, "next"))
				awaitDispatch(t, s)
				log := logBytes(s)
				fs = fs.CloneAll()
				require.NoError(t, fs.Corrupt(logFile(0), 0, int64(end), zeroOut))
				s = q.start(t, fs, large)
				synctest.Wait()
				requests := 0
				s.SetRepairSource(func(_ context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
					offer := []byte(log[from:][:n])
					if requests++; requests == bad+1 {
						clear(offer)
					}
					if accept(offer) {
						return nil
					}
					return ErrNotFound
				})
				elapse(recovery.MaxRestoreDelay)
				require.True(t, log == logBytes(s), "%d bytes, request %d", bodyBytes, bad)
				require.False(t, s.AwaitsQueueEnds())
			})
		}
	}
}
