package store

import (
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/clock"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/mapped"
	"skylark/store/internal/testutil"
)

// failOneSync lets the next sync of a file with part in its name fail.
func failOneSync(fs *vfs.MemFS, part string) {
	var failed atomic.Bool
	fs.FailSyncs(func(name string) error {
		if strings.Contains(name, part) && !failed.Swap(true) {
			return syscall.EIO
		}
		return nil
	})
}

func TestUnconfirmedTailIsWrittenAgain(t *testing.T) {
	fs := vfs.NewMem()
	o, _ := damageOptions(fs)
	o.MappedFileSizeCommitLog = 1 << 20
	s := openStore(t, o)
	mustPut(t, s, testMessage("T", 0, "first"))
	failOneSync(fs, "commitlog")
	require.Equal(t, ServiceNotAvailable, s.Put(testMessage("T", 0, strings.Repeat("x", 8192))).Status)
	closeStore(t, s)

	s = openStore(t, o)
	for range 50 {
		mustPut(t, s, testMessage("T", 0, "acknowledged"))
	}
	awaitDispatch(t, s)
	for seed := range uint64(10) {
		o.FS = fs.CrashClone(seed)
		require.Len(t, consume(t, openStore(t, o), base.QueueKey{Topic: "T", QueueID: 0}), 52)
	}
}

func TestAnyFailedSyncStopsAcknowledgements(t *testing.T) {
	for _, file := range []string{"commitlog", "consumequeue", "index", checkpoint.StoreFile, checkpoint.QueuesFile,
		checkpoint.LogFile} {
		fs := vfs.NewMem()
		s := unflushedStore(t, fs)
		m := testMessage("T", 0, "m")
		m.Properties = []byte("KEYS\x01k\x02")
		mustPut(t, s, m)
		awaitDispatch(t, s)
		require.Eventually(t, func() bool { return s.index.Behind() == 0 }, testutil.Wait, testutil.Tick)
		failOneSync(fs, file)
		for range 2 {
			require.ErrorIs(t, errors.Join(s.Flush(), s.flushQueues.thorough()), syscall.EIO, file)
			r := s.Put(m)
			require.Equal(t, ServiceNotAvailable, r.Status, file)
			require.ErrorIs(t, r.Err, syscall.EIO)
		}
		require.Len(t, consume(t, s, base.QueueKey{Topic: "T", QueueID: 0}), 1, "reads go on")
		_ = s.Close()
		aborted, err := Aborted(fs, "/store")
		require.NoError(t, err)
		require.True(t, aborted, file)
	}
}

// Truncating a mapped file raises the same SIGBUS as a full copy-on-write volume.
func TestFaultsOnMappingsDoNotEndTheProcess(t *testing.T) {
	dir := t.TempDir()
	o, _ := damageOptions(vfs.OS)
	o.RootDir, o.CommitLogDir = dir, dir+"/commitlog"
	s := openStore(t, o)
	var last PutResult
	for range 30 { // three files of ten
		last = mustPut(t, s, testMessage("T", 0, strings.Repeat("x", 1500)))
	}
	awaitDispatch(t, s)
	k := base.QueueKey{Topic: "T", QueueID: 0}

	require.NoError(t, os.Truncate(dir+"/consumequeue/T/0/"+mapped.OffsetFileName(0), 0))
	require.Len(t, consume(t, s, k), 30, "the queue is rebuilt")

	require.NoError(t, os.Truncate(dir+"/commitlog/"+mapped.OffsetFileName(0), 0))
	_, err := s.ReadRecord(0, nil)
	require.ErrorIs(t, err, vfs.ErrFault)
	require.EqualValues(t, -1, s.EarliestMessageTime())
	require.EqualValues(t, -1, s.StoreTimeOf("T", 0, 0))
	require.Zero(t, s.OffsetByTime("T", 0, 0, BoundaryLower))
	require.Len(t, consume(t, s, k), 20)

	require.NoError(t, os.Truncate(s.cl.Files.Find(int64(last.PhyOffset)).Path, 0))
	r := s.Put(testMessage("T", 0, "m"))
	require.Equal(t, ServiceNotAvailable, r.Status)
	require.ErrorIs(t, r.Err, vfs.ErrFault)
	require.Len(t, consume(t, s, k), 10, "reads go on")
}

func TestUnreadableLogIsNotOverwrittenByAStart(t *testing.T) {
	sp := newSpecimen(t, 100, nil)
	before := snapshotTree(t, sp.killed, "/")
	o, _ := damageOptions(errorfs.Wrap(sp.killed,
		&errorfs.Rule{Ops: errorfs.OpRead, Path: "*/commitlog/*00000", Err: syscall.EIO}))
	_, err := Open(o)
	require.ErrorIs(t, err, syscall.EIO)
	require.ErrorContains(t, err, "`skylark store repair /store`")
	require.Equal(t, before, snapshotTree(t, sp.killed, "/"))
}

// Java's checkpoint holds times. After the clock was corrected it vouches for records that came later.
func TestQueuesSurviveAPowerCutAfterTheClockWentBack(t *testing.T) {
	fs, wall := vfs.NewMem(), clock.NewStepped(clock.System)
	o, _ := damageOptions(fs)
	o.Clock = wall
	s := openStore(t, o)
	mustPut(t, s, testMessage("Rare", 0, "first"))
	closeStore(t, s)
	wall.Step(-time.Hour)
	s = openStore(t, o)
	mustPut(t, s, testMessage("Rare", 0, "second"))
	fillStore(t, s, 200, "m")
	for seed := range uint64(10) {
		o.FS = fs.CrashClone(seed)
		require.Equal(t, []string{"first", "second"}, bodies(t, openStore(t, o), "Rare", 0))
	}
}
