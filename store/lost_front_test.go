package store

import (
	"context"
	"fmt"
	"maps"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/queuefile"
	"skylark/store/internal/queuekv"
	"skylark/store/internal/recovery"
)

// lostFront is a stopped store that has lost all entries, and the first records that its log had of one queue.
type lostFront struct {
	*testing.T
	*quorum
	sp     *specimen
	k      base.QueueKey
	layout func(*Options)
	want   map[QueueOffset]string
	first  QueueOffset
	lost   []base.Range
}

// frontLoss says how many of the queue's 300 records have expired, and how many of the next are lost.
type frontLoss struct {
	expired, lost int
	marks         bool // the queue checkpoint is left
}

func withLostFronts(t *testing.T, losses map[string]frontLoss, f func(l *lostFront)) {
	layouts := map[string]func(*Options){"files": func(*Options) {}}
	maps.Copy(layouts, queueStores)
	for name, loss := range losses {
		for layoutName, layout := range layouts {
			for _, topic := range []string{"V", "B"} {
				t.Run(name+" "+layoutName+" "+topic, func(t *testing.T) {
					emptyPools()
					defer emptyPools()
					synctest.Test(t, func(t *testing.T) {
						l := &lostFront{T: t, quorum: new(quorum), k: base.QueueKey{Topic: topic}, layout: layout}
						l.lose(loss)
						f(l)
					})
				})
			}
		}
	}
}

// emptyPools drops the channels that Pebble keeps in a sync.Pool, since none may enter or leave a bubble.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

func (l *lostFront) lose(loss frontLoss) {
	l.sp, l.first = &specimen{stopped: vfs.NewMem()}, QueueOffset(loss.expired)
	s, fs := l.open(), l.sp.stopped
	put := func(topic string) *codec.Message {
		m := testMessage(topic, 0, "body")
		m.Properties = []byte("TAGS\x01t\x02")
		mustPut(l.T, s, m)
		return m
	}
	put("W") // the third queue is one of many
	for i := range 300 {
		for i == loss.expired && i > 0 && s.MaxPhyOffset() < 17<<10 {
			put("U")
		}
		if m := put(l.k.Topic); i >= loss.expired && i < loss.expired+loss.lost {
			l.lost = append(l.lost, extent(m))
		}
		if i >= loss.expired {
			put("U")
		}
	}
	awaitDispatch(l.T, s)
	l.logs, l.want = []string{logBytes(s)}, consume(l, s, l.k)
	maps.DeleteFunc(l.want, func(at QueueOffset, _ string) bool { return at < l.first })
	closeStore(l.T, s)
	if loss.expired > 0 {
		require.NoError(l, fs.Remove(logFile(0)))
		closeStore(l.T, l.open())
	}
	for _, in := range l.lost {
		bury(l.T, fs, in)
	}
	gone := []string{"/store/" + queuefile.DirName, "/store/" + queuekv.DirName, "/store/" + queuefile.BatchQueuesDirName}
	if !loss.marks {
		gone = append(gone, "/store/"+checkpoint.QueuesFile)
	}
	for _, name := range gone {
		require.NoError(l, fs.RemoveAll(name))
	}
}

func (l *lostFront) open() *MessageStore {
	return l.start(l.T, l.sp.stopped, l.layout, func(o *Options) {
		o.MappedFileSizeBatchConsumeQueue *= 10
		o.FlushIntervalCommitLog, o.FlushIntervalConsumeQueue = time.Second, time.Second
	})
}

// requireWait checks that nothing moves a consumer past the first lost record.
func (l *lostFront) requireWait(s *MessageStore) {
	l.Helper()
	require.LessOrEqual(l, s.MinOffset(l.k.Topic, 0), l.first)
	require.LessOrEqual(l, s.OffsetByTime(l.k.Topic, 0, 1, BoundaryLower), l.first)
	r := reader{at: l.first}
	r.readFor(s, l.k, time.Second)
	require.Equal(l, reader{at: l.first}, r)
	var res GetResult
	s.Get(&GetRequest{Topic: l.k.Topic, Offset: l.first, MaxMsgs: 1}, &res)
	require.Equal(l, GetCold, res.Status)
	_, awaited := s.AwaitedEntry(l.k.Topic, 0, l.first)
	require.True(l, awaited)
}

// requireAll checks the queue now and after a restart.
func (l *lostFront) requireAll(s *MessageStore) {
	l.Helper()
	for range 2 {
		elapse(5 * time.Second)
		r := reader{at: l.first}
		r.readFor(s, l.k, time.Second)
		require.Equal(l, reader{at: 300, count: len(l.want)}, r)
		require.Equal(l, l.first, s.MinOffset(l.k.Topic, 0))
		require.Equal(l, l.want, consume(l, s, l.k))
		closeStore(l.T, s)
		s = l.open()
	}
}

