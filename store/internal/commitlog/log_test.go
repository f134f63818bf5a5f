package commitlog

import (
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/testutil"
)

// testLog is a started Log without the rest of a store.
type testLog struct {
	*Log
	failed atomic.Pointer[error]
}

func newTestLog(t testing.TB, fs vfs.FS, dir string, change func(o *base.Settings)) *testLog {
	t.Helper()
	o := testutil.Settings(fs, dir)
	o.MappedFileSizeCommitLog = 64 << 10
	if change != nil {
		change(o)
	}
	require.NoError(t, vfs.MkdirAllSync(fs, o.CommitLogDir))
	tl := &testLog{}
	tl.Log = New(o, new(base.Flags), checkpoint.NewStore(fs, dir), func(err error) { tl.failed.Store(&err) })
	require.NoError(t, tl.UsePool())
	tl.Start()
	return tl
}

func (tl *testLog) stop(t testing.TB) {
	t.Helper()
	tl.flags.Set(base.FlagClosed, nil)
	tl.Close()
	tl.Files.Close()
	if tl.Pool != nil {
		tl.Pool.Close()
	}
	require.Eventually(t, func() bool { return tl.Files.Mappings() == 0 }, testutil.Wait, testutil.Tick)
}

func testRecord(t testing.TB, topic string, body []byte) []byte {
	t.Helper()
	rec, err := codec.AppendRecord(nil, &codec.Message{Topic: topic, Body: body, BornTimestamp: 1})
	require.NoError(t, err)
	return rec
}

func TestCommitLogPutRollsWithBlank(t *testing.T) {
	f := func(fs vfs.FS, dir string) {
		t.Helper()
		tl := newTestLog(t, fs, dir, nil)
		rec := testRecord(t, "T", make([]byte, 10000))
		var next Counter
		perFile := (64<<10 - codec.BlankRecordBytes) / len(rec)
		var last Placed
		for i := range 2*perFile + 1 {
			at, err := tl.Put(rec, &next, 0, nil, false)
			require.NoError(t, err)
			require.EqualValues(t, i, at.QueueOffset)
			require.EqualValues(t, i/perFile*(64<<10)+i%perFile*len(rec), at.PhyOffset)
			require.GreaterOrEqual(t, at.StoreTimestamp, last.StoreTimestamp)
			last = at
			b, mf, ok := tl.Slice(at.PhyOffset, len(rec))
			require.True(t, ok)
			parsed, err := codec.ParseRecord(b, true)
			mf.Release()
			require.NoError(t, err)
			require.Equal(t, at.PhyOffset, parsed.PhyOffset)
			require.Equal(t, at.QueueOffset, parsed.QueueOffset)
			require.Equal(t, at.StoreTimestamp, parsed.StoreTimestamp)
		}
		blankAt := codec.PhyOffset(perFile * len(rec))
		b, mf, ok := tl.Slice(blankAt, 64<<10-int(blankAt))
		require.True(t, ok)
		size, magic := codec.RecordSize(b)
		require.Equal(t, len(b), size)
		require.Equal(t, codec.MagicBlank, magic)
		require.Equal(t, make([]byte, len(b)-8), b[8:])
		mf.Release()

		_, err := tl.Put(make([]byte, 64<<10), nil, 0, nil, false)
		require.ErrorIs(t, err, ErrTooLongForFile)
		tl.stop(t)
		names, err := fs.List(path.Join(dir, "commitlog"))
		require.NoError(t, err)
		require.Len(t, names, 3, "the spare file is deleted at the stop")
	}
	f(vfs.NewMem(), "/store")
	f(vfs.OS, t.TempDir())
}

func TestCommitLogConcurrentPuts(t *testing.T) {
	tl := newTestLog(t, vfs.NewMem(), "/store", nil)
	const writers, each = 4, 500
	var nexts [writers]Counter
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			rec := testRecord(t, "T", make([]byte, 700+w))
			for i := range each {
				at, err := tl.Put(rec, &nexts[w], 0, nil, false)
				if err != nil || int(at.QueueOffset) != i {
					t.Errorf("put %d of %d: %v %v", i, w, at, err)
					return
				}
			}
		})
	}
	wg.Wait()
	count := 0
	for p := codec.PhyOffset(0); p < tl.MaxOffset(); {
		b, mf, ok := tl.Slice(p, 8)
		require.True(t, ok)
		size, magic := codec.RecordSize(b)
		mf.Release()
		if magic != codec.MagicBlank {
			count++
		}
		p += codec.PhyOffset(size)
	}
	require.Equal(t, writers*each, count)
	tl.stop(t)
}

