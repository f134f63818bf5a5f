package store

import (
	"errors"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/internal/objstore"
	"skylark/internal/vfs"
)

func TestTierThatIsUnmountedWhileItIsInUseCountsAsDown(t *testing.T) {
	for name, unmount := range map[string]func(s archived, detach func()){
		"its directory vanishes": func(_ archived, detach func()) { detach() },
		"it is the mount point": func(s archived, detach func()) {
			detach()
			require.NoError(s.t, vfs.MkdirAllSync(s.bucket.FS, s.bucket.Root))
		},
		"an earlier start has marked the mount point": func(s archived, detach func()) {
			detach()
			require.NoError(s.t, s.bucket.Dir.Put(s.t.Context(), TierUsedFile, nil))
		},
		"as an upload begins": func(s archived, detach func()) {
			detach = sync.OnceFunc(detach)
			s.bucket.observe.Store(new(func(op, _ string) {
				if op == "put" {
					detach()
				}
			}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := vfs.NewMem()
				s := openArchived(t, disk, "/s", tiering)
				want := s.fill("T", "a", 30)
				require.True(t, s.expire())

				unmount(s, func() { assert.NoError(t, disk.Rename(s.bucket.Root, "/unmounted")) })
				want = append(want, s.fill("T", "b", 30)...)
				require.False(t, s.expire(), "the next mount would hide the only copy")
				require.Contains(t, s.RuntimeInfo()["tieredState"], "mount it")

				require.NoError(t, disk.RemoveAll(s.bucket.Root))
				require.NoError(t, disk.Rename("/unmounted", s.bucket.Root))
				s.wait(time.Minute)
				require.True(t, s.expire())
				s.requireValues("T", want)
			})
		})
	}
}

func TestDeletedTopicDoesNotReturnWithAnUnmountedTier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", tiering)
		s.fill("T", "a", 30)
		require.True(t, s.expire())

		require.NoError(t, disk.Rename(s.bucket.Root, "/unmounted"))
		require.NoError(t, s.DeleteTopic("T"))
		s.expire()
		s.expire()
		require.NoError(t, disk.Rename("/unmounted", s.bucket.Root))
		s.wait(time.Minute)
		require.NoError(t, s.Close())
		openArchived(t, disk, "/s", tiering).requireValues("T", nil)
	})
}

func TestTierThatHasLostOnlyItsMarkerGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", tiering)
		want := s.fill("T", "a", 30)
		require.True(t, s.expire())
		require.NoError(t, disk.Remove(s.bucket.Root+"/"+TierUsedFile))
		want = append(want, s.fill("T", "b", 30)...)
		require.True(t, s.expire())
		s.requireValues("T", want)
	})
}

func TestLocalArchiveThatIsUnmountedCountsAsDown(t *testing.T) {
	f := func(name string, restart bool) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := vfs.NewMem()
				s := openArchived(t, disk, "/s", compacting)
				want := s.fill("T", "a", 30)
				require.True(t, s.expire())

				if restart {
					require.NoError(t, s.Close())
				}
				require.NoError(t, disk.Rename(s.bucket.Root, "/unmounted"))
				require.NoError(t, vfs.MkdirAllSync(disk, s.bucket.Root))
				if restart {
					s = openArchived(t, disk, "/s", compacting)
				}
				want = append(want, s.fill("T", "b", 30)...)
				require.False(t, s.expire(), "the next mount would hide the only copy")
				require.Contains(t, s.RuntimeInfo()["compactedState"], "mount it")
				require.Error(t, s.get("T", 0).Err, "a consumer would skip")

				require.NoError(t, disk.Remove(s.bucket.Root))
				require.NoError(t, disk.Rename("/unmounted", s.bucket.Root))
				s.wait(time.Minute)
				require.True(t, s.expire())
				s.requireValues("T", want)
			})
		})
	}
	f("while the store runs", false)
	f("while it is stopped", true)
}

