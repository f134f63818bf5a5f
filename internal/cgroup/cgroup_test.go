package cgroup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMemoryLimit(t *testing.T) {
	f := func(want int64, source string, files map[string]string) {
		t.Helper()
		root := t.TempDir()
		for name, text := range files {
			name = filepath.Join(root, name)
			require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
			require.NoError(t, os.WriteFile(name, []byte(text), 0o644))
		}
		limit, from := MemoryLimit(root)
		require.Equal(t, want, limit)
		require.Equal(t, source, from)
	}
	const v2 = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
	f(0, "", nil)
	f(0, "", map[string]string{"proc/self/cgroup": "0::/\n"})
	// version 2, seen from inside: the group is the root of the mount
	f(256<<20, "/sys/fs/cgroup/memory.max", map[string]string{"proc/self/cgroup": "0::/\n", "proc/self/mountinfo": v2,
		"sys/fs/cgroup/memory.max": "268435456\n"})
	// an outer group is narrower
	f(1<<20, "/sys/fs/cgroup/pod/memory.max", map[string]string{"proc/self/cgroup": "0::/pod/c1\n",
		"proc/self/mountinfo": v2, "sys/fs/cgroup/pod/c1/memory.max": "max\n", "sys/fs/cgroup/pod/memory.max": "1048576\n"})
	f(0, "", map[string]string{"proc/self/cgroup": "0::/pod\n", "proc/self/mountinfo": v2,
		"sys/fs/cgroup/pod/memory.max": "max\n"})
	// version 1 with other controllers around, the group told as the host sees it
	f(128<<20, "/sys/fs/cgroup/memory/memory.limit_in_bytes", map[string]string{
		"proc/self/cgroup": "9:cpu,cpuacct:/docker/77\n4:memory:/docker/77\n0::/\n",
		"proc/self/mountinfo": "31 23 0:28 / /sys/fs/cgroup rw - tmpfs tmpfs rw\n" +
			"32 31 0:29 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\nnonsense\n" +
			"35 31 0:32 /docker/77 /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n",
		"sys/fs/cgroup/memory/memory.limit_in_bytes": "134217728\n"})
	f(0, "", map[string]string{"proc/self/cgroup": "4:memory:/a\n",
		"proc/self/mountinfo":                          "35 31 0:32 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n",
		"sys/fs/cgroup/memory/memory.limit_in_bytes":   "9223372036854771712\n",
		"sys/fs/cgroup/memory/a/memory.limit_in_bytes": "9223372036854771712\n"})
}
