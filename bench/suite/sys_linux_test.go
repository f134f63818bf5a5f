package suite

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// A broker maps its log, and the system keeps mapped pages until they are taken out of that process.
func TestEvictMappedFile(t *testing.T) {
	const size = 1 << 20
	dir := t.TempDir()
	var fs unix.Statfs_t
	require.NoError(t, unix.Statfs(dir, &fs))
	if fs.Type == unix.TMPFS_MAGIC {
		t.Skip("the pages of tmpfs have nowhere to go")
	}
	name := filepath.Join(dir, "00000000000000000000")
	require.NoError(t, os.WriteFile(name, bytes.Repeat([]byte("x"), size), 0o644))
	f, err := os.Open(name)
	require.NoError(t, err)
	defer f.Close()
	mapped, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE)
	require.NoError(t, err)
	defer func() { require.NoError(t, unix.Munmap(mapped)) }()

	e, err := evictDir(dir, 0)
	require.NoError(t, err)
	require.Equal(t, &evicted{bytes: size, resident: size}, e, "without the process, its pages stay")

	e, err = evictDir(dir, os.Getpid())
	require.NoError(t, err)
	if err := pageOut(os.Getpid(), name); errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSYS) {
		t.Skip("process_madvise needs Linux 5.10 and CAP_SYS_NICE")
	}
	require.Less(t, e.resident, e.bytes/2)
}
