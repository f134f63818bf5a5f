package store

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/index"
	"skylark/store/internal/mapped"
	"skylark/store/internal/recovery"
)

// scrubbedStore starts a store whose scrubber passes once a minute. It needs a synctest bubble.
func scrubbedStore(t *testing.T, fs vfs.FS, source RepairSource) (*MessageStore, *logLines) {
	o, lines := damageOptions(fs)
	o.ScrubBytesPerSecond, o.ScrubInterval, o.FlushIntervalConsumeQueue = 10_000, time.Minute, time.Second
	s, err := Open(o)
	require.NoError(t, err)
	s.SetRepairSource(source)
	require.NoError(t, s.Start())
	t.Cleanup(func() { closeStore(t, s) })
	return s, lines
}

func elapse(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestScrubberKeepsItsRateAndReportsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 400, nil) // 100 KB
		s, lines := scrubbedStore(t, sp.stopped, nil)
		elapse(10 * time.Second)
		require.Equal(t, "0", s.RuntimeInfo()["scrubPasses"])
		elapse(5 * time.Second)
		require.Equal(t, "1", s.RuntimeInfo()["scrubPasses"])
		require.Len(t, lines.with(""), 1, "an intact store gives no finding")

		bad := extent(sp.messages[41])
		corruptLog(t, sp.stopped, base.Range{From: bad.From + 100, To: bad.To}, flipBit)
		elapse(5 * time.Minute)
		require.Len(t, lines.with("level=ERROR"), 1)
		require.Len(t, lines.with("topic=T queueId=1 queueOffset=10"), 1)
		require.Equal(t, "1", s.RuntimeInfo()["damagedRecords"])
		require.Equal(t, 1, sp.require(t, s, bad, ""))
	})
}

func TestScrubberRebuildsQueueEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 400, nil)
		fs := sp.stopped
		scrubbedStore(t, fs, nil)
		for _, dir := range []string{"/store/consumequeue/T/0", "/store/batchconsumequeue/B/0"} {
			before, name := snapshotTree(t, fs, dir), dir+"/"+mapped.OffsetFileName(0)
			require.NoError(t, fs.Corrupt(name, 19, 1, flipBit)) // a tags code, which no read can check
			require.NoError(t, fs.Corrupt(name, 210, 300, zeroOut))
			elapse(2 * time.Minute)
			require.Equal(t, before, snapshotTree(t, fs.CrashClone(1), dir))
		}
	})
}

func TestScrubberRebuildsTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp, rnd := newSpecimen(t, 500, nil), rand.New(rand.NewPCG(5, 6))
		for round := range 30 {
			fs := sp.stopped.CloneAll()
			names, err := fs.List("/store/index")
			require.NoError(t, err)
			at := rnd.Int64N([]int64{index.IndexHeaderBytes, 440, 2400}[round%3])
			require.NoError(t, fs.Corrupt("/store/index/"+names[rnd.IntN(2)], at, 64, []func([]byte){zeroOut, flipBit}[round%2]))
			s, _ := scrubbedStore(t, fs, nil)
			elapse(30 * time.Second)
			for i, m := range sp.messages {
				found, _, _ := s.QueryByKey(m.Topic, fmt.Sprintf("key%04d", i), 1, m.StoreTimestamp-2000, m.StoreTimestamp+2000)
				require.Len(t, found, 1, "round %d, byte %d, message %d", round, at, i)
			}
			closeStore(t, s)
		}
	})
}

func TestDamageIsRestoredFromAReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 200, nil)
		good, _ := scrubbedStore(t, sp.stopped.CloneAll(), nil)
		want := logBytes(good)
		for _, bad := range []base.Range{{From: 1100, To: 1101}, {From: 12 << 10, To: 16 << 10}} {
			for _, late := range []time.Duration{0, 10 * time.Second, 5 * time.Minute} {
				sp.states(t, func(state string, fs *vfs.MemFS) {
					var up atomic.Bool
					source := func(_ context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
						if up.Load() && (accept(make([]byte, n)) || accept([]byte(want[from:][:n]))) {
							return nil
						}
						return ErrNotFound
					}
					corruptLog(t, fs, bad, zeroOut)
					s, _ := scrubbedStore(t, fs, source)
					defer closeStore(t, s)
					elapse(late)
					if late > recovery.ReplicaTimeout {
						require.Positive(t, sp.require(t, s, bad, state), "consumers go on without the replica")
					}
					if up.Store(true); late > recovery.ReplicaTimeout {
						elapse(2 * recovery.MaxRestoreDelay)
					}
					require.Len(t, consume(t, s, specimenQueues[0]), 50, "%s, %v, %v", state, bad, late)
					require.True(t, want == logBytes(s), state)
				})
			}
		}
	})
}

