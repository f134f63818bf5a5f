package timer

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/testkit/short"
	"skylark/internal/vfs"
	"skylark/store"
)

// readCounter counts the records that a service reads.
type readCounter struct {
	Store
	reads, listed atomic.Int64
}

func (c *readCounter) QueueEntries(topic string, id int32, from codec.QueueOffset, count int) []store.QueueEntry {
	entries := c.Store.QueueEntries(topic, id, from, count)
	c.listed.Add(int64(len(entries))) // the store checks the record of each
	return entries
}

func (c *readCounter) PeekRecord(p codec.PhyOffset, buf []byte) ([]byte, bool) {
	c.reads.Add(1)
	return c.Store.PeekRecord(p, buf)
}

// pair is a master and a standby. The test decides when the log is copied.
type pair struct {
	master, slave *system
	counter       *readCounter
}

func newPair(t *testing.T, o setup) *pair {
	p := &pair{counter: &readCounter{}}
	o.fs = newFS(t)
	p.master = prepare(t, o)
	p.master.o.AppendProgress = p.master.store.Append
	require.NoError(t, p.master.Load())
	require.NoError(t, p.master.Start())
	o.fs, o.under = newFS(t), func(s Store) Store { p.counter.Store = s; return p.counter }
	p.slave = prepare(t, o)
	p.slave.store.Follow()
	p.slave.o.TakeCut = p.slave.store.TakeCut
	require.NoError(t, p.slave.Load())
	require.NoError(t, p.slave.StartStandby())
	return p
}

// copyLog gives the slave the master's log, and lets it read that.
func (p *pair) copyLog() {
	for p.slave.store.MaxPhyOffset() < p.master.store.MaxPhyOffset() {
		at := p.slave.store.MaxPhyOffset()
		seg, ok := p.master.store.ReadLog(at, 1<<20)
		require.True(p.slave.t, ok)
		require.NoError(p.slave.t, p.slave.store.AppendLog(at, seg.Bytes))
		seg.Owner.Release()
	}
	synctest.Wait()
	p.slave.Arrived()
	synctest.Wait()
}

func (p *pair) failOver() {
	p.master.stop()
	require.NoError(p.slave.t, p.slave.store.Lead())
	p.slave.Lead()
	synctest.Wait()
}

func TestStandbyReplacesAnUnreadableWheel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, setup{})
		p.master.put("a", 30*time.Second)
		after(6 * time.Second)
		p.copyLog()
		p.slave.stop()
		disk := p.slave.fs.(*vfs.MemFS)
		require.NoError(t, disk.Spoil("/data/timerwheel", 0))
		p.slave = prepare(t, setup{fs: disk})
		p.slave.store.Follow()
		require.NoError(t, p.slave.Load())
		require.NoError(t, p.slave.StartStandby())
		p.failOver()
		after(30 * time.Second)
		require.Equal(t, []string{"a"}, p.slave.delivered())
		_, err := vfs.ReadFile(disk, "/data/timerwheel")
		require.NoError(t, err)
	})
}

func TestStandbyDeliversWhatItsLogLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, setup{})
		p.master.put("a", 2*time.Second)
		p.master.put("b", 10*time.Second)
		p.master.put("c", 30*time.Second)
		p.master.recall("d", p.master.put("d", 30*time.Second))
		after(6 * time.Second)
		p.copyLog()
		require.Equal(t, p.master.count("T"), p.slave.count("T"))
		after(10 * time.Second)
		require.Equal(t, []string{"a", "b"}, p.master.delivered())
		applied, err := p.slave.FollowAt(p.master.Checkpoint(), p.master.store.MaxPhyOffset())
		require.NoError(t, err)
		require.False(t, applied)
		p.failOver()
		after(time.Minute)
		require.Equal(t, []string{"a", "b", "c"}, p.slave.delivered())
		require.Zero(t, p.slave.count("T"))
		p.slave.stop()
	})
}

func TestStandbyGoesBackWithItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, setup{})
		p.master.put("a", 2*time.Second)
		p.master.put("b", 10*time.Second)
		after(6 * time.Second)
		p.copyLog()
		cut := p.slave.store.MaxPhyOffset()
		after(10 * time.Second)
		p.copyLog()
		require.NoError(t, p.slave.store.TruncateLog(cut))
		p.failOver()
		after(time.Second)
		require.Equal(t, []string{"a", "b"}, p.slave.delivered())
		p.slave.stop()
	})
}

// A message that rolls comes once, whenever the standby took it in and whenever the master dies.
func TestStandbyRolls(t *testing.T) {
	for _, firstCopy := range []int{0, 3, 14} {
		for death := firstCopy; death < 40; death += short.Pick(13, 1) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t, setup{window: 10})
				p.master.put("far", 45*time.Second)
				for second := range death + 1 {
					if after(time.Second); second >= firstCopy {
						p.copyLog()
					}
				}
				p.failOver()
				after(time.Minute)
				require.Equal(t, []string{"far"}, p.slave.delivered(), "copied from %d, died at %d",
					firstCopy, death)
				p.slave.stop()
			})
		}
	}
}

