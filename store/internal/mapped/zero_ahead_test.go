package mapped

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/testlog"
	"skylark/internal/vfs"
	"skylark/store/internal/testutil"
)

// zeroFile is a log file of size bytes to which zeros are written ahead.
func zeroFile(t *testing.T, fs vfs.FS, size int64) *File {
	t.Helper()
	require.NoError(t, fs.MkdirAll("/log"))
	var live atomic.Int64
	mf, err := createMappedFile(fs, "/log/00000000000000000000", 0, size, &live)
	require.NoError(t, err)
	o := testutil.Settings(vfs.NewMem(), "/")
	mf.StartZeros(o)
	require.True(t, mf.WritesZeros())
	return mf
}

// TestZerosSpareTheWriter: a writer who gets ahead of the zeros keeps what it wrote, and what it has not claimed is zero.
func TestZerosSpareTheWriter(t *testing.T) {
	const size = 8 << 20
	mf := zeroFile(t, vfs.NewMem(), size)
	log := &testlog.Text{}
	logger := slog.New(slog.NewTextHandler(log, nil))
	var done sync.WaitGroup
	done.Go(func() {
		for mf.populated.Load() < size {
			PopulateAhead(mf, min(mf.wrotePosition.Load()+300_000, size),
				[]int64{ZeroPiece, syncZeroPiece, HugeZeroPiece}[mf.wrotePosition.Load()%3], logger)
		}
	})
	rng, want := rand.New(rand.NewPCG(1, 2)), make([]byte, size)
	for pos := int64(0); pos < size; {
		end := min(pos+1+rng.Int64N(100_000), size)
		for i := pos; i < end; i++ {
			want[i] = byte(rng.Uint32() | 1)
		}
		mf.Claim(end)
		copy(mf.Data()[pos:end], want[pos:end])
		mf.wrotePosition.Store(end)
		pos = end
	}
	done.Wait()
	require.True(t, bytes.Equal(want, mf.Data()))
	require.Empty(t, log.String())
	mf.ReleaseNow()
}

// TestZerosNeedAClaim: zeros never go to what was written, also when a writer forgot to claim it.
func TestZerosNeedAClaim(t *testing.T) {
	mf := zeroFile(t, vfs.NewMem(), 1<<20)
	log := &testlog.Text{}
	logger := slog.New(slog.NewTextHandler(log, nil))
	copy(mf.Data(), "written")
	mf.wrotePosition.Store(7)
	PopulateAhead(mf, 1<<20, ZeroPiece, logger)
	require.Equal(t, "written", string(mf.Data()[:7]))
	require.Equal(t, 1, log.Count("BUG"))
	require.EqualValues(t, 1<<20, mf.populated.Load(), "it is populated nevertheless")
	mf.ReleaseNow()
}

// TestZerosEndWithTheFile: the rest of a file that the writer has left is not filled.
func TestZerosEndWithTheFile(t *testing.T) {
	mf := zeroFile(t, vfs.NewMem(), 1<<20)
	log := &testlog.Text{}
	mf.Claim(100)
	mf.Fill(100)
	PopulateAhead(mf, 1<<20, ZeroPiece, slog.New(slog.NewTextHandler(log, nil)))
	require.False(t, mf.WritesZeros())
	require.Empty(t, log.String())
	mf.ReleaseNow()
}

// TestZerosStayInTheirFile: a file that was cut has a successor of the same name, which zeros for the old one do not reach.
func TestZerosStayInTheirFile(t *testing.T) {
	mf := zeroFile(t, vfs.NewMem(), 1<<20)
	mf.Claim(5000)
	copy(mf.Data(), strings.Repeat("a", 5000))
	mf.wrotePosition.Store(5000)
	var live atomic.Int64
	fresh, err := mf.copyTo(3000, &live)
	require.NoError(t, err)
	require.False(t, fresh.WritesZeros())
	want := strings.Repeat("a", 3000) + strings.Repeat("b", 400_000)
	fresh.Claim(403_000)
	copy(fresh.Data()[3000:], want[3000:])
	PopulateAhead(mf, 1<<20, ZeroPiece, slog.New(slog.DiscardHandler))
	require.Equal(t, want, string(fresh.Data()[:403_000]))
	fresh.ReleaseNow()
	mf.ReleaseNow()
}

// watchedFS calls opened before a file is opened for writing, as it is for each Prewrite.
type watchedFS struct {
	vfs.FS
	opened func()
}

func (fs watchedFS) OpenReadWrite(name string) (vfs.File, error) {
	fs.opened()
	return fs.FS.OpenReadWrite(name)
}

func TestPagesOnTheirWayToTheDiskAreNotReady(t *testing.T) {
	mf := zeroFile(t, vfs.NewMem(), 4<<20)
	defer mf.ReleaseNow()
	var ready []int64
	mf.FS = watchedFS{mf.FS, func() { ready = append(ready, mf.ReadyEnd()) }}
	o := testutil.Settings(mf.FS, "/")
	o.SyncFlush = true
	PrepareAhead(mf, 3<<20, ZeroPiece, o)
	require.Equal(t, []int64{0, 1 << 20, 2 << 20}, ready)
	require.EqualValues(t, 3<<20, mf.ReadyEnd())
}

func TestOnlySmallGroupsGetBlocksWrittenAhead(t *testing.T) {
	mf, prewrites := zeroFile(t, vfs.NewMem(), 16<<20), 0
	defer mf.ReleaseNow()
	mf.FS = watchedFS{mf.FS, func() { prewrites++ }}
	o := testutil.Settings(mf.FS, "/")
	o.SyncFlush = true
	for _, groupBytes := range []int{1000, 50_000, 1000} {
		for range 30 {
			mf.Claim(mf.WrotePosition() + int64(groupBytes))
			require.NoError(t, mf.Append(make([]byte, groupBytes)))
			require.NoError(t, mf.flush())
		}
		prewrites = 0
		PrepareAhead(mf, mf.WrotePosition()+1<<20, mf.SyncPiece(), o)
		require.Equal(t, groupBytes == 1000, prewrites > 0)
		require.GreaterOrEqual(t, mf.ReadyEnd(), mf.WrotePosition()+1<<20)
	}
}
