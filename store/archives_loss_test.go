package store

import (
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// lossSettings are those of a quorum's archive, which a test can change while the store runs.
type lossSettings struct {
	skip    atomic.Bool
	reserve atomic.Int64
}

func (l *lossSettings) apply(o *Options, _ *testBucket) {
	a := o.Tier
	if a == nil {
		a = o.Compaction
	}
	a.StopAtLoss = func() bool { return !l.skip.Load() }
	a.Policy = func(topic string) ArchivePolicy {
		return ArchivePolicy{Known: true, Selected: topic == "T", Whole: true, Reserve: time.Duration(l.reserve.Load())}
	}
}

// requireStop reads T twice, since the first read may only discover the loss.
func (s archived) requireStop(values []string) {
	s.t.Helper()
	for range 2 {
		res := GetResult{NextOffset: s.MinOffset("T", 0)}
		for served := 0; res.Status != GetUnavailable; served += res.Count {
			require.EqualValues(s.t, served, res.NextOffset, "a message was skipped")
			require.Less(s.t, served, len(values))
			res = s.get("T", res.NextOffset)
			res.Messages.Release()
		}
		require.Regexp(s.t, `the archived segment \S+ is (missing|damaged)`, res.Err)
		s.wait(5 * time.Second)
	}
}

func TestReadsStopAtWhatTheTierHasLost(t *testing.T) {
	harms := map[string]func(disk *vfs.MemFS, file string) error{
		"removed":   (*vfs.MemFS).Remove,
		"cut short": func(disk *vfs.MemFS, file string) error { return vfs.WriteFileAtomic(disk, file, []byte("x"), false) },
		"damaged":   func(disk *vfs.MemFS, file string) error { return disk.Corrupt(file, 150, 20, zeroOut) },
	}
	run := func(t *testing.T, harm, event, remedy string, object int) {
		var settings lossSettings
		disk := vfs.NewMem()
		s, slave := openArchived(t, disk, "/m", tiering, settings.apply), openArchived(t, disk, "/s", tiering, settings.apply)
		slave.Follow()
		values := s.fill("T", "m", 60)
		s.fill("Other", "o", 100)
		slave.copyLog(s)
		require.True(t, s.expire())
		slave.expire()
		file := s.segments("T")[object]
		backup, err := vfs.ReadFile(disk, file)
		require.NoError(t, err)
		require.NoError(t, harms[harm](disk, file))
		switch event {
		case "restart":
			require.NoError(t, s.Close())
			s = openArchived(t, disk, "/m", tiering, settings.apply)
		case "failover":
			require.NoError(t, s.Close())
			s = slave
			require.NoError(t, s.Lead())
		}
		s.requireStop(values)
		require.NotEqual(t, "0", s.RuntimeInfo()["tieredDamagedBlocks"])
		if remedy == "restore" {
			require.NoError(t, vfs.WriteFileAtomic(disk, file, backup, false))
			if harm == "cut short" {
				s.wait(2 * time.Minute) // for a listing
			}
			s.requireValues("T", values)
			return
		}
		settings.skip.Store(true)
		s.wait(5 * time.Second)
		rest, _ := s.read("T")
		require.Less(t, len(rest), len(values))
		require.Subset(t, rest, values[40:])
	}
	for harm := range harms {
		for _, event := range []string{"nothing", "restart", "failover"} {
			for _, remedy := range []string{"restore", "skip"} {
				for object, place := range []string{"first", "second"} {
					t.Run(harm+"/"+event+"/"+remedy+"/"+place, func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) { run(t, harm, event, remedy, object) })
					})
				}
			}
		}
	}
}

