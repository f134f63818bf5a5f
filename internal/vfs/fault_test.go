package vfs

import (
	"os"
	"path"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCatchFault(t *testing.T) {
	name := path.Join(t.TempDir(), "f")
	f, err := OS.Create(name)
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, f.Allocate(0, PageSize))
	m, err := f.Map(PageSize, true)
	require.NoError(t, err)
	defer m.Unmap()
	store := func(at int) (err error) {
		defer CatchFault(ArmFault(), &err)
		m.Bytes()[at] = 1
		return nil
	}
	require.NoError(t, store(0))
	require.NoError(t, os.Truncate(name, 0))
	require.ErrorIs(t, store(0), ErrFault)
	require.Panics(t, func() { _ = store(PageSize) }, "a bug is no fault")
}

func TestFailedSyncLeavesPagesClean(t *testing.T) {
	fs := NewMem()
	require.NoError(t, WriteFileAtomic(fs, "/f", []byte("old"), false))
	write := func(text string) error {
		f, err := fs.OpenReadWrite("/f")
		require.NoError(t, err)
		defer f.Close()
		_, err = f.WriteAt([]byte(text), 0)
		require.NoError(t, err)
		return f.Sync()
	}
	read := func(fs FS) string {
		data, err := ReadFile(fs, "/f")
		require.NoError(t, err)
		return string(data)
	}
	fs.FailSyncs(func(string) error { return syscall.EIO })
	require.ErrorIs(t, write("new"), syscall.EIO)
	fs = fs.KillClone()
	require.NoError(t, write(""), "the next sync succeeds")
	require.Equal(t, "new", read(fs))
	for seed := range uint64(10) {
		require.Equal(t, "old", read(fs.CrashClone(seed)))
	}
	require.NoError(t, write("new"))
	require.Equal(t, "new", read(fs.CrashClone(1)))
}

func TestLockDirectory(t *testing.T) {
	for fs, dir := range map[FS]string{OS: t.TempDir(), NewMem(): "/d"} {
		require.NoError(t, fs.MkdirAll(dir))
		lock, err := fs.Lock(dir)
		require.NoError(t, err)
		require.NoError(t, fs.SyncDir(dir), "closing another descriptor keeps the lock")
		_, err = fs.Lock(dir)
		require.ErrorIs(t, err, ErrLocked)
		require.NoError(t, lock.Close())
		lock, err = fs.Lock(dir)
		require.NoError(t, err)
		require.NoError(t, lock.Close())
	}
}
