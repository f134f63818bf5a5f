package store

import (
	"context"
	"fmt"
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
	"skylark/store/internal/record"
	"skylark/store/internal/recovery"
)

// quorum is the other replicas of a store with StopAtLoss. They answer while up is true.
type quorum struct {
	logs []string
	up   atomic.Bool
	// silent means that one more replica never answers.
	silent bool
}

func (q *quorum) fetch(ctx context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
	if !q.up.Load() {
		return ErrNotFound
	}
	for _, log := range q.logs {
		if accept([]byte(log[from:][:n])) {
			return nil
		}
	}
	if q.silent {
		<-ctx.Done()
		return ctx.Err()
	}
	return ErrNoCopy
}

// start opens a store whose scrubber is off, so that it knows only of the damage that recovery or a read has met.
func (q *quorum) start(t *testing.T, fs vfs.FS, changes ...func(o *Options)) *MessageStore {
	o, _ := damageOptions(fs)
	o.StopAtLoss, o.ScrubBytesPerSecond = true, 0
	for _, change := range changes {
		change(&o)
	}
	s, err := Open(o)
	require.NoError(t, err)
	s.SetRepairSource(q.fetch)
	require.NoError(t, s.Start())
	t.Cleanup(func() { closeStore(t, s) })
	return s
}

func (sp *specimen) log(t *testing.T, damage ...base.Range) string {
	fs := sp.stopped.CloneAll()
	for _, r := range damage {
		corruptLog(t, fs, r, zeroOut)
	}
	return logBytes(new(quorum).start(t, fs))
}

type onlyTag string

func (f onlyTag) MatchQueueEntry(tagsCode int64) bool { return tagsCode == codec.TagsCode([]byte(f)) }
func (onlyTag) NeedsRecord() bool                     { return false }
func (onlyTag) MatchRecord(*codec.Record) bool        { return true }

// reader is a consumer with a tag filter that keeps its offset.
type reader struct {
	at    QueueOffset
	count int
}

func (r *reader) readFor(s *MessageStore, k base.QueueKey, d time.Duration) {
	var res GetResult
	for end := time.Now().Add(d); r.at < s.MaxOffset(k.Topic, k.QueueID) && time.Now().Before(end); r.at = res.NextOffset {
		s.Get(&GetRequest{Topic: k.Topic, QueueID: k.QueueID, Offset: r.at, MaxMsgs: 32, AllowCold: true,
			Filter: onlyTag("t")}, &res)
		r.count += res.Count
		res.Messages.Release()
	}
}

func TestConsumersWaitThroughRestartsForAReplicaThatIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 320, nil)
		log := sp.log(t)
		bit := func(fs *vfs.MemFS) { corruptLog(t, fs, base.Range{From: 1100, To: 1101}, flipBit) }
		losses := map[string]func(fs *vfs.MemFS){
			"bit": bit, "bit with units": bit,
			"page": func(fs *vfs.MemFS) { corruptLog(t, fs, base.Range{From: 8 << 10, To: 12 << 10}, zeroOut) },
			"file": func(fs *vfs.MemFS) { require.NoError(t, fs.Remove(logFile(16<<10))) },
		}
		for name, lose := range losses {
			sp.states(t, func(state string, fs *vfs.MemFS) {
				q, r := &quorum{logs: []string{log}}, reader{}
				lose(fs)
				for _, up := range []bool{false, false, true} {
					s := q.start(t, fs, func(o *Options) { o.EnableConsumeQueueExt = name == "bit with units" })
					q.up.Store(up)
					r.readFor(s, specimenQueues[0], 2*recovery.ReplicaTimeout)
					closeStore(t, s)
				}
				require.Equal(t, 80, r.count, "%s, %s", name, state)
			})
		}
	})
}

