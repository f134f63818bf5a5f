package store

import (
	"io/fs"
	"path"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/mapped"
)

// volumes makes each top directory a disk of its own, and those in full 95 % used.
type volumes struct {
	vfs.FS
	full string
}

func (v volumes) Usage(dir string) (vfs.DiskUsage, error) {
	if strings.Contains(v.full, dir) {
		return vfs.NewDiskUsage(100<<20, 5<<20, 5<<20), nil
	}
	return v.FS.Usage(dir)
}

func (v volumes) Rename(from, to string) error {
	if from[:2] != to[:2] {
		return syscall.EXDEV
	}
	return v.FS.Rename(from, to)
}

func TestSeveralLogDirectories(t *testing.T) {
	fs := vfs.NewMem()
	options := func(dirs, readOnly, full string) Options {
		o := testOptions(volumes{fs, full}, "/store")
		o.CommitLogDir, o.ReadOnlyCommitLogDirs, o.FlushDiskType, o.CleanFileForciblyEnable = dirs, readOnly, SyncFlush, false
		return o
	}
	var puts []PutResult
	grow := func(o Options, want ...int) { // by six files
		t.Helper()
		s := openStore(t, o)
		for range 12 {
			puts = append(puts, mustPut(t, s, testMessage("T", 0, strings.Repeat("x", 7000))))
		}
		awaitDispatch(t, s)
		require.Len(t, bodies(t, s, "T", 0), len(puts))
		crashed := o
		crashed.FS = fs.CrashClone(1)
		require.Len(t, bodies(t, openStore(t, crashed), "T", 0), len(puts))
		closeStore(t, s)
		for i, dir := range []string{"/a", "/b", "/c"} {
			files, err := mapped.ListOffsetFiles(fs, dir)
			require.NoError(t, err)
			require.Len(t, files, want[i], dir)
		}
	}
	grow(options("/a", "", ""), 6, 0, 0)
	grow(options("/c/, /a,/b,", "", ""), 8, 2, 2)
	grow(options("/b,/c", "/a", ""), 8, 5, 5)
	grow(options("/a,/b,/c", "/a", "/b"), 8, 5, 11)

	s := openStore(t, options("/a,/b,/c", "/a", "/b /c"))
	_, why := s.Writable()
	require.ErrorIs(t, why, ErrDiskFull)
	closeStore(t, s)
	requireRefused(t, options("/a,/b", "/a,/b", ""), "readOnlyCommitLogStorePaths")
	requireRefused(t, options("/a,/unmounted,/c", "", ""), "/unmounted", "Mount")

	o := options("/a,/b,/c", "", "")
	s = openStore(t, o)
	s.Follow()
	require.NoError(t, s.TruncateLog(puts[3].PhyOffset))
	closeStore(t, s)
	report, err := (&Offline{Options: o}).Verify()
	require.NoError(t, err)
	require.False(t, report.NeedsRepair(), "%+v", report)
	require.NoError(t, vfs.WriteFileAtomic(fs, path.Join("/b", mapped.OffsetFileName(0)), nil, false))
	requireRefused(t, o, "both /a and /b")
}

func TestVolumeWithTheOldestFilesIsMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		open := func(dirs, readOnly string) archived {
			return openArchived(t, disk, "/s", tiering, func(o *Options, _ *testBucket) {
				o.Tier, o.CommitLogDir, o.ReadOnlyCommitLogDirs = nil, dirs, readOnly
			})
		}
		for _, dirs := range [][2]string{{"/a", ""}, {"/b", "/a"}} {
			s := open(dirs[0], dirs[1])
			s.fill("T", "m", 120)
			require.NoError(t, s.Close())
		}
		o := testOptions(disk, "/s")
		o.CommitLogDir = "/b,/unmounted"
		requireRefused(t, o, "/unmounted", "Mount")
		s := open("/b", "/a")
		require.True(t, s.expire())
		disk = disk.CrashClone(1)
		require.Equal(t, s.MinPhyOffset(), open("/b", "/a").MinPhyOffset(), "a directory may run empty")
	})
}

// wrappedInfos hides which file each FileInfo describes.
type wrappedInfos struct{ vfs.FS }

func (w wrappedInfos) Stat(name string) (fs.FileInfo, error) {
	info, err := w.FS.Stat(name)
	return struct{ fs.FileInfo }{info}, err
}

func TestFileSystemThatIdentifiesNoDirectoryCountsAsMounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openArchived(t, wrappedInfos{vfs.NewMem()}, "/s", tiering)
		want := s.fill("T", "a", 120)
		require.True(t, s.expire())
		s.requireValues("T", want)
	})
}

func TestLogDirectoryThatIsUnmountedGetsNoFilesAndLosesNone(t *testing.T) {
	for _, dirs := range []string{"/b", "/a,/b"} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			open := func() archived {
				return openArchived(t, disk, "/s", tiering, func(o *Options, _ *testBucket) { o.Tier, o.CommitLogDir = nil, dirs })
			}
			s := open()
			want := s.fill("T", "a", 120)
			require.NoError(t, disk.Rename("/b", "/unmounted"))
			require.NoError(t, vfs.MkdirAllSync(disk, "/b"))
			var refusal error
			for i := 0; i < 12 && refusal == nil; i++ {
				body := strings.Repeat("x", 7000)
				if refusal = s.Put(testMessage("T", 0, body)).Err; refusal == nil {
					want = append(want, body)
				}
			}
			require.ErrorContains(t, refusal, "/b", "the next mount would hide acknowledged messages")
			s.DeleteExpiredFiles()
			s.wait(30 * time.Second)
			require.Zero(t, s.MinPhyOffset(), "the next mount would bring back some of the files")

			require.NoError(t, disk.Remove("/b"))
			require.NoError(t, disk.Rename("/unmounted", "/b"))
			want = append(want, s.fill("T", "b", 120)...)
			require.NoError(t, s.Close())
			open().requireValues("T", want)
		})
	}
}