// countPatiently reads a queue as a consumer does, which asks again while it gets nothing.
func countPatiently(s *MessageStore, k base.QueueKey) (n int) {
	var res GetResult
	for at := QueueOffset(0); at < s.MaxOffset(k.Topic, k.QueueID); at = res.NextOffset {
		s.Get(&GetRequest{Topic: k.Topic, QueueID: k.QueueID, Offset: at, MaxMsgs: 32, AllowCold: true}, &res)
		n += res.Count
		res.Messages.Release()
	}
	return n
}

func TestMissingLogFilesAreRestoredFromAReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 320, nil)
		good, _ := scrubbedStore(t, sp.stopped.CloneAll(), nil)
		want := logBytes(good)
		for _, late := range []time.Duration{0, 10 * time.Second, 5 * time.Minute} {
			sp.states(t, func(state string, fs *vfs.MemFS) {
				var up atomic.Bool
				source := func(_ context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
					if up.Load() && (accept(make([]byte, n)) || accept([]byte(want[from:][:n]))) {
						return nil
					}
					return ErrNotFound
				}
				require.NoError(t, errors.Join(fs.Remove(logFile(16<<10)), fs.Remove(logFile(32<<10))))
				s, lines := scrubbedStore(t, fs, source)
				defer closeStore(t, s)
				require.Equal(t, "2", s.RuntimeInfo()["damagedRecords"], "so that the alert fires")
				if elapse(late); late > recovery.ReplicaTimeout {
					require.Less(t, countPatiently(s, specimenQueues[0]), 80, "consumers go on without the replica")
				}
				if up.Store(true); late > recovery.ReplicaTimeout {
					elapse(2 * recovery.MaxRestoreDelay)
				}
				for _, k := range specimenQueues {
					require.Equal(t, 80, countPatiently(s, k), "%s, %v, %v", state, late, k)
				}
				require.Empty(t, lines.with("skylark store repair"), state)
				require.True(t, want == logBytes(s), state)
				names, err := fs.List("/store/commitlog")
				require.NoError(t, err)
				require.False(t, slices.ContainsFunc(names, func(name string) bool { return len(name) != 20 }), names)

				closeStore(t, s)
				o, _ := damageOptions(fs)
				_, err = (&Offline{Options: o}).Repair(func(*Report) bool { return true })
				require.NoError(t, err)
				repaired, _ := scrubbedStore(t, fs, nil)
				defer closeStore(t, repaired)
				require.Len(t, consume(t, repaired, specimenQueues[3]), 80, state)
			})
		}
	})
}

func TestConsumersWaitWhileAMissingLogFileArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 800, nil)
		good, _ := scrubbedStore(t, sp.stopped.CloneAll(), nil)
		want := logBytes(good)
		for from := PhyOffset(16 << 10); from <= 160<<10; from += 16 << 10 {
			require.NoError(t, sp.stopped.Remove(logFile(from)))
		}
		s, _ := scrubbedStore(t, sp.stopped, func(_ context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
			<-time.After(4 * time.Second) // virtual
			accept([]byte(want[from:][:n]))
			return nil
		})
		require.Equal(t, 200, countPatiently(s, specimenQueues[0]))
	})
}

// specimenWithHole returns a stopped store without its second log file, and the whole log.
func specimenWithHole(t *testing.T) (fs *vfs.MemFS, log string) {
	sp := newSpecimen(t, 320, nil)
	good, _ := scrubbedStore(t, sp.stopped.CloneAll(), nil)
	require.NoError(t, sp.stopped.Remove(logFile(16<<10)))
	return sp.stopped, logBytes(good)
}

// sourceOf serves a log while up is true.
func sourceOf(log string, up *atomic.Bool) RepairSource {
	return func(_ context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
		if up.Load() && accept([]byte(log[from:][:n])) {
			return nil
		}
		return ErrNotFound
	}
}

// The hosts of a quorum boot at different speeds, so the election can come long after the start.
func TestWaitForAReplicaBeginsAgainAtAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, log := specimenWithHole(t)
		var up atomic.Bool
		s, _ := scrubbedStore(t, fs, sourceOf(log, &up))
		s.Follow()
		elapse(5 * time.Minute)
		require.NoError(t, s.Lead())
		time.AfterFunc(5*time.Second, func() { up.Store(true) })
		require.Equal(t, 80, countPatiently(s, specimenQueues[0]))
	})
}

func TestConsumersWaitForACopyThatBeginsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, log := specimenWithHole(t)
		var up atomic.Bool
		arriving, source := make(chan struct{}), sourceOf(log, &up)
		s, _ := scrubbedStore(t, fs, func(ctx context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
			if up.Load() && n > 1 {
				close(arriving)
				<-time.After(4 * time.Second) // virtual
			}
			return source(ctx, from, n, accept)
		})
		elapse(5 * time.Minute)
		up.Store(true)
		<-arriving
		require.Equal(t, 80, countPatiently(s, specimenQueues[0]))
	})
}

func TestDamagedCopyOfAMissingLogFileEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, log := specimenWithHole(t)
		var up atomic.Bool
		up.Store(true)
		s, _ := scrubbedStore(t, fs, sourceOf(log[:20<<10]+strings.Repeat("?", 500)+log[20<<10+500:], &up))
		defer time.AfterFunc(10*time.Minute, func() { up.Store(false) }).Stop() // or a failure would never end
		began := time.Now()
		countPatiently(s, specimenQueues[0])
		require.Less(t, time.Since(began), 2*recovery.ReplicaTimeout)
	})
}

func TestMissingLogFileDoesNotTakeTheLastFreeBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, log := specimenWithHole(t)
		var up atomic.Bool
		s, lines := scrubbedStore(t, fs, sourceOf(log, &up))
		fs.SetUsage(&vfs.DiskUsage{TotalBytes: 40 << 10, UsedBytes: 20 << 10, FreeBytes: 20 << 10, UsedRatio: 0.5})
		up.Store(true)
		time.AfterFunc(5*time.Minute, func() { fs.SetUsage(nil) })
		began := time.Now()
		require.Equal(t, 80, countPatiently(s, specimenQueues[0]))
		require.GreaterOrEqual(t, time.Since(began), 5*time.Minute)
		require.Len(t, lines.with("no room"), 1)
	})
}

// openedFS calls opened before it opens a file for reading.
type openedFS struct {
	vfs.FS
	opened func(name string)
}

func (fs openedFS) Open(name string) (vfs.File, error) {
	fs.opened(name)
	return fs.FS.Open(name)
}

// Queues that were rebuilt across the hole have blank entries until the restored file has been read.
func TestConsumersWaitForTheEntriesOfARestoredLogFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, log := specimenWithHole(t)
		require.NoError(t, fs.RemoveAll("/store/consumequeue"))
		var up, slowed atomic.Bool
		reading := make(chan struct{})
		s, _ := scrubbedStore(t, openedFS{fs, func(name string) {
			if name == logFile(16<<10) && up.Load() && !slowed.Swap(true) {
				close(reading)
				<-time.After(5 * time.Second) // virtual
			}
		}}, sourceOf(log, &up))
		elapse(20 * time.Second)
		up.Store(true)
		<-reading
		require.Equal(t, 80, countPatiently(s, specimenQueues[0]))
	})
}

// A check between a queue's intact entries is one of the whole log if it has none, and a start would wait for that.
func TestReadOfAnAwaitedRecordChecksNoOtherFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 320, func(_ int, m *codec.Message, at PhyOffset) {
			if m.Topic == "U" && at > 20<<10 && at < 24<<10 {
				m.Topic = "V"
			}
		})
		require.NoError(t, sp.stopped.Remove(logFile(16<<10)))
		var opens atomic.Int32
		o, _ := damageOptions(openedFS{sp.stopped, func(name string) {
			if name == logFile(0) {
				opens.Add(1)
			}
		}})
		o.ScrubBytesPerSecond = 0
		s, err := Open(o)
		require.NoError(t, err)
		defer closeStore(t, s)
		s.SetRepairSource(sourceOf("", new(atomic.Bool)))
		require.NoError(t, s.Start())
		synctest.Wait()
		opens.Store(0)
		require.Empty(t, s.QueueEntries("V", 0, 0, 1))
		require.Zero(t, opens.Load())
	})
}

func TestLongRecoveryDoesNotUseUpTheWaitForAReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, log := specimenWithHole(t)
		o, _ := damageOptions(fs)
		s, err := Open(o)
		require.NoError(t, err)
		defer closeStore(t, s)
		elapse(5 * time.Minute)
		var up atomic.Bool
		s.SetRepairSource(sourceOf(log, &up))
		require.NoError(t, s.Start())
		time.AfterFunc(5*time.Second, func() { up.Store(true) })
		require.Equal(t, 80, countPatiently(s, specimenQueues[0]))
	})
}

// A reader may hold a lock that replication and requests need.
func TestReadLeavesTheCopyOfAFileToTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, log := specimenWithHole(t)
		var up atomic.Bool
		source := sourceOf(log, &up)
		s, _ := scrubbedStore(t, fs, func(ctx context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
			if n > 1 {
				<-time.After(4 * time.Second) // virtual
			}
			return source(ctx, from, n, accept)
		})
		elapse(16 * time.Second) // the next attempt is due in 15 s
		up.Store(true)
		began := time.Now()
		require.Empty(t, s.QueueEntries("T", 0, 20, 1))
		require.Zero(t, time.Since(began), "a search reads many entries, also while an election holds the sends")
		elapse(5 * time.Second)
		require.Equal(t, "16384", s.RuntimeInfo()["restoredLogBytes"])
	})
}
