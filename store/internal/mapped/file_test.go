package mapped

import (
	"bytes"
	"path"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/testutil"
)

// waitUnmapped waits for the unmapping goroutines of released files.
func waitUnmapped(t *testing.T, live *atomic.Int64, want int64) {
	t.Helper()
	require.Eventually(t, func() bool { return live.Load() == want }, testutil.Wait, testutil.Tick)
}

func TestMappedFileAppend(t *testing.T) {
	f := func(fs vfs.FS, dir string, size int64) {
		t.Helper()
		var live atomic.Int64
		mf, err := createMappedFile(fs, path.Join(dir, "00000000000000000000"), 0, size, &live)
		require.NoError(t, err)
		record := bytes.Repeat([]byte{7}, 1000)
		n := int64(0)
		for ; n+1000 <= size; n += 1000 {
			require.NoError(t, mf.Append(record))
		}
		require.Equal(t, n, mf.wrotePosition.Load())
		require.NoError(t, mf.Append(record[:size-n]))
		require.True(t, mf.Full())

		b, ok := mf.Slice(1000, 500)
		require.True(t, ok)
		require.Equal(t, record[:500], b)
		_, ok = mf.Slice(size-10, 11)
		require.False(t, ok, "behind the end")
		require.NoError(t, mf.flush())
		require.Equal(t, size, mf.flushedPosition.Load())

		// The reader keeps the bytes when the file is deleted.
		require.NoError(t, mf.Destroy())
		_, err = fs.Stat(mf.Path)
		require.ErrorIs(t, err, syscall.ENOENT)
		require.Equal(t, record[:500], b)
		mf.Release()
		require.False(t, mf.Acquire())
		waitUnmapped(t, &live, 0)
	}
	f(vfs.NewMem(), "/", 5000)
	f(vfs.NewMem(), "/", 3*firstReserveBytes)
	f(vfs.OS, t.TempDir(), 5000)
	f(vfs.OS, t.TempDir(), 20*firstReserveBytes)
}

func TestMappedFileDiskFull(t *testing.T) {
	var live atomic.Int64
	fs := vfs.NewMemWith(vfs.MemOptions{LimitBytes: 100 << 10})
	_, err := createMappedFile(fs, "/0", 0, 200<<10, &live)
	require.ErrorIs(t, err, syscall.ENOSPC)
	names, err := fs.List("/")
	require.NoError(t, err)
	require.Empty(t, names, "nothing may stay behind")

	// A sparse file of an earlier run fails when it needs blocks, not by a signal.
	f, err := vfs.OpenSized(fs, "/0", 200<<10)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	mf, err := openMappedFile(fs, "/0", 0, 200<<10, &live)
	require.NoError(t, err)
	mf.SetPosition(0)
	require.NoError(t, mf.Append(make([]byte, firstReserveBytes)))
	require.ErrorIs(t, mf.Append([]byte{1}), syscall.ENOSPC)
	require.EqualValues(t, firstReserveBytes, mf.wrotePosition.Load())
	fs.SetLimit(0)
	require.NoError(t, mf.Append([]byte{1}))
	mf.Release()
	waitUnmapped(t, &live, 0)
}

// Append writes as the log does.
func (mf *File) Append(b []byte) error {
	pos := mf.wrotePosition.Load()
	if err := mf.Reserve(pos + int64(len(b))); err != nil {
		return err
	}
	mf.wrotePosition.Store(pos + int64(copy(mf.Writable()[pos:], b)))
	return nil
}
