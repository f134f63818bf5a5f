package store

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestMachineMemory(t *testing.T) {
	f := func(want int64, memoryMax string) {
		t.Helper()
		root := t.TempDir()
		require.NoError(t, os.CopyFS(root, fstest.MapFS{
			"proc/meminfo":        {Data: []byte("MemTotal:           1024 kB\nMemFree: 1 kB\n")},
			"proc/self/cgroup":    {Data: []byte("0::/system.slice/skylark.service\n")},
			"proc/self/mountinfo": {Data: []byte("30 23 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n")},
			"sys/fs/cgroup/system.slice/skylark.service/memory.max": {Data: []byte(memoryMax)},
		}))
		require.Equal(t, want, machineMemory(root))
	}
	f(1000, "1000\n") // systemd's MemoryMax
	f(1<<20, "max\n")
	f(1<<20, "2000000\n")
	require.EqualValues(t, fallbackMemoryBytes, machineMemory(t.TempDir()))
	require.Positive(t, machineMemory("/"))
}
