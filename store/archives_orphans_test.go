package store

import (
	"cmp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// leaveOrphans stops a store that has two messages of T in its archive, and three in a log file that is not among the last.
// It returns the place of a record before the three, in that file.
func leaveOrphans(t *testing.T, disk vfs.FS, compact bool) (before int64) {
	s := openArchived(t, disk, "/store", compact)
	if compact { // where a broker has its bucket
		require.NoError(t, vfs.MkdirAllSync(disk, "/store/"+CompactedDir))
	}
	s.fill("T", "archived", 2)
	require.True(t, s.expire())
	s.bucket.refusing.Store(true)
	before = int64(s.set("Other", "k", strings.Repeat("x", 8000)).PhyOffset)
	s.fill("T", "orphan", 3)
	require.Equal(t, logFile(PhyOffset(before)), logFile(s.MaxPhyOffset()))
	for range 10 {
		s.set("Other", "k", strings.Repeat("x", 8000))
	}
	require.NoError(t, s.Close())
	return before
}

func TestOldOrphansHideNoNewMessage(t *testing.T) {
	for _, restart := range []bool{false, true} {
		inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
			leaveOrphans(t, disk, compact)
			s, create := openWithoutTopic(t, disk, compact)
			if restart {
				require.NoError(t, s.Close())
				s = openArchived(t, disk, "/store", compact)
			}
			create()
			s.wait(2 * time.Second)
			s.bucket.refusing.Store(true)
			want := s.fill("T", "new", 2)

			after, _ := openArchived(t, disk.CloneAll(), "/store", compact).read("T")
			require.Equal(t, want, after[len(after)-2:], "after a kill")
			replica := openArchived(t, disk, "/replica", compact)
			replica.copyLog(s)
			after, _ = replica.read("T")
			require.Equal(t, want, after[len(after)-2:], "on a new replica")
		})
	}
}

// withUnreadableLog gives f a store whose search for orphans fails until mend is called.
func withUnreadableLog(t *testing.T, f func(t *testing.T, s archived, mend func())) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		bad := leaveOrphans(t, disk, compact)
		deleteAsJava(t, disk, "T")
		var known, mended atomic.Bool
		s := openArchived(t, disk, "/store", compact, func(o *Options, b *testBucket) {
			b.down.Store(true) // the search begins with the first listing
			o.ScrubBytesPerSecond = 0
			cmp.Or(o.Tier, o.Compaction).Policy = func(string) ArchivePolicy { return ArchivePolicy{Known: known.Load()} }
		})
		synctest.Wait()
		// Memory cannot fault, so the search meets damage and fails to read its way past.
		damageEnd, mf := s.cl.DamageEnd, s.cl.Files.Find(bad)
		s.cl.DamageEnd = func(from, to int64) (int64, error) {
			if !mended.Load() {
				return 0, syscall.EIO
			}
			return damageEnd(from, to)
		}
		require.NoError(t, disk.Corrupt(mf.Path, bad-mf.FileFrom+4, 1, func(b []byte) { b[0] ^= 0xff }))
		known.Store(true)
		s.bucket.down.Store(false)
		s.wait(10 * time.Second)
		f(t, s, func() { mended.Store(true) })
	})
}

func TestQueueWaitsForTheSearchOfItsOrphans(t *testing.T) {
	withUnreadableLog(t, func(t *testing.T, s archived, mend func()) {
		s.Follow()
		require.NoError(t, s.Lead())
		require.Equal(t, ServiceNotAvailable, s.Put(testMessage("T", 0, "early")).Status)
		res := s.get("T", 5)
		require.Equal(t, GetUnavailable, res.Status)
		require.ErrorContains(t, res.Err, "the next offset of T/0 is unknown")
		require.EqualValues(t, 5, res.NextOffset, "a consumer stays where it is")
		s.set("U", "k", "other queues go on")
		mend()
		s.wait(5 * time.Second)
		require.EqualValues(t, 5, s.set("T", "k", "new").QueueOffset)
	})
}

