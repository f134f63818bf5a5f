package store

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/testutil"
)

// otherHour is a DeleteWhen that is never now.
func otherHour() string { return fmt.Sprint((time.Now().Hour() + 12) % 24) }

// deletions gathers Listener.FileDeleted.
type deletions struct {
	mu    sync.Mutex
	files []string
}

func (d *deletions) add(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files = append(d.files, name)
}

func (d *deletions) count(part string) (n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, name := range d.files {
		if strings.Contains(name, part) {
			n++
		}
	}
	return n
}

// cleanStore is a store whose clean-up runs when a test asks for it.
func cleanStore(t *testing.T, fs vfs.FS, change func(o *Options)) (*MessageStore, *deletions) {
	t.Helper()
	d := &deletions{}
	o := testOptions(fs, "/store")
	o.DeleteWhen = otherHour()
	o.DeleteCommitLogFilesInterval = time.Millisecond
	o.CleanResourceInterval = time.Hour
	o.Listener.FileDeleted = d.add
	if change != nil {
		change(&o)
	}
	return openStore(t, o), d
}

// age sets the times of the first n log files back by 100 hours.
func age(t *testing.T, s *MessageStore, n int) {
	t.Helper()
	require.NoError(t, s.cl.Files.Flush(0)) // a flush later would make the files new
	for _, mf := range s.cl.Files.List()[:n] {
		require.NoError(t, s.fs.Chtimes(mf.Path, time.Now().Add(-100*time.Hour)))
	}
}

func TestDeleteExpired(t *testing.T) {
	fs := vfs.NewMem()
	s, d := cleanStore(t, fs, nil)
	for _, topic := range []string{"first", "second", "third"} {
		for i := range 400 {
			mustPut(t, s, testMessage(topic, int32(i%4), strings.Repeat("x", 200)))
		}
	}
	awaitDispatch(t, s)
	rec, err := readRecord(s, 0)
	require.NoError(t, err)
	inFirst := int64(16<<10/rec.TotalSize) + 1
	old := int(400/inFirst) + 2 // every file with records of the first topic
	age(t, s, old)
	s.clean.Round()
	require.Zero(t, s.MinPhyOffset(), "not the hour, the disk has room")

	b, reader, ok := s.cl.Slice(0, rec.TotalSize)
	require.True(t, ok)
	held := string(b)
	s.DeleteExpiredFiles()
	require.Eventually(t, func() bool { return d.count("commitlog") == min(old, 10) }, testutil.Wait, testutil.Tick)
	require.Equal(t, held, string(b), "a reader keeps the bytes of a deleted file")
	reader.Release()
	s.DeleteExpiredFiles()
	require.Eventually(t, func() bool { return d.count("commitlog") == old }, testutil.Wait, testutil.Tick)
	require.EqualValues(t, old*16<<10, s.MinPhyOffset())
	check := func() {
		for q := range int32(4) {
			require.Eventually(t, func() bool { return fileQueues(s).Find("first", q).Mark().MinOffset == 100 }, testutil.Wait,
				testutil.Tick)
			require.EqualValues(t, 100, fileQueues(s).Find("first", q).Mark().MaxOffset)
			require.Empty(t, bodies(t, s, "first", q))
			require.Len(t, bodies(t, s, "third", q), 100)
		}
	}
	check()
	closeStore(t, s)
	s, _ = cleanStore(t, fs, nil)
	check()
	require.EqualValues(t, 100, mustPut(t, s, testMessage("first", 0, "x")).QueueOffset)
	require.EqualValues(t, old*16<<10, s.MinPhyOffset())
}

