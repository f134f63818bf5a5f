package store

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// replicaWithBadSector has copied the archive of master, and has failed to read the first segment of T since.
func replicaWithBadSector(master archived, policy func(*Options, *testBucket)) (s archived, heal func()) {
	t, disk := master.t, vfs.NewMem()
	s = lateReplica(master, disk, policy)
	s.takeAll(master)
	require.NoError(t, s.Backfill().Close(s.Backfill().Gap()))
	file := s.segments("T")[0]
	require.NoError(t, disk.Spoil(file, 0))
	s.wait(10 * time.Minute) // empties the cache
	require.Equal(t, GetUnavailable, s.get("T", 0).Status)
	return s, func() { require.NoError(t, disk.Spoil(file)) }
}

func (s archived) takeAll(source archived) {
	for _, w := range s.wantsOf(source) {
		require.NoError(s.t, s.take(source, w, false))
	}
}

// eachPolicy gives a test a master with archived messages, which it keeps whole or compacts.
func eachPolicy(t *testing.T, test func(master archived, values []string, policy func(*Options, *testBucket))) {
	compacted := func(o *Options, _ *testBucket) {
		o.Compaction.Policy = func(topic string) ArchivePolicy { return ArchivePolicy{Known: true, Selected: topic == "T"} }
	}
	for name, policy := range map[string]func(*Options, *testBucket){"whole": keepingAll, "compacted": compacted} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				master := openArchived(t, vfs.NewMem(), "/s", compacting, policy)
				values := master.fill("T", "t", 30)
				require.True(t, master.expire())
				master.wait(time.Minute)
				test(master, values, policy)
			})
		})
	}
}

func TestUnreadableSegmentIsCopiedFromAnotherReplica(t *testing.T) {
	eachPolicy(t, func(master archived, values []string, policy func(*Options, *testBucket)) {
		s, _ := replicaWithBadSector(master, policy)
		require.Len(s.t, s.wantsOf(master), 1)
		s.takeAll(master)
		s.requireValues("T", values)
		require.Empty(s.t, s.wantsOf(master))
	})
}

func TestPassingReadErrorLosesNoRecordToASalvagedCopy(t *testing.T) {
	eachPolicy(t, func(master archived, values []string, policy func(*Options, *testBucket)) {
		t, salvaged := master.t, lateReplica(master, vfs.NewMem(), policy)
		damagedCopy := func(w ArchiveWant) []byte {
			object, err := master.Backfill().ReadSegment(w.Segment(), 0, w.Size())
			require.NoError(t, err)
			object[150] ^= 1
			return object
		}
		for _, w := range salvaged.wantsOf(master) {
			require.NoError(t, salvaged.Backfill().Take(w, damagedCopy(w), true))
		}
		s, heal := replicaWithBadSector(master, policy)
		w := s.wantsOf(master)[0]
		require.NoError(t, s.Backfill().Take(w, damagedCopy(w), true))
		require.Equal(t, GetUnavailable, s.get("T", 0).Status)
		heal()
		s.takeAll(salvaged)
		s.requireValues("T", values)
	})
}

// oneSegmentInStore puts the archive where the offline tools look for it.
func oneSegmentInStore(o *Options, b *testBucket) {
	b.Root, o.Compaction.SegmentBytes = "/s/"+CompactedDir, 1<<20
}

func TestRepairKeepsTheRecordsBesideABadSectorOfASegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", compacting, keepingAll, oneSegmentInStore)
		values := s.fill("T", "m", 40)
		require.True(t, s.expire())
		file, records, lost := s.segments("T")[0], s.requireValues("T", values), 0
		for at := 0; at < vfs.PageSize; lost++ {
			at += records[lost].TotalSize
		}
		require.NoError(t, s.Close())
		require.NoError(t, disk.Spoil(file, 0))

		report, err := (&Offline{Options: testOptions(disk, "/s")}).Repair(func(plan *Report) bool {
			require.Len(t, plan.Findings, 1)
			require.Equal(t, file, plan.Findings[0].File)
			require.Contains(t, plan.Findings[0].Detail, "the disk cannot read")
			return true
		})
		require.NoError(t, err)
		require.Empty(t, report.Findings)
		openArchived(t, disk, "/s", compacting, keepingAll, oneSegmentInStore).requireValues("T", values[lost:])
	})
}

// archivedAndInLog has archived the values of T, which the log has too.
func archivedAndInLog(t *testing.T) (s archived, disk *vfs.MemFS, values []string) {
	disk = vfs.NewMem()
	s = openArchived(t, disk, "/s", compacting, keepingAll)
	values = s.fill("T", "t", 10)
	s.fill("Other", "o", 100)
	require.NoError(t, s.Flush())
	require.NoError(t, s.Backfill().Prepare(s.MaxPhyOffset(), false))
	return s, disk, values
}

func TestUnreadableSegmentIsWrittenAgainFromTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, disk, values := archivedAndInLog(t)
		require.NoError(t, disk.Spoil(s.segments("T")[0], 0))
		require.True(t, s.expire())
		s.requireValues("T", values)
	})
}

func TestPassingReadErrorLosesNoRecordThatIsDamagedInTheLog(t *testing.T) {
	for _, damaged := range []QueueOffset{0, 2, 9} {
		synctest.Test(t, func(t *testing.T) {
			s, disk, values := archivedAndInLog(t)
			file, body := s.segments("T")[0], int64(s.QueueEntries("T", 0, damaged, 1)[0].PhyOffset)+100
			require.NoError(t, disk.Corrupt("/s/commitlog/00000000000000000000", body, 1, func(b []byte) { b[0] ^= 1 }))
			require.NoError(t, disk.Spoil(file, 0))
			require.True(t, s.expire())
			require.Equal(t, GetUnavailable, s.get("T", damaged).Status, "offset %d", damaged)
			require.NoError(t, disk.Spoil(file))
			s.wait(time.Minute)
			s.requireValues("T", values)
		})
	}
}

func TestRepairKeepsNoRecordWhosePropertiesAreOnABadSector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", compacting, keepingAll, oneSegmentInStore)
		values := s.fill("T", strings.Repeat("k", 600), 20)
		require.True(t, s.expire())
		file, records := s.segments("T")[0], s.requireValues("T", values)
		require.NoError(t, s.Close())
		page := vfs.PageSize
		for page%records[0].TotalSize < records[0].TotalSize-len(records[0].Properties) {
			page += vfs.PageSize
		}
		require.NoError(t, disk.Spoil(file, int64(page)))

		_, err := (&Offline{Options: testOptions(disk, "/s")}).Repair(func(*Report) bool { return true })
		require.NoError(t, err)
		var kept []string
		for i, at := 0, 0; i < len(records); i, at = i+1, at+records[i].TotalSize {
			if at+records[i].TotalSize <= page || at >= page+vfs.PageSize {
				kept = append(kept, values[i])
			}
		}
		openArchived(t, disk, "/s", compacting, keepingAll, oneSegmentInStore).requireValues("T", kept)
	})
}

// The alert ends an hour after the last rise of the count.
func TestEachFailedReadOfAnUnreadableSegmentIsCounted(t *testing.T) {
	eachPolicy(t, func(master archived, _ []string, policy func(*Options, *testBucket)) {
		s, _ := replicaWithBadSector(master, policy)
		s.wait(time.Second)
		before := s.RuntimeInfo()["compactedDamagedBlocks"]
		require.Equal(s.t, GetUnavailable, s.get("T", 0).Status)
		require.NotEqual(s.t, before, s.RuntimeInfo()["compactedDamagedBlocks"])
	})
}
