package store

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

func keepingAll(o *Options, _ *testBucket) {
	o.Compaction.Policy = func(topic string) ArchivePolicy {
		return ArchivePolicy{Known: true, Selected: topic == "T" || topic == "U", Whole: true}
	}
}

// lateReplica has the log and the queue ends of master, and nothing of its archive.
func lateReplica(master archived, disk *vfs.MemFS, change ...func(*Options, *testBucket)) archived {
	s := openArchived(master.t, disk, "/s", compacting, slices.Insert(change, 0, keepingAll)...)
	s.Backfill()
	s.copyLog(master)
	require.NoError(s.t, s.ContinueQueues(slices.Collect(master.QueueEnds), s.MaxPhyOffset()))
	require.NoError(s.t, s.Backfill().QueueEndsKnown(s.MaxPhyOffset()))
	return s
}

// wantsOf lists the source in pages of two offers.
func (s archived) wantsOf(source archived) []ArchiveWant {
	var listing ArchiveListing
	for page := []ArchiveOffer{{}}; len(page) > 0; {
		var err error
		page, err = source.Backfill().Offers(page[len(page)-1], 2)
		require.NoError(s.t, errors.Join(err, listing.Add(page)))
	}
	wants, err := s.Backfill().Plan(&listing)
	require.NoError(s.t, err)
	return wants
}

func (s archived) take(source archived, w ArchiveWant, salvage bool) error {
	object, err := source.Backfill().ReadSegment(w.Segment(), 0, w.Size())
	require.NoError(s.t, err)
	return s.Backfill().Take(w, object, salvage)
}

func TestBackfillSurvivesAPowerCutAfterEachSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, disk := openArchived(t, vfs.NewMem(), "/s", compacting, keepingAll), vfs.NewMem()
		inT, inU := master.fill("T", "t", 60), master.fill("U", "u", 20)
		require.True(t, master.expire())
		s := lateReplica(master, disk)
		require.NoError(t, s.Flush())
		for left := len(master.segments("T")) + len(master.segments("U")); left > 0; left-- {
			wants := s.wantsOf(master)
			require.Len(t, wants, left)
			require.Equal(t, GetUnavailable, s.get("U", 19).Status)
			require.NoError(t, s.take(master, wants[0], false))
			disk = disk.CrashClone(uint64(left))
			s = openArchived(t, disk, "/s", compacting, keepingAll)
			require.True(t, s.Backfill().Gap().Archive)
		}
		require.NoError(t, s.Backfill().Close(s.Backfill().Gap()))
		s = openArchived(t, disk.CrashClone(1), "/s", compacting, keepingAll)
		require.Zero(t, s.Backfill().Gap())
		require.Equal(t, master.requireValues("T", inT), s.requireValues("T", inT), "the ids stay")
		s.requireValues("U", inU)
	})
}

func TestBackfillTakesDamageOnlyWhenAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		master := openArchived(t, disk, "/s", compacting, keepingAll)
		values := master.fill("T", "t", 5)
		require.True(t, master.expire())
		require.NoError(t, disk.Corrupt(master.segments("T")[0], 150, 1, func(b []byte) { b[0] ^= 1 }))
		s := lateReplica(master, vfs.NewMem())
		w := s.wantsOf(master)[0]
		require.True(t, IsCorrupt(s.take(master, w, false)))
		require.NoError(t, s.take(master, w, true))
		s.requireValues("T", values[1:])
	})
}

// Pulls pass over a hole of their source, and the segment that is made of them hides it.
func TestBackfillFindsAHoleInsideAPulledSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master := openArchived(t, vfs.NewMem(), "/s", compacting, keepingAll)
		values := master.fill("T", "t", 5)
		require.True(t, master.expire())
		s := lateReplica(master, vfs.NewMem())
		require.NoError(t, s.FetchCompacted("T", 0, 0, 5, s.MaxPhyOffset(), func(int64) ([]byte, int64, error) {
			res := master.get("T", 3)
			return res.Messages.AppendTo(nil), 5, nil
		}))
		require.NoError(t, s.Backfill().Close(s.Backfill().Gap()))
		require.Empty(t, master.wantsOf(s))
		require.True(t, s.wantsOf(master)[0].Missing, "the replica must not lead meanwhile")
		w := s.wantsOf(master)[0]
		require.NoError(t, s.Backfill().Take(w, make([]byte, w.Size()), true))
		require.False(t, s.wantsOf(master)[0].Missing, "nor wait for what is damaged everywhere")
		require.NoError(t, s.take(master, s.wantsOf(master)[0], false))
		s.requireValues("T", values)
	})
}

func TestUnreadableOrOlderMarkerIsAWholeGap(t *testing.T) {
	for _, name := range []string{"/s/tiered.partial", "/s/logGap"} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			s := openArchived(t, disk, "/s", tiering)
			s.fill("T", "t", 1)
			require.True(t, s.expire())
			want := LogGap{End: s.MinPhyOffset(), QueueEnds: true, Archive: true}
			require.NoError(t, vfs.WriteFileAtomic(disk, name, nil, false))
			for range 2 {
				require.NoError(t, s.Close())
				s = openArchived(t, disk, "/s", tiering)
				require.Equal(t, want, s.Backfill().Gap(), name)
			}
		})
	}
}

