package commitlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/testutil"
)

func TestPagesTouched(t *testing.T) {
	f := func(from, to, want int64) {
		t.Helper()
		require.Equal(t, want, pagesTouched(from, to))
	}
	f(0, 0, 0)
	f(0, 1, 1)
	f(1, 4096, 0)
	f(1, 4097, 1)
	f(4096, 4097, 1)
	f(4000, 12289, 3)
}

// manualClock shows the time that a test gives it.
type manualClock struct {
	clock.Clock
	now time.Time
}

func (c *manualClock) Now() time.Time { return c.now }

func TestPieceFollowsTheRate(t *testing.T) {
	o, ck := testutil.Settings(vfs.NewMem(), "/store"), &manualClock{now: time.Unix(1, 0)}
	o.Clock = ck
	s := &PopulateAheadService{o: o}
	f := func(mib, mibPerSecond int, want int64) {
		t.Helper()
		for range mib {
			ck.now = ck.now.Add(time.Second / time.Duration(mibPerSecond))
			s.measure(s.lookedEnd + 1<<20)
		}
		require.Equal(t, want, s.piece)
	}
	f(100, 10, 0)
	f(100, 20, mapped.ZeroPiece)
	f(8, 500, mapped.ZeroPiece)
	f(100, 100, mapped.HugeZeroPiece)
	f(8, 20, mapped.HugeZeroPiece)
	f(100, 20, mapped.ZeroPiece)
	f(1, 1, 0)
}

func TestWriterPageFaultsAreCounted(t *testing.T) {
	tl := newTestLog(t, vfs.NewMem(), "/store", nil)
	require.Eventually(t, func() bool { return tl.CanAppend(1000) }, testutil.Wait, testutil.Tick)
	tl.Populate.close() // the helper is late
	tl.Populate.stop = make(chan struct{})
	tl.Alloc.ready.Load().SetPosition(0)
	_, err := tl.Put(testRecord(t, "T", make([]byte, 10000)), nil, 0, nil, false)
	require.NoError(t, err)
	require.Positive(t, tl.writerFaults.Load())
	tl.stop(t)
}

// TestWarmFilesAreUnlocked: a file is locked while it is written and a while longer.
func TestWarmFilesAreUnlocked(t *testing.T) {
	tl := newTestLog(t, vfs.NewMem(), "/store", func(o *base.Settings) {
		testutil.Retune(o, func(t *base.Tuning) { t.WarmMapedFileEnable = true })
	})
	var first *mapped.File
	require.Eventually(t, func() bool {
		first = tl.Alloc.ready.Load()
		return first != nil && first.Pinned()
	}, testutil.Wait, testutil.Tick)
	rec := testRecord(t, "T", make([]byte, 40000))
	for range 2 {
		_, err := tl.Put(rec, nil, 0, nil, false)
		require.NoError(t, err)
	}
	require.False(t, first.Pinned(), "left")
	tl.stop(t)
}
