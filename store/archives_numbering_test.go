package store

import (
	"cmp"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// The log may have records of a topic that Java's broker deleted although the archive's last one has expired.
func TestKillHidesNothingBehindAnArchiveThatIsOlderThanTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/store", tiering)
		s.fill("T", "archived", 30)
		require.True(t, s.expire())
		s.bucket.refusing.Store(true)
		s.fill("T", "orphan", 3)
		s.set("Other", "k", "last")
		require.NoError(t, s.Close())
		deleteAsJava(t, disk, "T")

		s = openArchived(t, disk, "/store", tiering)
		want := s.fill("T", "new", 2)
		after, _ := openArchived(t, disk.CloneAll(), "/store", tiering).read("T")
		require.Equal(t, want, after[len(after)-2:])
	})
}

// The tier may end with messages that the failover has lost, in a segment of their own or merged with older ones.
func TestNewMasterContinuesATierThatIsAheadOfItsLog(t *testing.T) {
	for name, merged := range map[string]bool{"apart": false, "merged": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := vfs.NewMem()
				old := openArchived(t, disk, "/old", tiering)
				want := old.fill("T", "a", 3)
				if !merged {
					require.True(t, old.expire())
				}
				for range 5 {
					old.set("Other", "k", strings.Repeat("x", 8000))
				}
				end := old.MaxPhyOffset()
				lost := old.fill("T", "lost", 2)
				old.wait(5 * time.Second)
				if merged {
					require.Len(t, old.segments("T"), 1)
					want = append(want, lost...)
				}
				next := openArchived(t, disk, "/next", tiering)
				next.Follow()
				from := end - end%PhyOffset(old.o.MappedFileSizeCommitLog)
				seg, _ := old.ReadLog(from, 1<<20)
				require.NoError(t, next.AppendLog(from, seg.Bytes[:end-from]))
				seg.Owner.Release()
				next.wait(time.Second)
				require.NoError(t, old.Close())

				require.NoError(t, next.Lead())
				require.EqualValues(t, len(want), next.set("T", "k", "new").QueueOffset)
				require.True(t, next.expire())
				next.requireValues("T", append(want, "new"))
			})
		})
	}
}

// The tier may have messages that an earlier failover has lost, at the offsets of a slave's unconfirmed records.
func TestLostMessagesInTheTierHideNoUnconfirmedRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		first, second := openArchived(t, disk, "/first", tiering), openArchived(t, disk, "/second", tiering)
		want := first.fill("T", "a", 30)
		second.copyLog(first)
		require.True(t, first.expire())
		first.fill("T", "lost", 2)
		first.wait(5 * time.Second)
		require.NoError(t, first.Close())

		require.NoError(t, second.Lead())
		require.True(t, second.expire())
		require.True(t, second.expire())
		confirmed := second.MaxPhyOffset()
		second.bucket.refusing.Store(true)
		want = append(want, second.fill("T", "acknowledged", 3)...)
		third := openArchived(t, disk, "/third", tiering, func(o *Options, _ *testBucket) { o.ConfirmedOnly = true })
		third.copyLog(second)
		require.NoError(t, second.Close())
		third.ConfirmTo(confirmed)
		third.wait(time.Second)

		require.NoError(t, third.Lead())
		want = append(want, third.fill("T", "new", 1)...)
		third.ConfirmTo(third.MaxPhyOffset())
		third.wait(time.Second)
		third.requireValues("T", want)
	})
}

// openWithoutTopic opens a store whose topic T Java's broker has deleted. create makes T again, as an ordinary topic.
func openWithoutTopic(t *testing.T, disk vfs.FS, compact bool) (s archived, create func()) {
	deleteAsJava(t, disk, "T")
	var known atomic.Bool
	s = openArchived(t, disk, "/store", compact, func(o *Options, _ *testBucket) {
		cmp.Or(o.Tier, o.Compaction).Policy = func(string) ArchivePolicy { return ArchivePolicy{Known: known.Load()} }
	})
	synctest.Wait()
	return s, func() { known.Store(true) }
}