// The slave writes again what its log still has of the segment, one log file at a time.
func TestReadsStopAtALostSegmentWhoseRestIsWrittenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settings lossSettings
		disk := vfs.NewMem()
		master := openArchived(t, disk, "/m", tiering, settings.apply, func(o *Options, _ *testBucket) {
			o.Tier.SegmentBytes = 1 << 20
		})
		slave := openArchived(t, disk, "/s", tiering, settings.apply, func(o *Options, _ *testBucket) { o.DeleteFileBatchMax = 1 })
		values := master.fill("T", "m", 200)
		master.fill("Other", "o", 100)
		slave.copyLog(master)
		require.True(t, master.expire())
		require.NoError(t, master.Close())
		require.Len(t, master.segments("T"), 1)
		slave.DeleteExpiredFiles()
		for slave.MinPhyOffset() == 0 {
			slave.wait(100 * time.Millisecond)
		}
		require.EqualValues(t, slave.LogFileBytes(), slave.MinPhyOffset())
		require.NoError(t, disk.Remove(master.segments("T")[0]))
		slave.expire()
		require.Greater(t, len(slave.segments("T")), 1)
		require.NoError(t, slave.Lead())
		slave.requireStop(values)
	})
}

func TestExpiryUnderAnEarlierRetentionIsNoLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settings lossSettings
		settings.reserve.Store(int64(5 * time.Minute))
		disk := vfs.NewMem()
		master, slave := openArchived(t, disk, "/m", tiering, settings.apply), openArchived(t, disk, "/s", tiering, settings.apply)
		slave.Follow()
		master.fill("T", "m", 5)
		master.fill("Other", "o", 100)
		slave.copyLog(master)
		require.True(t, master.expire())
		slave.expire()
		require.NoError(t, slave.Close())
		master.wait(10 * time.Minute)
		require.Empty(t, master.segments("T"))
		settings.reserve.Store(int64(time.Hour))
		require.EqualValues(t, 5, openArchived(t, disk, "/s", tiering, settings.apply).MinOffset("T", 0))
	})
}

func TestReadsStopAtASegmentThatIsDamagedOnEveryReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settings lossSettings
		disk := vfs.NewMem()
		master := openArchived(t, disk, "/s", compacting, settings.apply)
		values := master.fill("T", "t", 5)
		require.True(t, master.expire())
		require.NoError(t, disk.Corrupt(master.segments("T")[0], 150, 20, zeroOut))
		late := lateReplica(master, vfs.NewMem(), settings.apply)
		require.NoError(t, late.take(master, late.wantsOf(master)[0], true))
		require.NoError(t, late.Backfill().Close(late.Backfill().Gap()))
		for _, s := range []archived{master, late} {
			s.requireStop(values)
			require.ErrorContains(t, s.get("T", 0).Err, "skipLostArchives")
		}
		settings.skip.Store(true)
		master.requireValues("T", values[1:])
		late.requireValues("T", values[1:])
		settings.skip.Store(false) // the intact records are still in the cache
		master.requireStop(values)
		late.requireStop(values)
	})
}

func TestLossAfterALongerRetentionStopsReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settings lossSettings
		settings.reserve.Store(int64(2 * time.Minute))
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/m", tiering, settings.apply)
		values := s.fill("T", "m", 60)
		require.True(t, s.expire())
		settings.reserve.Store(int64(time.Hour))
		s.wait(5 * time.Minute)
		require.NoError(t, disk.Remove(s.segments("T")[0]))
		s.requireStop(values)
	})
}