func TestUnreadableFileHoldsAQueueBackUntilItIsRemedied(t *testing.T) {
	f := func(want QueueOffset, remedy func(s archived, mend func())) {
		withUnreadableLog(t, func(t *testing.T, s archived, mend func()) {
			s.wait(10 * time.Minute)
			put := s.Put(testMessage("T", 0, "early"))
			require.Equal(t, ServiceNotAvailable, put.Status)
			require.ErrorContains(t, put.Err, syscall.EIO.Error())
			require.ErrorIs(t, put.Err, ErrQueueBlocked)
			require.ErrorContains(t, put.Err, "delete the topic")
			s.set("U", "k", "other queues go on")
			remedy(s, mend)
			s.wait(5 * time.Second)
			require.Equal(t, want, s.set("T", "k", "new").QueueOffset)
		})
	}
	f(5, func(_ archived, mend func()) { mend() })
	f(0, func(s archived, _ func()) { require.NoError(s.t, s.DeleteTopic("T")) })
	f(2, func(s archived, _ func()) { require.True(s.t, s.expire()) })
}

func TestTopicMadeAgainWaitsForATierThatIsDownSinceALaterStart(t *testing.T) {
	f := func(check func(reopen func() archived, disk vfs.FS)) {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			leaveOrphans(t, disk, tiering)
			s, _ := openWithoutTopic(t, disk, tiering)
			s.wait(5 * time.Second)
			require.NoError(t, s.Close())
			check(func() archived { return openArchived(t, disk, "/store", tiering, tierDown) }, disk)
		})
	}
	f(func(reopen func() archived, _ vfs.FS) {
		s := reopen()
		s.wait(10 * time.Minute)
		s.set("U", "k", "other queues go on")
		s.requireHeldBackUntilListed(5)
	})
	f(func(reopen func() archived, _ vfs.FS) {
		s := reopen()
		require.NoError(s.t, s.DeleteTopic("T"))
		require.Zero(s.t, s.set("T", "k", "new").QueueOffset)
	})
	for _, text := range []string{"numbered\n", `{"T/0":`} { // of format version 3, and damaged
		f(func(reopen func() archived, disk vfs.FS) {
			err := vfs.WriteFileAtomic(disk, "/store/"+TierUsedFile, []byte(text), false)
			s := reopen()
			require.NoError(s.t, err)
			s.requireHeldBackUntilListed(5)
		})
	}
}

func TestListingFromBeforeJavaNumbersNoQueue(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		leaveOrphans(t, disk, compact)
		deleteAsJava(t, disk, "T")
		openArchived(t, disk, "/store", compact, tierDown).requireHeldBackUntilListed(5)
	})
}

func TestWholeLogDoesNotStandInForTheTierAfterJava(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/store", tiering)
		s.fill("T", "archived", 5)
		s.set("Other", "k", "last")
		s.wait(5 * time.Second)
		require.NoError(t, s.Close())
		deleteAsJava(t, disk, "T")
		openArchived(t, disk, "/store", tiering, tierDown).requireHeldBackUntilListed(5)
	})
}

// Before format version 3, nothing noted where Java's log had ended.
func TestOrphansAreFoundWithoutTheEndOfJavasLog(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		leaveOrphans(t, disk, compact)
		s, _ := openWithoutTopic(t, disk, compact)
		require.NoError(t, s.Close())
		for _, suffix := range []string{"", ".bak", ".crc"} {
			require.NoError(t, disk.Remove("/store/javaLog.json"+suffix))
		}
		require.EqualValues(t, 5, openArchived(t, disk, "/store", compact).set("T", "k", "new").QueueOffset)
	})
}

func TestCloseEndsTheSearchForOrphans(t *testing.T) {
	withUnreadableLog(t, func(t *testing.T, s archived, _ func()) {
		began := time.Now()
		require.NoError(t, s.Close())
		require.Zero(t, time.Since(began))
	})
}

// Another replica has filled the tier, while this one has only ever run Java.
func TestFirstStartWithATierSearchesForOrphans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		leaveOrphans(t, disk, tiering)
		deleteAsJava(t, disk, "T")
		require.NoError(t, disk.Remove("/store/"+TierUsedFile))
		require.EqualValues(t, 5, openArchived(t, disk, "/store", tiering).set("T", "k", "new").QueueOffset)
	})
}