func TestTopicMadeAgainTakesNoArchivedOffset(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		s := openArchived(t, disk, "/store", compact)
		s.fill("T", "old", 5)
		require.True(t, s.expire())
		require.NoError(t, s.Close())

		s, create := openWithoutTopic(t, disk, compact)
		create()
		r := s.Put(testMessage("T", 0, "new"))
		if r.Status == ServiceNotAvailable {
			synctest.Wait() // no time passes
			r = s.set("T", "k", "new")
		}
		require.EqualValues(t, 5, r.QueueOffset)

		require.NoError(t, s.DeleteTopic("T"))
		require.Zero(t, s.set("T", "k", "new").QueueOffset, "a deletion that the store knows of holds nothing back")
	})
}

// withStaleListing gives f a new master whose tier is down. Of the values in T it has listed the first ones, the next two
// were uploaded later, from the time since on, and the last is in its log.
func withStaleListing(t *testing.T, f func(t *testing.T, next archived, values []string, listed int, since int64)) {
	for _, listed := range []int{3, 0} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			old := openArchived(t, disk, "/old", tiering)
			values := old.fill("T", "listed", listed)
			require.True(t, old.expire())
			next := openArchived(t, disk, "/next", tiering)
			next.Follow()
			next.wait(time.Second)
			since := time.Now().UnixMilli()
			values = append(values, old.fill("T", "unlisted", 2)...)
			require.True(t, old.expire())
			old.wait(time.Second)
			values = append(values, old.fill("T", "local", 1)...)
			next.bucket.down.Store(true)
			next.copyLog(old)
			require.NoError(t, old.Close())
			require.NoError(t, next.Lead())
			f(t, next, values, listed, since)
		})
	}
}

func TestNewMasterSkipsNothingThatItsListingLacks(t *testing.T) {
	withStaleListing(t, func(t *testing.T, next archived, want []string, listed int, since int64) {
		res := next.get("T", QueueOffset(listed))
		require.EqualValues(t, listed, res.NextOffset)
		require.Equal(t, GetUnavailable, res.Status)
		require.EqualValues(t, listed, next.OffsetByTime("T", 0, since, BoundaryLower))
		require.EqualValues(t, max(listed-1, 0), next.OffsetByTime("T", 0, since-1, BoundaryUpper))
		_, err := next.QueryArchived(nil, "T", "unlisted", 9, 0, math.MaxInt64)
		require.Error(t, err, "a query by key")
		want = append(want, next.fill("T", "new", 1)...)
		next.bucket.down.Store(false)
		next.wait(15 * time.Second)
		next.requireValues("T", want)
	})
}

func TestNewMasterCountsAPurgeAgainOnceItHasListed(t *testing.T) {
	withStaleListing(t, func(t *testing.T, next archived, values []string, _ int, _ int64) {
		last := QueueOffset(len(values) - 1)
		next.SetHorizon("T", Horizon{Before: next.StoreTimeOf("T", 0, last), End: next.MaxPhyOffset()})
		whileDown := next.SkipHidden("T", true)
		next.bucket.down.Store(false)
		next.wait(15 * time.Second)
		require.NoError(t, next.SkipHidden("T", true))
		require.Equal(t, last, next.MinOffset("T", 0))
		require.Error(t, whileDown)
	})
}

// A slave that has had the whole log, and has expired it itself, lacks nothing in its listing.
func TestNewMasterSearchesItsOldListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		old, next := openArchived(t, disk, "/old", tiering), openArchived(t, disk, "/next", tiering)
		old.fill("T", "a", 30)
		for range 5 {
			old.set("Other", "k", strings.Repeat("x", 8000))
		}
		since := time.Now().UnixMilli()
		old.wait(time.Second)
		old.fill("U", "local", 1)
		old.wait(5 * time.Second)
		next.copyLog(old)
		next.expire()
		require.NotZero(t, next.MinPhyOffset())
		require.NoError(t, old.Close())
		next.bucket.down.Store(true)
		require.NoError(t, next.Lead())
		require.EqualValues(t, 30, next.OffsetByTime("T", 0, since, BoundaryLower), "offset by time")
		found, _, _ := next.QueryByKey("U", "local0", 9, 0, math.MaxInt64)
		require.Len(t, found, 1)
		_, err := next.QueryArchived(found, "U", "local0", 9, since, math.MaxInt64)
		require.NoError(t, err, "key query")
		next.SetHorizon("T", Horizon{Before: since, End: next.MaxPhyOffset()})
		require.NoError(t, next.SkipHidden("T", false), "SkipHidden")
	})
}

