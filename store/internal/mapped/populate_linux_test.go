package mapped

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/testutil"
)

// dirtiedBytes is how much of the page cache this thread has made dirty, in whole folios.
func dirtiedBytes(t *testing.T) (n int64) {
	text, err := os.ReadFile("/proc/thread-self/io")
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(text), "\nwrite_bytes:")
	_, err = fmt.Sscan(rest, &n)
	require.NoError(t, err)
	return n
}

func TestSyncFlushWritesLittleMoreThanItsRecords(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	const size, flushes = 8 << 20, 20
	for _, piece := range []int64{0, HugeZeroPiece} {
		o := testutil.Settings(vfs.OS, t.TempDir())
		o.SyncFlush = true
		mf, err := createMappedFile(o.FS, filepath.Join(o.RootDir, "log"), 0, size, new(atomic.Int64))
		require.NoError(t, err)
		defer mf.ReleaseNow()
		mf.StartZeros(o)
		PrepareAhead(mf, size, piece, o)
		require.NoError(t, mf.Append(make([]byte, size/2))) // read-ahead makes larger folios as it goes on
		require.NoError(t, mf.flush())

		before := dirtiedBytes(t)
		for range flushes {
			require.NoError(t, mf.Append([]byte("record")))
			require.NoError(t, mf.flush())
		}
		page := int64(os.Getpagesize()) // one more for the inode, and one to spare
		require.LessOrEqual(t, (dirtiedBytes(t)-before)/flushes, max(min(piece, 32<<10), page)+2*page, "piece %d", piece)
	}
}