func TestCommitLogCanAppend(t *testing.T) {
	tl := newTestLog(t, vfs.NewMem(), "/store", nil)
	require.Eventually(t, func() bool { return tl.CanAppend(1000) }, testutil.Wait, testutil.Tick,
		"the first file is made at the start")
	require.False(t, tl.CanAppend(1<<20))
	var next Counter
	rec := testRecord(t, "T", make([]byte, 20000))
	for range 10 {
		require.Eventually(t, func() bool { return tl.CanAppend(int64(len(rec))) }, testutil.Wait, testutil.Tick)
		_, err := tl.Put(rec, &next, 0, nil, false)
		require.NoError(t, err)
	}
	tl.stop(t)
}

func TestCommitLogDiskFull(t *testing.T) {
	fs := vfs.NewMemWith(vfs.MemOptions{LimitBytes: 100 << 10})
	tl := newTestLog(t, fs, "/store", nil)
	rec := testRecord(t, "T", make([]byte, 30000))
	var next Counter
	for range 2 {
		_, err := tl.Put(rec, &next, 0, nil, false)
		require.NoError(t, err)
	}
	_, err := tl.Put(rec, &next, 0, nil, false)
	require.ErrorIs(t, err, ErrNoFile)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.True(t, base.IsDiskFull(err))
	require.EqualValues(t, 2, next.Load())
	fs.SetLimit(0)
	var at Placed
	require.Eventually(t, func() bool {
		at, err = tl.Put(rec, &next, 0, nil, false)
		return err == nil
	}, testutil.Wait, testutil.Tick)
	require.EqualValues(t, 64<<10, at.PhyOffset)
	tl.stop(t)
}

func TestCommitLogAsyncFlush(t *testing.T) {
	tl := newTestLog(t, vfs.NewMem(), "/store", func(o *base.Settings) {
		testutil.Retune(o, func(t *base.Tuning) { t.FlushIntervalCommitLog = time.Millisecond })
		testutil.Retune(o, func(t *base.Tuning) { t.FlushCommitLogThoroughInterval = 20 * time.Millisecond })
	})
	var next Counter
	at, err := tl.Put(testRecord(t, "T", nil), &next, 0, nil, false)
	require.NoError(t, err)
	tl.Flusher.Appended()
	require.Eventually(t, func() bool { return tl.FlushedWhere() == tl.MaxOffset() }, testutil.Wait, testutil.Tick)
	require.True(t, tl.Flusher.Durable(tl.MaxOffset(), 0, nil))
	require.Eventually(t, func() bool {
		return tl.Flusher.(*FlushRealTimeService).checkpoint.LogTime() == at.StoreTimestamp
	}, testutil.Wait, testutil.Tick)
	tl.stop(t)
}

func TestCommitLogSyncFlush(t *testing.T) {
	tl := newTestLog(t, vfs.NewMem(), "/store", func(o *base.Settings) { o.SyncFlush = true })
	var next Counter
	rec := testRecord(t, "T", make([]byte, 1000))
	var waiting sync.WaitGroup
	for range 200 {
		at, err := tl.Put(rec, &next, 0, nil, false)
		require.NoError(t, err)
		end := at.PhyOffset + codec.PhyOffset(len(rec))
		waiting.Add(1)
		done := func(status FlushResult) {
			if status != FlushDone || tl.FlushedWhere() < end {
				t.Errorf("status %v, flushed %d, end %d", status, tl.FlushedWhere(), end)
			}
			waiting.Done()
		}
		if tl.Flusher.Durable(end, 0, waiterFunc(done)) {
			done(FlushDone)
		}
	}
	waiting.Wait()
	require.Equal(t, tl.MaxOffset(), tl.ConfirmOffset())
	tl.stop(t)
}

type waiterFunc func(FlushResult)

func (f waiterFunc) FlushEnded(r FlushResult) { f(r) }