// The failover lost the only messages of T, which the tier has.
func TestQueueIsNumberedWhileTheTierIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		old := openArchived(t, disk, "/old", tiering)
		old.set("Other", "k", "v")
		next := openArchived(t, disk, "/next", tiering)
		next.copyLog(old)
		require.NoError(t, next.Close())
		old.fill("T", "lost", 2)
		old.wait(5 * time.Second)
		require.NoError(t, old.Close())
		next = openArchived(t, disk, "/next", tiering)
		next.bucket.down.Store(true)
		next.fill("U", "u", 1)
		next.wait(2 * time.Second)
		next.fill("U", "u", 5)
		next.wait(10 * time.Minute)
		require.EqualValues(t, 2, next.set("T", "k", "new").QueueOffset)
	})
}

// A new replica lists the tier before it gets its log. Meanwhile its master may upload and delete a log file.
func TestListingFromBeforeTheLogNumbersNoQueue(t *testing.T) {
	f := func(listed int, downBeforeTheLog bool) {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			old := openArchived(t, disk, "/old", tiering)
			want := old.fill("T", "listed", listed)
			require.True(t, old.expire())
			next := openArchived(t, disk, "/next", tiering)
			next.Follow()
			next.wait(time.Second)
			want = append(want, old.fill("T", "unlisted", 5)...)
			require.True(t, old.expire())
			next.bucket.down.Store(downBeforeTheLog)
			next.copyLog(old)
			next.wait(time.Second)
			require.NoError(t, old.Close())
			next.bucket.down.Store(true)
			require.NoError(t, next.Lead())

			end := QueueOffset(len(want))
			require.Equal(t, end, next.get("T", end).NextOffset)
			next.wait(time.Minute)
			require.Equal(t, ServiceNotAvailable, next.Put(testMessage("T", 0, "early")).Status)
			next.bucket.down.Store(false)
			next.wait(time.Minute)
			require.Equal(t, end, next.set("T", "k", "new").QueueOffset)
			next.wait(time.Minute)
			next.requireValues("T", append(want, "new"))
		})
	}
	for _, listed := range []int{0, 3} {
		f(listed, false)
		f(listed, true)
	}
}

// requireHeldBackUntilListed is for a master whose tier is down, and whose queue of T ends at end.
func (s archived) requireHeldBackUntilListed(end QueueOffset) {
	res := s.get("T", end)
	require.Equal(s.t, GetUnavailable, res.Status)
	require.Equal(s.t, end, res.NextOffset)
	require.Error(s.t, s.get("T", 0).Err)
	require.Equal(s.t, ServiceNotAvailable, s.Put(testMessage("T", 0, "early")).Status)
	s.bucket.down.Store(false)
	s.wait(time.Minute)
	require.Equal(s.t, end, s.set("T", "k", "new").QueueOffset)
}

func tierDown(_ *Options, b *testBucket) { b.down.Store(true) }

func TestListingFromBeforeADroppedLogNumbersNoQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		old := openArchived(t, disk, "/old", tiering)
		old.fill("T", "listed", 3)
		require.True(t, old.expire())
		next := openArchived(t, disk, "/next", tiering)
		next.copyLog(old)
		next.wait(5 * time.Minute) // it lists rarely now
		old.fill("T", "unlisted", 5)
		for range 3 {
			old.set("Other", "k", strings.Repeat("x", 8000))
		}
		next.copyLog(old)
		old.DeleteExpiredFiles()
		old.wait(30 * time.Second)
		next.bucket.down.Store(true)
		require.NoError(t, next.DropLog(true))
		next.copyLog(old)
		require.NoError(t, old.Close())
		require.NoError(t, next.Lead())
		next.requireHeldBackUntilListed(8)
	})
}

func TestListingOfAnEmptyMasterNumbersNoLaterLog(t *testing.T) {
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			old, next := openArchived(t, disk, "/old", tiering), openArchived(t, disk, "/next", tiering)
			next.bucket.down.Store(true)
			next.Follow()
			old.fill("T", "a", 5)
			require.True(t, old.expire())
			next.copyLog(old)
			require.NoError(t, old.Close())
			require.NoError(t, next.Lead())
			if restart {
				require.NoError(t, next.Close())
				next = openArchived(t, disk, "/next", tiering, tierDown)
			}
			next.requireHeldBackUntilListed(5)
		})
	}
}

