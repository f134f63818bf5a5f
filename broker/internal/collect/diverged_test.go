package collect

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

func TestDivergedLogsAreCounted(t *testing.T) {
	fs := vfs.NewMem()
	require.NoError(t, vfs.MkdirAllSync(fs, "/s/diverged-0-1"))
	for _, name := range []string{"/s/commitlog/0", "/s/diverged-5-2/0", "/s/diverged-5-2/1", "/s/diverged-9-3/0"} {
		require.NoError(t, vfs.MkdirAllSync(fs, path.Dir(name)))
		require.NoError(t, vfs.WriteFileAtomic(fs, name, make([]byte, 10), false))
	}
	dirs, bytes := divergedLogs(fs, "/s")
	require.Equal(t, []int64{2, 30}, []int64{dirs, bytes})
}
