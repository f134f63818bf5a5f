package store

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// count counts the requests of one kind from now on.
func (b *testBucket) count(op string) *atomic.Int32 {
	n, before := new(atomic.Int32), b.observe.Load()
	observe := func(seen, name string) {
		if before != nil {
			(*before)(seen, name)
		}
		if seen == op {
			n.Add(1)
		}
	}
	b.observe.Store(&observe)
	return n
}

func reserving(d time.Duration) func(*Options, *testBucket) {
	return func(o *Options, _ *testBucket) {
		o.Tier.Policy = func(topic string) ArchivePolicy {
			return ArchivePolicy{Known: true, Selected: topic == "T", Reserve: d}
		}
	}
}

func TestTierBacksOffAndListsNothing(t *testing.T) {
	f := func(fault func(*testBucket) *atomic.Bool) {
		synctest.Test(t, func(t *testing.T) {
			s := openArchived(t, vfs.NewMem(), "/s", tiering, reserving(10*time.Minute))
			want := s.fill("T", "a", 2)
			s.wait(5 * time.Second)
			lists, puts := s.bucket.count("list"), s.bucket.count("put")
			fault(s.bucket).Store(true)
			want = append(want, s.fill("T", "b", 200)...)
			s.wait(2 * time.Minute)
			require.Zero(t, lists.Load())
			require.LessOrEqual(t, puts.Load(), int32(10))
			require.Contains(t, s.RuntimeInfo()["tieredState"], "failing")
			fault(s.bucket).Store(false)
			s.wait(time.Minute)
			require.True(t, s.expire())
			s.requireValues("T", want)
			s.wait(11 * time.Minute)
			require.Empty(t, s.segments("T"), "an object that was forgotten would not expire")
			require.Zero(t, lists.Load())
		})
	}
	f(func(b *testBucket) *atomic.Bool { return &b.refusing })
	f(func(b *testBucket) *atomic.Bool { return &b.unanswered })
}

// The work between two attempts to delete a log file succeeds, because it does not need what fails.
func TestArchiveFailsForAsLongAsItHoldsALogFile(t *testing.T) {
	const interval = 2 * time.Minute
	expiring := func(o *Options, _ *testBucket) { o.DeleteAtAnyHour, o.CleanResourceInterval = true, interval }
	requireFailing := func(s archived, key, cause string, between func()) {
		s.wait(interval)
		for range 3 * interval / (5 * time.Second) {
			between()
			s.wait(5 * time.Second)
			require.Contains(s.t, s.RuntimeInfo()[key], cause)
		}
		require.Zero(s.t, s.MinPhyOffset())
	}
	f := func(name string, compact bool, run func(s archived)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { run(openArchived(t, vfs.NewMem(), "/s", compact, expiring)) })
		})
	}
	unreadable := func(s archived, between func()) {
		s.bucket.denyingReads.Store(true)
		requireFailing(s, "tieredState", "AccessDenied", between)
		s.bucket.denyingReads.Store(false)
		s.wait(interval)
		require.NotZero(s.t, s.MinPhyOffset())
		require.Equal(s.t, "ready", s.RuntimeInfo()["tieredState"])
	}
	f("idle master", tiering, func(s archived) {
		s.fill("T", "a", 60)
		unreadable(s, func() {})
	})
	f("master that uploads", tiering, func(s archived) {
		s.fill("T", "a", 60)
		unreadable(s, func() { s.set("U", "k", "v") })
	})
	f("slave", tiering, func(s archived) {
		master := openArchived(s.t, s.options.FS, "/m", tiering)
		master.fill("T", "a", 60)
		s.copyLog(master)
		unreadable(s, func() {})
	})
	f("local archive", compacting, func(s archived) {
		s.fill("T", "a", 60)
		require.True(s.t, s.expire())
		s.bucket.refusing.Store(true)
		first := s.set("T", "first", "v")
		s.fill("T", "b", 60)
		s.wait(interval)
		for range 3 * interval / (5 * time.Second) {
			s.wait(5 * time.Second)
			require.Contains(s.t, s.RuntimeInfo()["compactedState"], "SlowDown")
		}
		require.LessOrEqual(s.t, s.MinPhyOffset(), first.PhyOffset)
	})
	f("empty local archive whose file is no longer due", compacting, func(s archived) {
		s.bucket.refusing.Store(true)
		s.fill("T", "a", 60)
		requireFailing(s, "compactedState", "SlowDown", func() {})
		o := s.options
		o.FileReservedTime = 72 * time.Hour
		s.Reconfigure(o)
		s.bucket.refusing.Store(false)
		s.wait(2 * interval)
		require.Equal(s.t, "ready", s.RuntimeInfo()["compactedState"])
	})
	f("file that is no longer due", tiering, func(s archived) {
		s.fill("T", "a", 60)
		s.bucket.denyingReads.Store(true)
		requireFailing(s, "tieredState", "AccessDenied", func() {})
		o := s.options
		o.FileReservedTime = 72 * time.Hour
		s.Reconfigure(o)
		s.wait(2 * interval)
		require.Equal(s.t, "ready", s.RuntimeInfo()["tieredState"])
	})
}

func TestFailedDeletionsAreRepeatedWithoutAListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openArchived(t, vfs.NewMem(), "/s", tiering, reserving(time.Minute))
		s.fill("T", "a", 60)
		require.True(t, s.expire())
		lists := s.bucket.count("list")
		s.bucket.refusing.Store(true)
		s.wait(2 * time.Minute)
		require.NotEmpty(t, s.segments("T"))
		s.bucket.refusing.Store(false)
		s.wait(time.Minute)
		require.Empty(t, s.segments("T"))
		require.Zero(t, lists.Load())
	})
}

func TestSlaveListsOnlyForWhatItLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		master := openArchived(t, disk, "/m", tiering)
		slave := openArchived(t, disk, "/s", tiering)
		want := master.fill("T", "m", 400)
		slave.copyLog(master)
		lists := slave.bucket.count("list")
		slave.wait(10 * time.Minute)
		require.Zero(t, lists.Load())
		slave.expire()
		require.NotZero(t, slave.MinPhyOffset())
		slave.requireValues("T", want)
		require.Equal(t, "0", slave.RuntimeInfo()["tieredWrittenBytes"])
		require.EqualValues(t, 1, lists.Load(), "one listing serves all files")
		slave.wait(10 * time.Minute)
		require.LessOrEqual(t, lists.Load(), int32(4))
	})
}

func TestRoomIsNoticedWhileALogFileWaitsForTheTier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", tiering)
		s.bucket.down.Store(true)
		for range 4 {
			s.set("T", "k", strings.Repeat("x", 8000))
		}
		disk.SetUsage(new(vfs.NewDiskUsage(100<<30, 7<<30, 7<<30)))
		s.wait(1500 * time.Millisecond)
		require.False(t, s.CanLead())
		disk.SetUsage(nil)
		s.wait(time.Second)
		require.True(t, s.CanLead())
	})
}