func TestReadsStopAtALocalSegmentThatHasVanished(t *testing.T) {
	for _, event := range []string{"nothing", "restart", "two restarts"} {
		for _, remedy := range []string{"restore", "skip"} {
			for object := range 2 {
				synctest.Test(t, func(t *testing.T) {
					var settings lossSettings
					disk := vfs.NewMem()
					s := openArchived(t, disk, "/s", compacting, settings.apply)
					values := s.fill("T", "m", 60)
					require.True(t, s.expire())
					_, err := s.Backfill().SaveInventory()
					require.NoError(t, err)
					file := s.segments("T")[object]
					backup, err := vfs.ReadFile(disk, file)
					require.NoError(t, errors.Join(err, disk.Remove(file)))
					for range map[string]int{"restart": 1, "two restarts": 2}[event] {
						require.NoError(t, s.Close())
						s = openArchived(t, disk, "/s", compacting, settings.apply)
						_, err := s.Backfill().SaveInventory() // as when no other replica has it either
						require.NoError(t, err)
					}
					s.requireStop(values)
					if _, err := s.SearchByTime("T", 0, 0, BoundaryLower); object == 0 {
						require.ErrorContains(t, err, "skipLostArchives")
					}
					if remedy == "restore" {
						require.NoError(t, vfs.WriteFileAtomic(disk, file, backup, false))
						s.wait(time.Minute)
						s.requireValues("T", values)
						return
					}
					settings.skip.Store(true)
					s.wait(5 * time.Second)
					settings.skip.Store(false)
					rest, _ := s.read("T")
					require.Less(t, len(rest), len(values))
					require.Subset(t, rest, values[40:])
				})
			}
		}
	}
}

func TestSlaveGivesUpALossThatItHasNotSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settings lossSettings
		disk := vfs.NewMem()
		master, slave := openArchived(t, disk, "/m", tiering, settings.apply), openArchived(t, disk, "/s", tiering, settings.apply)
		slave.Follow()
		values := master.fill("T", "m", 60)
		master.fill("Other", "o", 100)
		slave.copyLog(master)
		require.True(t, master.expire())
		slave.expire()
		require.NoError(t, disk.Remove(master.segments("T")[0]))
		settings.skip.Store(true)
		slave.wait(2 * time.Second)
		settings.skip.Store(false)
		require.NoError(t, errors.Join(master.Close(), slave.Lead()))
		slave.wait(2 * time.Second)
		rest, _ := slave.read("T")
		require.Subset(t, rest, values[40:])
	})
}

func TestRebuiltQueueGoesOnAfterALostObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settings lossSettings
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", tiering, settings.apply)
		values := s.fill("T", "m", 60)
		require.True(t, s.expire())
		files := s.segments("T")
		require.NoError(t, errors.Join(s.Close(), disk.Remove(files[len(files)-1]), disk.RemoveAll("/s/consumequeue"),
			disk.RemoveAll("/s/queueCheckpoint"), disk.RemoveAll("/s/queueCheckpoint.bak")))
		s = openArchived(t, disk, "/s", tiering, settings.apply)
		s.wait(5 * time.Second)
		require.EqualValues(t, len(values), s.MaxOffset("T", 0))
		s.requireStop(values)
	})
}

func TestDamageOnEveryReplicaIsNotCopiedInEachComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settings lossSettings
		disk := vfs.NewMem()
		master := openArchived(t, disk, "/s", compacting, settings.apply)
		master.fill("T", "t", 5)
		require.True(t, master.expire())
		require.NoError(t, disk.Corrupt(master.segments("T")[0], 150, 20, zeroOut))
		late := lateReplica(master, vfs.NewMem(), settings.apply)
		require.NoError(t, late.take(master, late.wantsOf(master)[0], true))
		require.Empty(t, late.wantsOf(master))
		late.wait(10 * time.Minute)
		require.Len(t, late.wantsOf(master), 1, "it may have been restored there")
	})
}