func TestOnlyRecordsThatNoReplicaHasAreGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 320, nil)
		first, second, third := extent(sp.messages[4]), extent(sp.messages[8]), extent(sp.messages[12])
		q, r := &quorum{logs: []string{sp.log(t, first, second), sp.log(t, second, third)}}, reader{}
		q.up.Store(true)
		corruptLog(t, sp.stopped, base.Range{From: first.From, To: third.To}, zeroOut)
		r.readFor(q.start(t, sp.stopped), specimenQueues[0], recovery.ReplicaTimeout/2)
		require.Equal(t, reader{at: 80, count: 79}, r)
	})
}

func TestRestoredRecordGetsItsPlaceAtTheEndOfALightQueue(t *testing.T) {
	const light = codec.LMQPrefix + "light"
	withLight := func(o *Options) { o.EnableLmq, o.EnableMultiDispatch = true, true }
	put := func(s *MessageStore, properties string) *codec.Message {
		m := testMessage("T", 0, "body")
		m.Properties = []byte("TAGS\x01t\x02" + properties)
		require.Equal(t, PutOK, s.Put(m).Status)
		awaitDispatch(t, s)
		return m
	}
	toLight := fmt.Sprintf("%s\x01%s\x02", codec.PropInnerMultiDispatch, light)
	for _, slave := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			fs, q := vfs.NewMem(), new(quorum)
			s := q.start(t, fs, withLight)
			put(s, toLight)
			damaged := extent(put(s, toLight))
			put(s, "")
			q.logs = []string{logBytes(s)}
			fs = fs.CloneAll()
			corruptLog(t, fs, base.Range{From: damaged.From + 90, To: damaged.From + 91}, flipBit)
			if s = q.start(t, fs, withLight); slave {
				s.Follow()
			}
			require.True(t, s.AwaitsQueueEnds())
			q.up.Store(true)
			elapse(recovery.MaxRestoreDelay)
			require.False(t, s.AwaitsQueueEnds())
			require.NoError(t, s.Lead())
			put(s, toLight)
			var r reader
			r.readFor(s, base.QueueKey{Topic: light}, time.Second)
			require.Equal(t, reader{at: 3, count: 3}, r)
		})
	}
}

func TestSilentReplicaHoldsUpNeitherReadsNorOtherRepairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 40, nil)
		unique, shared := extent(sp.messages[4]), extent(sp.messages[9])
		q := &quorum{logs: []string{sp.log(t, unique)}, silent: true}
		corruptLog(t, sp.killed, unique, zeroOut)
		corruptLog(t, sp.killed, shared, zeroOut)
		q.up.Store(true)
		s := q.start(t, sp.killed)
		elapse(recovery.MaxRestoreDelay)
		require.Equal(t, fmt.Sprint(shared.Len()), s.RuntimeInfo()["restoredLogBytes"])
		began := time.Now()
		require.Empty(t, s.QueueEntries("T", 0, 1, 1))
		require.Zero(t, time.Since(began))
	})
}

// bury writes tombstones that know no queue, as recovery does when the entries are gone too.
func bury(t *testing.T, fs *vfs.MemFS, in base.Range) {
	require.NoError(t, record.Lost{Range: in}.Tombstones(1, false, func(p int64, tombstone []byte) error {
		corruptLog(t, fs, base.Range{From: p, To: p + int64(len(tombstone))}, func(b []byte) { copy(b, tombstone) })
		return nil
	}))
}

func TestReplicaSuppliesItsPartOfATombstoneForSeveralRecords(t *testing.T) {
	for _, lost := range []int{4, 8, 12} {
		synctest.Test(t, func(t *testing.T) {
			sp := newSpecimen(t, 40, nil)
			bury(t, sp.stopped, extent(sp.messages[lost]))
			q, r := &quorum{logs: []string{sp.log(t)}}, reader{}
			q.up.Store(true)
			bury(t, sp.killed, base.Range{From: extent(sp.messages[4]).From, To: extent(sp.messages[12]).To})
			s := q.start(t, sp.killed)
			r.readFor(s, specimenQueues[0], recovery.ReplicaTimeout)
			require.Equal(t, reader{at: 10, count: 9}, r, "the replica lacks message %d", lost)
			elapse(recovery.MaxRestoreDelay)
			require.False(t, s.AwaitsQueueEnds())
		})
	}
}