func TestLocalArchiveThatIsGivenUpBeginsAgain(t *testing.T) {
	f := func(name string, giveUp func(disk vfs.FS, root string)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := vfs.NewMem()
				s := openArchived(t, disk, "/s", compacting)
				s.fill("T", "a", 30)
				require.True(t, s.expire())
				require.NoError(t, disk.RemoveAll(s.bucket.Root))
				giveUp(disk, s.bucket.Root)
				want := s.fill("T", "b", 30)
				require.True(t, s.expire())
				s.requireValues("T", want)
			})
		})
	}
	f("its directory is removed", func(vfs.FS, string) {})
	f("it gets a new volume", func(disk vfs.FS, root string) {
		assert.NoError(t, vfs.MkdirAllSync(disk, root))
		assert.NoError(t, disk.Remove("/s/compacted.used"))
	})
}

// copyTo copies the archive's objects, as `cp -a` does.
func (s archived) copyTo(root string) {
	to := objstore.Dir{FS: s.bucket.FS, Root: root}
	require.NoError(s.t, s.bucket.Dir.List(s.t.Context(), func(name string, _ int64) {
		object, err := vfs.ReadFile(s.bucket.FS, path.Join(s.bucket.Root, name))
		require.NoError(s.t, err)
		require.NoError(s.t, to.Put(s.t.Context(), name, object))
	}))
}

// swap exchanges the archive's directory and another one, as a mount or an unmount does.
func (s archived) swap(other string) {
	require.NoError(s.t, s.bucket.FS.Rename(s.bucket.Root, "/swapped"))
	require.NoError(s.t, s.bucket.FS.Rename(other, s.bucket.Root))
	require.NoError(s.t, s.bucket.FS.Rename("/swapped", other))
}

func kindOf(compact bool) string {
	if compact {
		return "compacted"
	}
	return "tiered"
}

// The archive has moved to a volume, and its files have stayed in the mount point.
func TestOlderCopyOfAnArchiveCountsAsDown(t *testing.T) {
	for name, restart := range map[string]bool{"while the store runs": false, "while it is stopped": true} {
		t.Run(name, func(t *testing.T) {
			inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
				s := openArchived(t, disk, "/s", compact)
				want := s.fill("T", "a", 30)
				require.True(t, s.expire())
				s.copyTo("/hidden")
				s.swap("/hidden")
				want = append(want, s.fill("T", "b", 30)...)
				require.True(t, s.expire(), "a whole copy is as good as the archive")

				if restart {
					require.NoError(t, s.Close())
				}
				if s.swap("/hidden"); restart {
					s = openArchived(t, disk, "/s", compact)
				}
				want = append(want, s.fill("T", "c", 30)...)
				require.False(t, s.expire(), "the next mount would hide the only copy")
				require.Contains(t, s.RuntimeInfo()[kindOf(compact)+"State"], "is an older copy")
				require.Error(t, s.get("T", 40).Err, "a consumer would skip")

				s.swap("/hidden")
				s.wait(time.Minute)
				require.True(t, s.expire())
				s.requireValues("T", want)
			})
		})
	}
}

// The store has gone on in the mount point after the copy was made.
func TestVolumeThatHidesNewerSegmentsCountsAsDownUntilItHasThem(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		s := openArchived(t, disk, "/s", compact)
		want := s.fill("T", "a", 30)
		require.True(t, s.expire())
		s.copyTo("/volume")
		want = append(want, s.fill("T", "b", 30)...)
		require.True(t, s.expire())
		require.NoError(t, s.Close())

		s.swap("/volume")
		s = openArchived(t, disk, "/s", compact)
		require.Error(t, s.get("T", 40).Err, "a consumer would skip")
		s.swap("/volume")
		s.copyTo("/volume")
		s.swap("/volume")
		s.wait(time.Minute)
		s.requireValues("T", want)
	})
}

func TestMountPointInWhichAnArchiveWasGivenUpCountsAsDown(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		s := openArchived(t, disk, "/s", compact)
		s.fill("U", "lost", 30)
		require.True(t, s.expire())
		require.NoError(t, s.Close())
		require.NoError(t, vfs.MkdirAllSync(disk, "/volume"))
		s.swap("/volume")
		require.NoError(t, disk.Remove("/s/"+kindOf(compact)+".used"))
		s = openArchived(t, disk, "/s", compact)
		s.fill("T", "a", 30)
		require.NoError(t, s.Close())

		s.swap("/volume")
		s = openArchived(t, disk, "/s", compact)
		require.False(t, s.expire(), "the next mount would hide the only copy")
	})
}

