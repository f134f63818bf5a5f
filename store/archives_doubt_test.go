package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// archiveSome returns the log offset of the first message of T, which only the archive has.
func (s archived) archiveSome() PhyOffset {
	at := s.set("T", "first", "first").PhyOffset
	s.fill("T", "m", 60)
	require.True(s.t, s.expire())
	return at
}

// requireDoubt checks that a record is neither found nor called gone.
func (s archived) requireDoubt(at PhyOffset) {
	s.t.Helper()
	_, _, err := s.FindRecord(at)
	require.Error(s.t, err)
	require.NotErrorIs(s.t, err, ErrNotFound)
}

func (s archived) requireFindError(at PhyOffset, want error) {
	s.t.Helper()
	_, _, err := s.FindRecord(at)
	require.ErrorIs(s.t, err, want)
}

func TestNoRecordHasExpiredBeforeTheArchiveIsListed(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		s := openArchived(t, disk, "/s", compact)
		other, at := s.set("Other", "k", "v").PhyOffset, s.archiveSome()
		require.NoError(t, s.Close())
		s = openArchived(t, disk, "/s", compact, tierDown)
		s.requireDoubt(at)
		s.bucket.down.Store(false)
		s.wait(time.Minute)
		s.requireFindError(at, nil)
		s.requireFindError(other, ErrNotFound)
	})
}

func TestNoRecordHasExpiredByTheListingOfASlave(t *testing.T) {
	withStaleListing(t, func(t *testing.T, next archived, values []string, listed int, _ int64) {
		witness := openArchived(t, next.bucket.FS, "/old", tiering)
		at := witness.requireValues("T", values)[listed].PhyOffset
		require.NoError(t, witness.Close())
		next.requireDoubt(at)
		next.bucket.down.Store(false)
		next.wait(15 * time.Second)
		next.requireFindError(at, nil)
	})
}

func TestNoRecordHasExpiredWhileTheArchiveIsCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master := openArchived(t, vfs.NewMem(), "/s", compacting, keepingAll)
		other, at := master.set("Other", "k", "v").PhyOffset, master.archiveSome()
		s := lateReplica(master, vfs.NewMem())
		s.requireDoubt(at)
		for _, w := range s.wantsOf(master) {
			require.NoError(t, s.take(master, w, false))
		}
		require.NoError(t, s.Backfill().Close(s.Backfill().Gap()))
		s.requireFindError(at, nil)
		s.requireFindError(other, ErrNotFound)
	})
}

func TestNoRecordHasExpiredWithoutTheSettingsOfTheTier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settings lossSettings
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", tiering, settings.apply)
		at := s.archiveSome()
		require.NoError(t, s.Close())
		s = openArchived(t, disk, "/s", compacting, settings.apply, func(_ *Options, b *testBucket) { b.Root = "/local" })
		s.requireDoubt(at)
		settings.skip.Store(true)
		s.requireFindError(at, ErrNotFound)
	})
}

func TestNoRecordHasExpiredThatAnArchiveHasLost(t *testing.T) {
	for name, harm := range map[string]func(disk *vfs.MemFS, file string) error{
		"removed":   (*vfs.MemFS).Remove,
		"cut short": func(disk *vfs.MemFS, file string) error { return vfs.WriteFileAtomic(disk, file, []byte("x"), false) },
		"damaged":   func(disk *vfs.MemFS, file string) error { return disk.Corrupt(file, 0, 150, zeroOut) },
	} {
		t.Run(name, func(t *testing.T) {
			inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
				var settings lossSettings
				s := openArchived(t, disk, "/s", compact, settings.apply)
				at := s.archiveSome()
				_, err := s.Backfill().SaveInventory()
				require.NoError(t, err)
				require.NoError(t, s.Close())
				require.NoError(t, harm(disk, s.segments("T")[0]))
				s = openArchived(t, disk, "/s", compact, settings.apply)
				s.requireDoubt(at)
				settings.skip.Store(true)
				s.wait(5 * time.Second)
				s.requireFindError(at, ErrNotFound)
			})
		})
	}
}

func TestNoRecordHasExpiredWhoseQueueIsNotNumberedYet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		master := openArchived(t, disk, "/m", tiering)
		at := master.archiveSome()
		s := openArchived(t, disk, "/s", tiering)
		s.bucket.down.Store(true)
		s.copyLog(master)
		require.NoError(t, master.Close())
		require.NoError(t, s.Lead())
		s.requireDoubt(at)
		s.bucket.down.Store(false)
		s.wait(time.Minute)
		s.requireFindError(at, nil)
	})
}

// A consumer that has read the record at the former master sends its original log offset back.
func TestNoRecordHasExpiredThatWasImportedUnderAnotherOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master := openArchived(t, vfs.NewMem(), "/s", compacting)
		at := master.archiveSome()
		s := pulledAndCompacted(master, func(at int64) ([]byte, int64, error) {
			var res GetResult
			master.Get(&GetRequest{Topic: "T", Offset: QueueOffset(at), MaxMsgs: 32, AllowCold: true}, &res)
			return res.Messages.AppendTo(nil), int64(res.NextOffset), nil
		})
		s.requireDoubt(at)
		require.NoError(t, s.Lead())
		later := s.set("Other", "k", "v").PhyOffset
		s.fill("Other", "m", 60)
		require.True(t, s.expire())
		s.requireDoubt(at)
		s.requireFindError(later, ErrNotFound)
		require.NoError(t, s.DeleteTopic("T"))
		s.wait(time.Minute)
		s.requireFindError(at, ErrNotFound)
	})
}