// A read may have seen the tombstone just before the repair, and report it afterwards.
func TestTombstoneThatIsReportedAfterItsRepairHoldsNobodyUp(t *testing.T) {
	for _, lost := range []int{4, 8, 12} {
		synctest.Test(t, func(t *testing.T) {
			sp := newSpecimen(t, 40, nil)
			bury(t, sp.stopped, extent(sp.messages[lost]))
			q, r := &quorum{logs: []string{sp.log(t)}}, reader{}
			q.up.Store(true)
			buried := base.Range{From: extent(sp.messages[4]).From, To: extent(sp.messages[12]).To}
			bury(t, sp.killed, buried)
			s := q.start(t, sp.killed)
			elapse(recovery.MaxRestoreDelay)

			s.repairs.NoteDispatch(buried)
			r.readFor(s, specimenQueues[0], recovery.ReplicaTimeout)
			require.Equal(t, reader{at: 10, count: 9}, r, "the replica lacks message %d", lost)
			elapse(recovery.MaxRestoreDelay)
			require.False(t, s.AwaitsQueueEnds())
			require.Equal(t, fmt.Sprint(buried.Len()-extent(sp.messages[lost]).Len()), s.RuntimeInfo()["restoredLogBytes"])
		})
	}
}

// Nobody reads on a slave, so nothing else asks for the records one by one.
func TestRecoveredDamageIsSettledRecordByRecord(t *testing.T) {
	for _, lost := range []int{4, 5, 6} {
		synctest.Test(t, func(t *testing.T) {
			sp := newSpecimen(t, 40, nil)
			q := &quorum{logs: []string{sp.log(t, extent(sp.messages[lost]))}}
			q.up.Store(true)
			damage := base.Range{From: extent(sp.messages[4]).From, To: extent(sp.messages[6]).To}
			corruptLog(t, sp.killed, damage, zeroOut)
			s := q.start(t, sp.killed)
			elapse(recovery.MaxRestoreDelay)
			require.False(t, s.AwaitsQueueEnds(), "the replica lacks message %d", lost)
			require.Equal(t, fmt.Sprint(damage.Len()-extent(sp.messages[lost]).Len()), s.RuntimeInfo()["restoredLogBytes"])
		})
	}
}

func TestRestoredRecordDoesNotEndTheWaitForItsNeighbour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 40, nil)
		first, second := extent(sp.messages[4]), extent(sp.messages[5])
		q, r := &quorum{logs: []string{sp.log(t, second)}, silent: true}, reader{}
		q.up.Store(true)
		corruptLog(t, sp.killed, base.Range{From: first.From, To: second.To}, zeroOut)
		s := q.start(t, sp.killed)
		r.readFor(s, specimenQueues[0], 2*recovery.MaxRestoreDelay)
		require.Equal(t, reader{at: 10, count: 10}, r)
		require.True(t, s.AwaitsQueueEnds())
	})
}