func TestOlderCopyOfAnArchiveIsAcceptedOnRequest(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		s := openArchived(t, disk, "/s", compact)
		want := s.fill("T", "a", 30)
		require.True(t, s.expire())
		s.copyTo("/backup")
		s.fill("T", "lost", 30)
		require.True(t, s.expire())
		s.swap("/backup")
		want = append(want, s.fill("T", "b", 30)...)
		require.False(t, s.expire())

		file := "/s/" + kindOf(compact) + ".used"
		require.Contains(t, s.RuntimeInfo()[kindOf(compact)+"State"], "remove "+file)
		require.NoError(t, disk.Remove(file))
		s.wait(time.Minute)
		require.True(t, s.expire())
		require.NoError(t, s.Close())
		openArchived(t, disk, "/s", compact).requireValues("T", want)
	})
}

// `mv compacted/* /volume` leaves the marker behind.
func TestMountPointWhoseSegmentsWereMovedCountsAsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", compacting)
		want := s.fill("T", "a", 30)
		require.True(t, s.expire())
		require.NoError(t, s.Close())
		require.NoError(t, vfs.MkdirAllSync(disk, "/volume"))
		s.swap("/volume")
		require.NoError(t, disk.Rename("/volume/.used", s.bucket.Root+"/.used"))

		s = openArchived(t, disk, "/s", compacting)
		require.Error(t, s.get("T", 0).Err, "a consumer would skip")
		s.swap("/volume")
		s.wait(time.Minute)
		s.requireValues("T", want)
	})
}

func TestReplicasAcceptEachOthersStampsAndLeaveOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		master, slave := openArchived(t, disk, "/m", tiering), openArchived(t, disk, "/s", tiering)
		var want []string
		for _, prefix := range []string{"a", "b", "c", "d"} {
			want = append(want, master.fill("T", prefix, 30)...)
			master.fill("Other", "o", 100)
			slave.copyLog(master)
			slave.expire()
			require.True(t, master.expire())
			require.NoError(t, slave.Close())
			require.NoError(t, disk.RemoveAll("/s"))
			slave = openArchived(t, disk, "/s", tiering)
			require.Equal(t, "ready", slave.RuntimeInfo()["tieredState"])
		}
		require.NoError(t, master.Close())
		openArchived(t, disk, "/m", tiering).requireValues("T", want)
		names, err := disk.List(master.bucket.Root)
		require.NoError(t, err)
		require.Len(t, names, 3, "a topic, the marker and a stamp")
	})
}

// failingDisk refuses to open or create the files whose names contain a text, while that is set.
type failingDisk struct {
	vfs.FS
	text atomic.Pointer[string]
}

func (d *failingDisk) fails(name string) bool {
	text := d.text.Load()
	return text != nil && strings.Contains(name, *text)
}

func (d *failingDisk) Open(name string) (vfs.File, error) {
	if d.fails(name) {
		return nil, syscall.EMFILE
	}
	return d.FS.Open(name)
}

func (d *failingDisk) Create(name string) (vfs.File, error) {
	if d.fails(name) {
		return nil, syscall.ENOSPC
	}
	return d.FS.Create(name)
}

// withOlderCopy returns a store whose archive has 30 messages of T and a copy in /old, and whose log has 30 more.
func withOlderCopy(t *testing.T, disk vfs.FS, compact bool) archived {
	s := openArchived(t, disk, "/s", compact)
	s.fill("T", "a", 30)
	require.True(t, s.expire())
	s.copyTo("/old")
	s.fill("T", "b", 30)
	return s
}

func TestStampThatFailsKeepsNoLogFileAndIsWrittenLater(t *testing.T) {
	for name, text := range map[string]string{"in the archive": "/stamp.", "in the store": "ed.stamp"} {
		t.Run(name, func(t *testing.T) {
			inBothArchives(t, func(t *testing.T, mem *vfs.MemFS, compact bool) {
				disk := &failingDisk{FS: mem}
				s := withOlderCopy(t, disk, compact)
				disk.text.Store(&text)
				require.True(t, s.expire())
				disk.text.Store(nil)
				s.wait(time.Minute)
				require.NoError(t, s.Close())
				s.swap("/old")
				require.Error(t, openArchived(t, disk, "/s", compact).get("T", 40).Err, "a consumer would skip")
			})
		})
	}
}