func TestTopicThatIsSelectedWhileItsFileIsKeptIsArchived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var selected atomic.Bool
		s := openArchived(t, vfs.NewMem(), "/s", compacting, func(o *Options, _ *testBucket) {
			o.Compaction.Policy = func(topic string) ArchivePolicy {
				return ArchivePolicy{Known: true, Selected: topic == "T" && selected.Load(), Whole: true}
			}
		})
		values := s.fill("T", "t", 5)
		s.SetRetention(func(PhyOffset, bool) (int, error) { return 1, nil })
		require.False(t, s.expire())
		selected.Store(true)
		s.SetRetention(func(PhyOffset, bool) (int, error) { return 0, nil })
		require.True(t, s.expire())
		s.requireValues("T", values)
	})
}

func TestNobodySkipsWhatATierThatIsDownMayHaveFromEarlier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", tiering)
		values := s.fill("T", "t", 5)
		require.True(t, s.expire())
		require.NoError(t, s.Close())
		s = openArchived(t, disk, "/s", tiering, func(o *Options, b *testBucket) {
			b.down.Store(true)
			o.Tier.Policy = func(topic string) ArchivePolicy { return ArchivePolicy{Known: true, Outlasts: topic == "T"} }
		})
		require.Equal(t, GetUnavailable, s.get("T", 0).Status)
		s.bucket.down.Store(false)
		s.wait(time.Minute)
		s.requireValues("T", values)
	})
}

// A salvaged or repaired segment has valid checksums, and lacks records.
func TestBackfillMendsASalvagedSegmentAndDoesNotSpreadIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master := openArchived(t, vfs.NewMem(), "/s", compacting, keepingAll)
		values := master.fill("T", "t", 5)
		require.True(t, master.expire())
		salvaged, partial := lateReplica(master, vfs.NewMem()), lateReplica(master, vfs.NewMem())
		w := salvaged.wantsOf(master)[0]
		object, err := master.Backfill().ReadSegment(w.Segment(), 0, w.Size())
		require.NoError(t, err)
		object[150] ^= 1
		require.NoError(t, salvaged.Backfill().Take(w, object, true))

		partial.pullFrom(master, 2)
		require.NoError(t, partial.take(salvaged, partial.wantsOf(salvaged)[0], false))
		partial.requireValues("T", values)

		for _, w := range salvaged.wantsOf(master) {
			require.NoError(t, salvaged.take(master, w, false))
		}
		salvaged.requireValues("T", values)
		require.Empty(t, salvaged.wantsOf(master))
	})
}

// pullFrom copies the first offsets of T as from a master that lists no segments.
func (s archived) pullFrom(master archived, end QueueOffset) {
	require.NoError(s.t, s.FetchCompacted("T", 0, 0, end, s.MaxPhyOffset(), func(at int64) ([]byte, int64, error) {
		res := master.get("T", QueueOffset(at))
		return res.Messages.AppendTo(nil), int64(res.NextOffset), nil
	}))
}

// The topic was deleted and filled to the same length during an absence, which compacted segments do not show.
func TestPullsReplaceACompactedQueueFromBeforeTheGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, master := openArchived(t, vfs.NewMem(), "/s", compacting), openArchived(t, vfs.NewMem(), "/s", compacting)
		s.fill("T", "old", 5)
		values := master.fill("T", "new", 5)
		require.True(t, s.expire() && master.expire())
		fill := s.Backfill()
		s.Follow()
		require.NoError(t, s.DropLog(false))
		s.copyLog(master)
		require.NoError(t, s.ContinueQueues(slices.Collect(master.QueueEnds), s.MaxPhyOffset()))
		s.pullFrom(master, 5)
		require.NoError(t, fill.Close(fill.Gap()))
		s.requireValues("T", values)
	})
}

// The topic was deleted during an absence. Its successor was purged, which also covers the times of the old segments.
func TestSegmentsFromBeforeTheGapHideNoMessageOfANewTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openArchived(t, vfs.NewMem(), "/s", compacting, keepingAll)
		s.fill("T", "old", 5)
		require.True(t, s.expire())
		master := openArchived(t, vfs.NewMem(), "/s", compacting, keepingAll)
		master.fill("Other", "o", 200)
		purge := Horizon{Before: time.Now().UnixMilli(), End: master.MaxPhyOffset()}
		values := master.fill("T", "new", 5)
		require.True(t, master.expire())
		fill := s.Backfill()
		s.Follow()
		require.NoError(t, s.DropLog(false))
		s.copyLog(master)
		require.NoError(t, s.ContinueQueues(slices.Collect(master.QueueEnds), s.MaxPhyOffset()))
		require.NoError(t, fill.QueueEndsKnown(s.MaxPhyOffset()))
		s.SetHorizon("T", purge)
		require.Error(t, s.SkipHidden("T", true), "it has to be repeated")

		offers, err := master.Backfill().Offers(ArchiveOffer{}, 100)
		var listing ArchiveListing
		require.NoError(t, errors.Join(err, listing.Add(offers), fill.Prune(fill.Gap(), &listing)))
		s.takeAll(master)
		require.NoError(t, errors.Join(fill.Close(fill.Gap()), s.SkipHidden("T", true)))
		s.requireValues("T", values)
	})
}

