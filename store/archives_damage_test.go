package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// Whichever member has the records last mends the tier before it deletes them.
func TestLogMendsADamagedTierBeforeItExpires(t *testing.T) {
	for name, place := range map[string]func(size int64) int64{
		"header": func(int64) int64 { return 0 },
		"body":   func(int64) int64 { return 150 },
		"index":  func(size int64) int64 { return size - 20 },
	} {
		for _, mender := range []string{"master", "slave"} {
			t.Run(name+"/"+mender, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					disk := vfs.NewMem()
					master, slave := openArchived(t, disk, "/m", tiering), openArchived(t, disk, "/s", tiering)
					slave.Follow()
					want := master.fill("T", "m", 120)
					master.fill("Other", "o", 100)
					master.wait(5 * time.Second)
					if slave.copyLog(master); mender == "slave" {
						require.True(t, master.expire())
					}
					for _, file := range master.segments("T") {
						info, err := disk.Stat(file)
						require.NoError(t, err)
						require.NoError(t, disk.Corrupt(file, place(info.Size()), 20, zeroOut))
					}
					require.True(t, master.expire())
					slave.expire()
					require.NotZero(t, slave.MinPhyOffset())
					for _, s := range []archived{master, slave} {
						s.requireValues("T", want)
						require.Equal(t, "0", s.RuntimeInfo()["tieredDamagedBlocks"])
					}
				})
			})
		}
	}
}

// tieredBeforeASlave returns a master whose messages are only in the tier, and a slave that still has them in its log.
func tieredBeforeASlave(t *testing.T, disk *vfs.MemFS) (master, slave archived, values []string) {
	master, slave = openArchived(t, disk, "/m", tiering), openArchived(t, disk, "/s", tiering)
	slave.Follow()
	values = master.fill("T", "m", 5)
	master.fill("Other", "o", 100)
	master.wait(5 * time.Second)
	slave.copyLog(master)
	require.True(t, master.expire())
	return master, slave, values
}

func TestSlaveMendsWhatTheTierHasLostOrCutShort(t *testing.T) {
	for name, harm := range map[string]func(disk *vfs.MemFS, file string) error{
		"lost":      (*vfs.MemFS).Remove,
		"cut short": func(disk *vfs.MemFS, file string) error { return vfs.WriteFileAtomic(disk, file, []byte("x"), false) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := vfs.NewMem()
				master, slave, values := tieredBeforeASlave(t, disk)
				require.NoError(t, harm(disk, master.segments("T")[0]))
				require.Equal(t, GetUnavailable, master.get("T", 0).Status)
				master.wait(5 * time.Second)
				master.read("T")
				require.NotEqual(t, "0", master.RuntimeInfo()["tieredDamagedBlocks"])
				slave.expire()
				master.wait(10 * time.Minute)
				master.requireValues("T", values)
			})
		})
	}
}

// Another log has left segments of T in the tier, and the master has uploaded nothing over them yet.
func TestSlaveKeepsItsLogWhileAnEarlierTopicWouldHideItsCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		earlier := openArchived(t, disk, "/e", tiering)
		earlier.fill("T", "old", 5)
		require.True(t, earlier.expire())
		require.NoError(t, earlier.Close())
		down := func(_ *Options, b *testBucket) { b.down.Store(true) }
		master, slave := openArchived(t, disk, "/m", tiering, down), openArchived(t, disk, "/s", tiering, down)
		slave.Follow()
		master.fill("Other", "o", 10)
		values := master.fill("T", "new", 5)
		master.fill("Other", "o", 100)
		slave.copyLog(master)
		slave.bucket.down.Store(false)
		slave.wait(time.Minute)
		slave.expire()
		slave.requireValues("T", values)
		master.bucket.down.Store(false)
		master.wait(5 * time.Minute)
		slave.expire()
		require.NotZero(t, slave.MinPhyOffset())
		slave.requireValues("T", values)
	})
}