func TestOlderCopyIsRefusedWhileTheSavedStampCannotBeRead(t *testing.T) {
	inBothArchives(t, func(t *testing.T, mem *vfs.MemFS, compact bool) {
		disk := &failingDisk{FS: mem}
		s := withOlderCopy(t, disk, compact)
		require.True(t, s.expire())
		require.NoError(t, s.Close())
		s.swap("/old")
		disk.text.Store(new("ed.stamp"))
		s = openArchived(t, disk, "/s", compact)
		require.Error(t, s.get("T", 40).Err, "a consumer would skip")
		disk.text.Store(nil)
		s.swap("/old")
		s.wait(time.Minute)
		values, _ := s.read("T")
		require.Len(t, values, 60)
	})
}

func TestArchiveThatIsRolledBackInPlaceCountsAsDown(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		s := withOlderCopy(t, disk, compact)
		require.True(t, s.expire())
		for _, move := range [][2]string{{s.bucket.Root, "/new"}, {"/old", s.bucket.Root}} {
			names, err := disk.List(move[0])
			require.NoError(t, errors.Join(err, vfs.MkdirAllSync(disk, move[1])))
			for _, name := range names {
				require.NoError(t, disk.Rename(move[0]+"/"+name, move[1]+"/"+name))
			}
		}
		s.fill("U", "c", 30)
		require.False(t, s.expire())
		require.NoError(t, s.Close())
		require.Error(t, openArchived(t, disk, "/s", compact).get("T", 40).Err, "a consumer would skip")
	})
}

func TestReplicaThatHasDeletedNoLogFileRefusesAnOlderCopyOfTheTier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		require.NoError(t, openArchived(t, disk, "/away", tiering).Close())
		master := withOlderCopy(t, disk, tiering)
		require.True(t, master.expire())
		slave := openArchived(t, disk, "/away", tiering)
		slave.copyLog(master)
		require.NoError(t, errors.Join(master.Close(), slave.Close()))
		slave.swap("/old")
		require.Contains(t, openArchived(t, disk, "/away", tiering).RuntimeInfo()["tieredState"], "is an older copy")
	})
}

// Otherwise a busy master would keep a slave from ever listing a large tier.
func TestListingOutlastsTheReplacementOfAStamp(t *testing.T) {
	dir := objstore.Dir{FS: vfs.NewMem(), Root: "/archive"}
	require.NoError(t, errors.Join(dir.Put(t.Context(), "T/0/segment", nil), dir.Put(t.Context(), "stamp.1.A", nil)))
	require.NoError(t, dir.List(t.Context(), func(name string, _ int64) {
		if name == "T/0/segment" {
			require.NoError(t, dir.Delete(t.Context(), "stamp.1.A"))
		}
	}))
}

func TestStampThatWasOwedDoesNotVouchForAnOlderCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &failingDisk{FS: vfs.NewMem()}
		master := withOlderCopy(t, disk.FS, tiering)
		slave := openArchived(t, disk, "/slave", tiering)
		slave.copyTo("/equal")
		disk.text.Store(new("/stamp."))
		master.fill("Other", "o", 100)
		slave.copyLog(master)
		slave.expire()
		master.DeleteExpiredFiles()
		master.wait(time.Minute)
		require.Equal(t, master.MinPhyOffset(), slave.MinPhyOffset())
		require.NoError(t, master.Close())

		master.swap("/equal")
		disk.text.Store(nil)
		slave.wait(5 * time.Minute)
		require.Contains(t, openArchived(t, disk.FS, "/s", tiering).RuntimeInfo()["tieredState"], "is an older copy")
	})
}

func TestOlderCopyIsAcceptedOnRequestWhileItsStampCannotBeSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &failingDisk{FS: vfs.NewMem()}
		s := withOlderCopy(t, disk, tiering)
		require.True(t, s.expire())
		s.swap("/old")
		require.False(t, s.expire())
		disk.text.Store(new("ed.stamp"))
		require.NoError(t, disk.Remove("/s/tiered.used"))
		s.wait(time.Minute)
		require.True(t, s.expire())
	})
}