// A slave copies the master's bytes unchecked, and may not come across the damage for hours.
func TestDamageThatAReplicaHasNotNoticedIsNoCopy(t *testing.T) {
	const physicalOffsetAt = 35
	large := func(o *Options) { o.MappedFileSizeCommitLog, o.MaxMessageSize = 4<<20, 2<<20 }
	for _, c := range []struct{ bodyBytes, flipAt int64 }{{10, 90}, {10, physicalOffsetAt}, {3 << 19, 90}, {3 << 19, 5 << 18}} {
		synctest.Test(t, func(t *testing.T) {
			fs, q, r := vfs.NewMem(), new(quorum), reader{}
			s := q.start(t, fs, large)
			for _, body := range []string{strings.Repeat("x", int(c.bodyBytes)), "next"} {
				m := testMessage("T", 0, body)
				m.Properties = []byte("TAGS\x01t\x02")
				require.Equal(t, PutOK, s.Put(m).Status)
			}
			awaitDispatch(t, s)
			log := []byte(logBytes(s))
			closeStore(t, s)
			flipBit(log[c.flipAt:])
			require.NoError(t, fs.Corrupt(logFile(0), c.flipAt, 1, flipBit))
			q.logs = []string{string(log), string(log)}
			q.up.Store(true)
			r.readFor(q.start(t, fs, large), specimenQueues[0], recovery.ReplicaTimeout)
			require.Equal(t, reader{at: 2, count: 1}, r, "%+v", c)
		})
	}
}

func TestRestartDoesNotEndTheWaitForTheEndOfAQueue(t *testing.T) {
	for _, killed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			sp := newSpecimen(t, 40, nil)
			q, fs := &quorum{logs: []string{sp.log(t)}}, sp.killed
			corruptLog(t, fs, extent(sp.messages[4]), zeroOut)
			for range 3 {
				s := q.start(t, fs)
				require.True(t, s.AwaitsQueueEnds())
				if elapse(2 * s.o.Live().FlushConsumeQueueThoroughPeriod); killed {
					fs = fs.CloneAll()
				}
				closeStore(t, s)
			}
			q.up.Store(true)
			s := q.start(t, fs)
			elapse(recovery.MaxRestoreDelay)
			require.False(t, s.AwaitsQueueEnds())
			if q.up.Store(false); killed {
				fs = fs.CloneAll()
			}
			closeStore(t, s)
			require.False(t, q.start(t, fs).AwaitsQueueEnds())
		})
	}
}

func TestDamagedListOfQueueEndsAwaitsEveryTombstone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp, q := newSpecimen(t, 40, nil), new(quorum)
		corruptLog(t, sp.killed, extent(sp.messages[4]), zeroOut)
		closeStore(t, q.start(t, sp.killed))
		require.NoError(t, sp.killed.Corrupt("/store/queueEnds.lost", 3, 1, flipBit))
		require.True(t, q.start(t, sp.killed).AwaitsQueueEnds())
	})
}

// A master is offered each slave's copy twice, over its link and at its address, so five members make eight offers.
func TestRepairConsidersEveryCopyOfALargeReplicaGroup(t *testing.T) {
	const damagedOffers = 8
	for _, lastIsIntact := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			fs, q, r := vfs.NewMem(), new(quorum), reader{}
			s := q.start(t, fs)
			intact := spoilSecondOfThree(t, fs, s, record.QueueIDAt+3)
			if q.logs = slices.Repeat([]string{logBytes(s)}, damagedOffers); lastIsIntact {
				q.logs = append(q.logs, intact)
			}
			require.NotEmpty(t, slices.Collect(s.CheckLog(0)))
			q.up.Store(true)
			r.readFor(s, specimenQueues[0], time.Minute)
			require.EqualValues(t, 3, r.at, "the consumer still waits")
			require.True(t, q.logs[len(q.logs)-1] == logBytes(s), "the log lacks the best copy")
		})
	}
	synctest.Test(t, func(t *testing.T) {
		sp, r := newSpecimen(t, 320, nil), reader{}
		log := sp.log(t)
		damaged := []byte(log)
		clear(damaged[17<<10 : 18<<10])
		q := &quorum{logs: append(slices.Repeat([]string{string(damaged)}, damagedOffers), log)}
		q.up.Store(true)
		require.NoError(t, sp.stopped.Remove(logFile(16<<10)))
		r.readFor(q.start(t, sp.stopped), specimenQueues[0], time.Minute)
		require.Equal(t, 80, r.count, "a missing file")
	})
}
