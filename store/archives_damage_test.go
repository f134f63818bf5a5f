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