func TestConsumersWaitForTheFirstRecordsOfAQueue(t *testing.T) {
	withLostFronts(t, map[string]frontLoss{
		"one":                {lost: 1},
		"several segments":   {lost: 270},
		"after expired ones": {expired: 50, lost: 220},
		"all":                {lost: 300, marks: true},
		"all that were left": {expired: 50, lost: 250, marks: true},
	}, func(l *lostFront) {
		s := l.open()
		s.Follow()
		l.requireWait(s)
		closeStore(l.T, s)
		s = l.open()
		s.queues.Expire(nil)
		l.requireWait(s)
		l.up.Store(true)
		l.requireAll(s)
	})
}

func TestUncleanMasterWaitsForTheFirstRecordsOfAQueue(t *testing.T) {
	withLostFronts(t, map[string]frontLoss{"": {lost: 2}}, func(l *lostFront) {
		s := l.open()
		s.GiveUpQueueEnds()
		l.requireWait(s)
		closeStore(l.T, s)
		s = l.open()
		require.False(l, s.AwaitsQueueEnds())
		l.requireWait(s)
		l.up.Store(true)
		l.requireAll(s)
	})
}

func TestQueueBeginsWithTheFirstRecordThatAReplicaHas(t *testing.T) {
	withLostFronts(t, map[string]frontLoss{"": {lost: 290}}, func(l *lostFront) {
		const kept = 3
		log := []byte(l.logs[0])
		for i, in := range l.lost {
			if i != kept {
				clear(log[in.From:in.To])
				delete(l.want, QueueOffset(i))
			}
		}
		l.logs, l.first = []string{string(log)}, kept
		l.up.Store(true)
		l.requireAll(l.open())
	})
}

func TestWaitForTheFirstRecordsEndsOutsideAQuorum(t *testing.T) {
	withLostFronts(t, map[string]frontLoss{"": {lost: 1}}, func(l *lostFront) {
		corruptLog(l, l.sp.stopped, l.lost[0], zeroOut) // unlike a tombstone, this is newly found damage
		s := l.start(l.T, l.sp.stopped, l.layout, func(o *Options) { o.StopAtLoss = false })
		var r reader
		r.readFor(s, l.k, recovery.ReplicaTimeout-time.Second)
		require.Zero(l, r)
		r.readFor(s, l.k, 2*time.Second)
		require.Equal(l, reader{at: 300, count: 299}, r)
	})
}

func TestArchiveWaitsForTheFirstRecordsOfAQueue(t *testing.T) {
	for _, old := range []int{0, 20} {
		inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
			s := openArchived(t, disk, "/s", compact)
			want := s.fill("T", "old", old)
			require.True(t, s.expire())
			s.bucket.down.Store(true)
			first := s.set("T", "lost", "lost")
			want = append(append(want, "lost"), s.fill("T", "new", 2)...)
			disk = disk.CloneAll()
			s.bucket.down.Store(false)
			start := first.PhyOffset - first.PhyOffset%(16<<10)
			name := fmt.Sprintf("/s/commitlog/%020d", start)
			file, err := vfs.ReadFile(disk, name)
			require.NoError(t, err)
			size := int64(first.EndOffset - first.PhyOffset)
			require.NoError(t, disk.Corrupt(name, int64(first.PhyOffset-start), size, zeroOut))
			require.NoError(t, disk.RemoveAll("/s/"+queuefile.DirName))
			s = openArchived(t, disk, "/s", compact, func(o *Options, _ *testBucket) { o.StopAtLoss = true })
			var up atomic.Bool
			s.SetRepairSource(func(_ context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
				if up.Load() && accept(file[from-start:][:n]) {
					return nil
				}
				return ErrNotFound
			})
			require.False(t, s.expire())
			require.LessOrEqual(t, s.MinPhyOffset(), first.PhyOffset)
			res := s.get("T", 0)
			require.Equal(t, old > 0, res.Count > 0)
			res.Messages.Release()
			require.Equal(t, first.QueueOffset, s.get("T", first.QueueOffset).NextOffset)
			at, _ := s.SearchByTime("T", 0, first.StoreTimestamp, BoundaryLower)
			require.LessOrEqual(t, at, first.QueueOffset)
			up.Store(true)
			s.wait(recovery.MaxRestoreDelay)
			require.True(t, s.expire())
			s.requireValues("T", want)
		})
	}
}
