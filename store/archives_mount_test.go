package store

import (
	"path"
	"sync"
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

func kindOf(compact bool) string { return map[bool]string{compacting: "compacted", tiering: "tiered"}[compact] }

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

// Nothing tells two equal copies apart, so the store goes on in the mount point.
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

func TestReplicasAcceptEachOthersStampsAndLeaveFew(t *testing.T) {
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
		require.LessOrEqual(t, len(names), 4, "a topic, the marker, and a stamp for each replica: %v", names)
	})
}
