package store

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/testutil"
)

// A write of a slave that fails, or leaves half of the piece, shows nothing of it, leaves nothing for a recovery to find,
// and can be done again.
func TestFollowerWriteFails(t *testing.T) {
	f := func(rule *errorfs.Rule) {
		t.Helper()
		mem := vfs.NewMem()
		master := openStore(t, testOptions(mem, "/master"))
		fillStore(t, master, 40, "a")
		o := testOptions(errorfs.Wrap(mem, rule), "/slave")
		s, err := Open(o)
		require.NoError(t, err)
		s.Follow()
		require.NoError(t, s.Start())
		require.NoError(t, s.cl.SetBulk(true))
		half := PhyOffset(0)
		for at := PhyOffset(0); at < 4000; at = half {
			seg, ok := master.ReadLog(at, 1000)
			require.True(t, ok)
			require.NoError(t, s.AppendLog(at, seg.Bytes))
			half += PhyOffset(len(seg.Bytes))
			seg.Owner.Release()
		}
		seg, ok := master.ReadLog(half, 2000)
		require.True(t, ok)
		require.ErrorContains(t, s.AppendLog(half, seg.Bytes), "input/output error")
		require.Equal(t, half, s.MaxPhyOffset())
		mf := s.cl.Files.Last()
		for i, b := range mf.Data()[half : half+2000] {
			require.Zero(t, b, "byte %d behind the end", i)
		}
		require.NoError(t, s.AppendLog(half, seg.Bytes))
		half += PhyOffset(len(seg.Bytes))
		seg.Owner.Release()
		copyLog(t, master, s, half, 3000, rand.New(rand.NewPCG(3, 3)))
		require.Equal(t, logBytes(master), logBytes(s))
		closeStore(t, s)
	}
	f(&errorfs.Rule{Ops: errorfs.OpWrite, Path: "/slave/commitlog/*", Nth: 5, Err: syscall.EIO})
	f(&errorfs.Rule{Ops: errorfs.OpWrite, Path: "/slave/commitlog/*", Nth: 5,
		Err: &errorfs.Partial{Bytes: 1500, Err: syscall.EIO}})
}

// A slave says what keeps it from copying, and only that; a pause of puts is no reason.
func TestFollowerRefuses(t *testing.T) {
	mem := vfs.NewMem()
	master := openStore(t, testOptions(mem, "/master"))
	fillStore(t, master, 10, "a")
	s := followerStore(t, testOptions(mem, "/slave"))
	seg, ok := master.ReadLog(0, 1000)
	require.True(t, ok)
	defer seg.Owner.Release()
	s.PausePuts(errors.New("handed over"))
	s.flags.Set(base.FlagDiskFull, errors.New("91 %"))
	s.flags.Set(base.FlagLogicsQueueError, errors.New("EIO")) // of the three, only this stops a copy
	require.EqualError(t, s.AppendLog(0, seg.Bytes), "store: not writable: a ConsumeQueue could not be written: EIO")
	require.Zero(t, s.MaxPhyOffset())
	s.flags.Clear(base.FlagLogicsQueueError)
	require.NoError(t, s.AppendLog(0, seg.Bytes))
	require.EqualValues(t, len(seg.Bytes), s.MaxPhyOffset())
}

// A slave that becomes master has pages ready for its writer, although none were while it was a slave.
func TestLeadPopulatesAhead(t *testing.T) {
	mem := vfs.NewMem()
	master := openStore(t, testOptions(mem, "/master"))
	fillStore(t, master, 300, "a")
	s := followerStore(t, testOptions(mem, "/slave"))
	require.NoError(t, s.cl.SetBulk(true))
	copyLog(t, master, s, 0, 5000, rand.New(rand.NewPCG(5, 5)))
	awaitDispatch(t, s)
	require.NoError(t, s.Lead())
	require.Nil(t, s.cl.CopyTo.F)
	require.Eventually(t, func() bool { return s.CanAppend(1024) }, testutil.Wait, testutil.Tick)
	mustPut(t, s, testMessage("T", 0, "mine"))
	require.Zero(t, s.WriterPageFaults())
	awaitDispatch(t, s)
}

// A slave is written in both ways in turns, and has the same bytes.
func TestFollowerWritesBothWays(t *testing.T) {
	f := func(fs vfs.FS, masterDir, slaveDir string) {
		t.Helper()
		master := openStore(t, testOptions(fs, masterDir))
		s := followerStore(t, testOptions(fs, slaveDir))
		rnd := rand.New(rand.NewPCG(9, 9))
		for range 20 {
			fillStore(t, master, 20, "a")
			require.NoError(t, s.cl.SetBulk(rnd.IntN(2) == 0))
			copyLog(t, master, s, s.MaxPhyOffset(), 3000, rnd)
		}
		require.Equal(t, logBytes(master), logBytes(s))
		awaitDispatch(t, s)
		awaitDispatch(t, master)
		require.Equal(t, bodies(t, master, "T", 1), bodies(t, s, "T", 1))
		require.NoError(t, s.Flush())
	}
	f(vfs.NewMem(), "/master", "/slave")
	f(vfs.OS, t.TempDir(), t.TempDir())
}

func TestFlushingFollowerWritesLargeGroupsWithSystemCalls(t *testing.T) {
	large := func(o Options) Options { o.MappedFileSizeCommitLog = 256 << 10; return o }
	master, disk := openStore(t, large(testOptions(vfs.NewMem(), "/master"))), vfs.NewMem()
	o := testOptions(disk, "/slave")
	o.FlushDiskType = SyncFlush
	s, rnd := followerStore(t, large(o)), rand.New(rand.NewPCG(1, 1))
	for _, messages := range []int{40, 1, 40} {
		for range 20 {
			for range messages {
				mustPut(t, master, testMessage("T", 0, string(make([]byte, 1000))))
			}
			s.FlushAfter(func() { copyLog(t, master, s, s.MaxPhyOffset(), 32<<10, rnd) }, func() { t.Error("stalled") })
		}
		require.Equal(t, messages > 1, s.cl.CopyTo.F != nil)
		crashed := followerStore(t, large(testOptions(disk.CrashClone(rnd.Uint64()), "/slave")))
		require.Equal(t, logBytes(master), logBytes(crashed))
	}
}