// The wheel of a former standby can hold a message beside its later copy.
func TestRestartAfterATakeoverRepeatsNoRolledMessage(t *testing.T) {
	for death := 8; death < 24; death += short.Pick(3, 1) {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t, setup{window: 10})
			p.master.put("far", 45*time.Second)
			after(6 * time.Second)
			for range death - 6 {
				after(time.Second)
				p.copyLog()
			}
			p.failOver()
			p.slave.stop()
			s := prepare(t, setup{window: 10, fs: p.slave.fs})
			require.NoError(t, s.Load())
			require.NoError(t, s.Start())
			after(time.Minute)
			require.Equal(t, []string{"far"}, s.delivered(), "died at %d", death)
			s.stop()
		})
	}
}

func TestTakeoverReadsNoRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, setup{file: 1 << 20})
		for range 1000 {
			p.master.put("waits", time.Hour)
		}
		after(3 * time.Second)
		p.copyLog()
		end, reads := p.master.store.MaxPhyOffset(), p.counter.reads.Load()
		after(time.Minute)
		require.Equal(t, end, p.master.store.MaxPhyOffset(), "an idle master writes nothing")
		p.failOver()
		require.Equal(t, reads, p.counter.reads.Load())
		require.EqualValues(t, 1000, p.slave.Status().Waiting)
		p.slave.stop()
	})
}

// Each ack of a pop wakes the standby, long before the master's progress covers it.
func TestStandbyListsNoEntriesThatItCannotTakeYet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 300
		p := newPair(t, setup{file: 1 << 20})
		for range count {
			p.master.put("waits", time.Hour)
			p.copyLog()
		}
		after(3 * time.Second)
		p.copyLog()
		require.Less(t, p.counter.listed.Load(), int64(4*count), "one for each of a message's two wake-ups, and one to take it")
		p.failOver()
		require.EqualValues(t, count, p.slave.Status().Waiting)
		p.slave.stop()
	})
}

// Without a standby, a start after Follow reads the timer topic but not the rest of the log.
func TestStartAfterFollowSkipsTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		counter := &readCounter{}
		s := prepare(t, setup{fs: newFS(t),
			under: func(s Store) Store { counter.Store = s; return counter }})
		require.NoError(t, s.Load())
		s.put("a", time.Hour)
		for range 100 {
			require.Equal(t, store.PutOK,
				s.store.Put(&codec.Message{Topic: "U", Body: []byte("plain")}).Status)
		}
		require.NoError(t, s.Follow(Checkpoint{LastReadTimeMs: time.Now().UnixMilli(),
			LastTimerQueueOffset: 1}))
		require.NoError(t, s.Save())
		s.TimerMessageStore = New(s.o)
		require.NoError(t, s.Load())
		require.NoError(t, s.Start())
		after(time.Second)
		require.Less(t, counter.reads.Load(), int64(5))
		s.stop()
	})
}

func TestCheckpointWaitsForConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := prepare(t, setup{fs: newFS(t)})
		var confirmed atomic.Int64
		s.o.Confirmed = func() codec.PhyOffset { return codec.PhyOffset(confirmed.Load()) }
		require.NoError(t, s.Load())
		require.NoError(t, s.Start())
		due := time.Now().Add(3 * time.Second).UnixMilli()
		s.put("a", 3*time.Second)
		confirmed.Store(int64(s.store.MaxPhyOffset()))
		after(10 * time.Second)
		require.Less(t, s.Checkpoint().LastReadTimeMs, due)
		confirmed.Store(int64(s.store.MaxPhyOffset()))
		after(3 * time.Second)
		require.GreaterOrEqual(t, s.Checkpoint().LastReadTimeMs, due)
		s.stop()
	})
}

// lateStart is a store whose timer topic begins at first.
type lateStart struct {
	Store
	first codec.QueueOffset
}

func (l lateStart) MinOffset(topic string, id int32) codec.QueueOffset {
	if topic == codec.TimerTopic {
		return l.first
	}
	return l.Store.MinOffset(topic, id)
}

func TestStandbyReportsOnlyExpiredMessagesThatItsMasterHadNotTakenIn(t *testing.T) {
	for first, reported := range map[codec.QueueOffset]bool{1: false, 2: true} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t, setup{})
			p.master.put("delivered", 2*time.Second)
			after(10 * time.Second)
			p.master.put("new", 30*time.Second)
			p.counter.Store = lateStart{p.counter.Store, first}
			p.copyLog()
			require.NotContains(t, p.slave.log.String(), "expired")
			p.failOver()
			require.Equal(t, reported, strings.Contains(p.slave.log.String(), "expired"))
		})
	}
}