func TestDeleteAtTheHourInBatches(t *testing.T) {
	s, d := cleanStore(t, vfs.NewMem(), func(o *Options) {
		hour := time.Now().Hour() // the next one may begin during the test
		o.DeleteWhen = fmt.Sprintf("%s;%d;%d", otherHour(), hour, (hour+1)%24)
		o.DeleteFileBatchMax = 3
	})
	for range 100 {
		mustPut(t, s, testMessage("T", 0, strings.Repeat("x", 2000)))
	}
	awaitDispatch(t, s)
	files := len(s.cl.Files.List())
	age(t, s, files)
	s.clean.Round()
	require.Equal(t, 3, d.count("commitlog"))
	for range files {
		s.clean.Round()
	}
	require.Equal(t, files-1, d.count("commitlog"), "never the last one")
	awaitDispatch(t, s)
	bodies(t, s, "T", 0)
	mustPut(t, s, testMessage("T", 0, "x"))
}

func TestDiskWatermarks(t *testing.T) {
	fs := vfs.NewMem()
	var refuse []bool
	s, d := cleanStore(t, fs, func(o *Options) {
		o.DeleteFileBatchMax = 1
		o.Listener.DiskFull = func(_ string, _ float64, r bool) { refuse = append(refuse, r) }
	})
	for range 100 {
		mustPut(t, s, testMessage("T", 0, strings.Repeat("x", 2000)))
	}
	awaitDispatch(t, s)
	f := func(percent int, wantDeleted int, wantWritable bool) {
		t.Helper()
		fs.SetUsage(&vfs.DiskUsage{TotalBytes: 100, FreeBytes: uint64(100 - percent), UsedRatio: float64(percent) / 100})
		s.clean.Round()
		require.Equal(t, wantDeleted, d.count("commitlog"))
		ok, why := s.Writable()
		require.Equal(t, wantWritable, ok)
		if !ok {
			require.ErrorIs(t, why, ErrDiskFull)
			require.ErrorContains(t, why, "is used by 91 %, the limit is 90 %")
		}
	}
	f(70, 0, true)
	f(80, 0, true) // nothing has expired
	age(t, s, 1)
	f(80, 1, true)
	f(86, 2, true) // regardless of age
	f(91, 3, false)
	r := s.Put(testMessage("T", 0, "x"))
	require.Equal(t, ServiceNotAvailable, r.Status)
	f(50, 3, true)
	require.Equal(t, []bool{true, true, false, false}, refuse, "the log's disk and the queues'")
	mustPut(t, s, testMessage("T", 0, "x"))
	require.InDelta(t, 0.5, s.CommitLogDiskRatio(), 0.001)
}

func TestForcedDeletionCanBeForbidden(t *testing.T) {
	fs := vfs.NewMem()
	s, d := cleanStore(t, fs, func(o *Options) { o.CleanFileForciblyEnable = false })
	for range 100 {
		mustPut(t, s, testMessage("T", 0, strings.Repeat("x", 2000)))
	}
	fs.SetUsage(&vfs.DiskUsage{UsedRatio: 0.95})
	s.clean.Round()
	require.Zero(t, d.count("commitlog"))
}

// Only the checkpoint knows where a queue ends whose records have expired and whose file is damaged.
func TestExpiredQueueKeepsItsOffsetsThroughRepeatedDamage(t *testing.T) {
	fs := vfs.NewMem()
	s, _ := cleanStore(t, fs, nil)
	mustPut(t, s, testMessage("idle", 0, "x"))
	for range 200 {
		mustPut(t, s, testMessage("busy", 0, strings.Repeat("x", 200)))
	}
	awaitDispatch(t, s)
	age(t, s, 1)
	s.DeleteExpiredFiles()
	require.Eventually(t, func() bool { return s.MinPhyOffset() > 0 }, testutil.Wait, testutil.Tick)
	closeStore(t, s)
	for range 3 {
		patch(t, fs, "/store/consumequeue/idle/0/00000000000000000000", 0, make([]byte, 20))
		s, _ = cleanStore(t, fs, nil)
		require.EqualValues(t, 1, s.queues.Open("idle", 0).Info().Next.Load())
		require.NoError(t, s.queues.SaveMarks())
		fs = killStore(t, fs, s)
	}
}