// leadBehindTheTier returns a new master. Only the tier knows that T ends at 5.
func leadBehindTheTier(t *testing.T, disk vfs.FS, change ...func(*Options, *testBucket)) archived {
	old := openArchived(t, disk, "/old", tiering)
	old.fill("T", "a", 5)
	require.True(t, old.expire())
	next := openArchived(t, disk, "/next", tiering, change...)
	next.copyLog(old)
	next.wait(5500 * time.Millisecond) // the log is flushed
	require.NoError(t, old.Close())
	require.NoError(t, next.Lead())
	synctest.Wait()
	return next
}

func TestPowerCutAfterNumberingGivesNoOffsetAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		leadBehindTheTier(t, disk)
		for seed := range uint64(4) {
			s := openArchived(t, disk.CrashClone(seed), "/next", tiering, tierDown)
			require.EqualValues(t, 5, s.set("T", "k", "new").QueueOffset)
		}
	})
}

// The numbering makes a queue first, and then gives it its end. POP must not take a message for gone in between.
func TestQueueThatIsBeingNumberedHasLostNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		next := leadBehindTheTier(t, vfs.NewMem(), tierDown)
		next.queues.Open("T", 0)
		require.Error(t, next.get("T", 0).Err)
		res := next.get("T", 3)
		require.Equal(t, GetUnavailable, res.Status)
		require.EqualValues(t, 3, res.NextOffset)
	})
}

// joinBeforeAnUpload returns a slave whose log begins behind the values of T. The last two were uploaded after its listing.
func joinBeforeAnUpload(t *testing.T, disk vfs.FS, listed int, restart bool) (next archived, values []string) {
	old := openArchived(t, disk, "/old", tiering)
	values = old.fill("T", "listed", listed)
	old.wait(5 * time.Second)
	old.bucket.refusing.Store(true)
	values = append(values, old.fill("T", "unlisted", 2)...)
	for range 5 {
		old.set("Other", "k", strings.Repeat("x", 8000))
	}
	next = openArchived(t, disk, "/next", tiering)
	next.Follow()
	from := old.MaxPhyOffset() - old.MaxPhyOffset()%PhyOffset(old.LogFileBytes())
	seg, _ := old.ReadLog(from, 1<<20)
	require.NoError(t, next.AppendLog(from, seg.Bytes))
	seg.Owner.Release()
	if next.wait(time.Second); restart {
		require.NoError(t, next.Close())
		var err error
		next.MessageStore, err = Open(next.options)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, next.Close()) })
		next.Follow()
		require.NoError(t, next.Start())
	}
	old.bucket.refusing.Store(false)
	old.wait(10 * time.Second)
	require.NoError(t, old.Close())
	return next, values
}

func TestNewMasterContinuesBehindUploadsSinceItsListing(t *testing.T) {
	for _, listed := range []int{0, 3} {
		for _, restart := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				next, want := joinBeforeAnUpload(t, vfs.NewMem(), listed, restart)
				next.bucket.observe.Store(new(func(string, string) { <-time.After(time.Second) }))
				require.NoError(t, next.Lead())
				require.EqualValues(t, len(want), next.set("T", "k", "new").QueueOffset)
				next.bucket.observe.Store(nil)
				require.True(t, next.expire())
				next.requireValues("T", append(want, "new"))
			})
		}
	}
}

func TestOnlyQueueEndsStandInForATierThatIsDown(t *testing.T) {
	for snapshot, want := range map[bool]PutStatus{false: ServiceNotAvailable, true: PutOK} {
		synctest.Test(t, func(t *testing.T) {
			next, values := joinBeforeAnUpload(t, vfs.NewMem(), 3, false)
			if snapshot {
				require.NoError(t, next.ContinueQueues([]QueueEnd{{"T", 0, QueueOffset(len(values))}}, next.MaxPhyOffset()))
				require.NoError(t, next.Backfill().QueueEndsKnown(next.MaxPhyOffset()))
			}
			next.bucket.down.Store(true)
			began := time.Now()
			require.NoError(t, next.Lead())
			require.Equal(t, map[bool]time.Duration{false: 5 * time.Second}[snapshot], time.Since(began))
			next.wait(time.Hour)
			for _, topic := range []string{"T", "U"} {
				require.Equal(t, want, next.Put(testMessage(topic, 0, "new")).Status)
			}
		})
	}
}