// The slave has listed the tier before its absence, in which the topic was deleted, made again and purged.
func TestTierListingFromBeforeTheGapHidesNoMessageOfANewTopic(t *testing.T) {
	for _, answeredLate := range []bool{false, true} {
		t.Run(fmt.Sprint("answered late=", answeredLate), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { listBeforeTheGap(t, answeredLate) })
		})
	}
}

func listBeforeTheGap(t *testing.T, answeredLate bool) {
	s := openArchived(t, vfs.NewMem(), "/s", tiering)
	s.fill("T", "old", 5)
	require.True(t, s.expire())
	answer := make(chan struct{})
	if answeredLate {
		s.bucket.listed.Store(new(func() { <-answer }))
	}
	s.Follow()
	s.wait(time.Minute)
	master := openArchived(t, vfs.NewMem(), "/s", tiering)
	master.fill("Other", "o", 200)
	purge := Horizon{Before: time.Now().UnixMilli(), End: master.MaxPhyOffset()}
	values := master.fill("T", "new", 5)
	require.True(t, master.expire())
	s.bucket.FS = master.bucket.FS // they share a bucket
	s.bucket.down.Store(true)
	fill := s.Backfill()
	require.NoError(t, s.DropLog(false))
	s.copyLog(master)
	require.NoError(t, s.ContinueQueues(slices.Collect(master.QueueEnds), s.MaxPhyOffset()))
	require.NoError(t, fill.QueueEndsKnown(s.MaxPhyOffset()))
	close(answer)
	synctest.Wait()
	s.SetHorizon("T", purge)
	early := s.SkipHidden("T", true)

	s.bucket.down.Store(false)
	require.NoError(t, fill.Close(fill.Gap()))
	s.wait(time.Hour)
	require.NoError(t, s.SkipHidden("T", true))
	s.requireValues("T", values)
	require.Error(t, early, "it has to be repeated")
}

// Nobody calls the result of Repairs while a third member is away.
func TestReplacedSegmentWaitsForNoOtherMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, disk := openArchived(t, vfs.NewMem(), "/s", compacting, keepingAll), vfs.NewMem()
		values := master.fill("T", "t", 5)
		require.True(t, master.expire())
		s := lateReplica(master, disk)
		require.NoError(t, s.take(master, s.wantsOf(master)[0], false))
		require.NoError(t, s.Backfill().Close(s.Backfill().Gap()))
		synctest.Wait()
		s.Backfill().RepairIf(func() bool { return true })
		require.NoError(t, disk.Corrupt(s.segments("T")[0], 150, 1, func(b []byte) { b[0] ^= 1 }))
		require.Equal(t, GetUnavailable, s.get("T", 0).Status)
		require.NoError(t, s.take(master, s.wantsOf(master)[0], false))
		s.requireValues("T", values)
		_, err := s.SearchByTime("T", 0, 0, BoundaryLower)
		require.NoError(t, err)
	})
}

// A release that keeps no inventory has run in between, and has left a hole.
func TestOutdatedInventoryProvesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", compacting, keepingAll)
		s.fill("T", "t", 5)
		_, err := s.Backfill().SaveInventory()
		require.NoError(t, err)
		require.NoError(t, s.Close())
		s = openArchived(t, disk, "/s", compacting, keepingAll) // without a call of Backfill
		require.True(t, s.expire())
		require.True(t, s.Backfill().Intact())
		require.NoError(t, s.Close())
		require.NoError(t, disk.Remove(s.segments("T")[0]))
		s = openArchived(t, disk, "/s", compacting, keepingAll)
		synctest.Wait()
		require.False(t, s.Backfill().Intact())
	})
}

func TestRetentionKeepsTheInventoryCurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		unarchived := func(o *Options, _ *testBucket) {
			o.Compaction.Policy = func(string) ArchivePolicy { return ArchivePolicy{Known: true, Outlasts: true} }
		}
		s := openArchived(t, disk, "/s", compacting, unarchived)
		s.fill("T", "t", 5)
		_, err := s.Backfill().SaveInventory()
		require.NoError(t, err)
		require.True(t, s.expire())
		s = openArchived(t, disk.CrashClone(1), "/s", compacting, unarchived)
		synctest.Wait()
		require.True(t, s.Backfill().Intact())
	})
}

func TestRetentionAddsNewSegmentsToTheInventory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", compacting, keepingAll)
		s.fill("T", "t", 5)
		_, err := s.Backfill().SaveInventory()
		require.NoError(t, err)
		require.True(t, s.expire())
		require.NoError(t, s.Close())
		require.NoError(t, disk.Remove(s.segments("T")[0]))
		s = openArchived(t, disk, "/s", compacting, keepingAll)
		synctest.Wait()
		require.False(t, s.Backfill().Intact())
	})
}