// A backup is that of one replica, and each replica has its own name for a segment.
func TestRestoredSegmentIsReadAndReachesTheOtherReplicas(t *testing.T) {
	for name, age := range map[string]int64{"same name": 0, "older name": -1, "newer name": 1} {
		for _, asked := range []string{"all replicas", "some replicas"} {
			t.Run(name+"/"+asked, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var settings lossSettings
					disk := vfs.NewMem()
					master := openArchived(t, disk, "/s", compacting, settings.apply)
					master.Backfill().RepairIf(func() bool { return asked != "all replicas" })
					values := master.fill("T", "t", 5)
					require.True(t, master.expire())
					file := master.segments("T")[0]
					backup, err := vfs.ReadFile(disk, file)
					require.NoError(t, errors.Join(err, disk.Corrupt(file, 150, 20, zeroOut)))
					late := lateReplica(master, vfs.NewMem(), settings.apply)
					require.NoError(t, late.take(master, late.wantsOf(master)[0], true))
					require.NoError(t, late.Backfill().Close(late.Backfill().Gap()))
					master.requireStop(values)

					fields := strings.Split(file, "-")
					generation, err := strconv.ParseInt(fields[2], 10, 64)
					fields[2] = fmt.Sprint(generation + age)
					require.NoError(t, errors.Join(err, vfs.WriteFileAtomic(disk, strings.Join(fields, "-"), backup, false)))
					master.wait(time.Minute)
					master.requireValues("T", values)
					require.Len(t, master.segments("T"), 1)
					wants := late.wantsOf(master)
					require.Len(t, wants, 1)
					require.NoError(t, late.take(master, wants[0], false))
					late.requireValues("T", values)
				})
			})
		}
	}
}

func TestWaitForTheOtherReplicasNamesTheSegment(t *testing.T) {
	harms := []func(disk *vfs.MemFS, file string) error{(*vfs.MemFS).Remove,
		func(disk *vfs.MemFS, file string) error { return disk.Corrupt(file, 150, 20, zeroOut) }}
	for _, harm := range harms {
		synctest.Test(t, func(t *testing.T) {
			var settings lossSettings
			settings.skip.Store(true)
			disk := vfs.NewMem()
			s := openArchived(t, disk, "/s", compacting, settings.apply)
			s.Backfill().RepairIf(func() bool { return true })
			values := s.fill("T", "t", 5)
			require.True(t, s.expire())
			file := s.segments("T")[0]
			require.NoError(t, harm(disk, file))
			s.requireStop(values)
			require.ErrorContains(t, s.get("T", 0).Err, path.Base(file))
			require.ErrorContains(t, s.get("T", 0).Err, "start the replicas that are down")
		})
	}
}

func TestSegmentThatVanishesWhileItsLogFileIsKeptIsWrittenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settings lossSettings
		disk := vfs.NewMem()
		late := func(o *Options, _ *testBucket) { o.Tier.UploadCount, o.Tier.UploadDelay = 1000, time.Hour }
		master, s := openArchived(t, disk, "/m", tiering, late), openArchived(t, disk, "/s", tiering, settings.apply, late)
		s.Follow()
		values := master.fill("T", "m", 5)
		master.fill("Other", "o", 100)
		s.copyLog(master)
		require.NoError(t, master.Close())
		s.SetRetention(func(PhyOffset, bool) (int, error) { return 1, nil })
		s.expire()
		require.NoError(t, errors.Join(disk.Remove(s.segments("T")[0]), s.Lead()))
		s.wait(time.Second)
		s.SetRetention(func(PhyOffset, bool) (int, error) { return 0, nil })
		require.True(t, s.expire())
		s.requireValues("T", values)
	})
}

func TestLostStartOfASegmentStopsReadsAfterItsEndIsWrittenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var settings lossSettings
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", compacting, settings.apply)
		values := s.fill("T", "m", 2)
		s.fill("Other", "o", 100)
		second := s.MaxPhyOffset()
		s.fill("Other", "o", 100)
		values = append(values, s.fill("T", "n", 2)...)
		s.fill("Other", "o", 100)
		require.NoError(t, errors.Join(s.Flush(), s.Backfill().Prepare(s.MaxPhyOffset(), false)))
		require.Len(t, s.segments("T"), 1)
		s.SetRetention(func(end PhyOffset, _ bool) (int, error) { return int(max(end-second, 0)), nil })
		s.expire()
		require.NotZero(t, s.MinPhyOffset())
		require.NoError(t, disk.Remove(s.segments("T")[0]))
		s.SetRetention(func(PhyOffset, bool) (int, error) { return 0, nil })
		require.True(t, s.expire())
		s.requireStop(values)
	})
}
