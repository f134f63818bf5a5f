package timer

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// Other releases read these files.
func TestStoredBytes(t *testing.T) {
	fsys := vfs.NewMem()
	int64s := func(values ...int64) string {
		b, err := binary.Append(nil, binary.BigEndian, values)
		require.NoError(t, err)
		return string(b)
	}
	cf := newCheckpointFile(fsys, "/t")
	cp := Checkpoint{LastReadTimeMs: 1, LastTimerLogFlushPos: 2, LastTimerQueueOffset: 3, MasterTimerQueueOffset: 4}
	sl := seal{present: true, digest: 6, oldest: 7, precision: 8, logFileSize: 9, rebuild: true}
	require.NoError(t, cf.write(&cp, mark{phy: 5, quiet: true, seal: sl}))
	require.NoError(t, cf.Close())
	java := int64s(1, 2, 3, 4, 0, 0, 0)
	head := java + "SKYTIMER" + int64s(5, 1, 0x82fc21c8) + java + int64s(6, 7, 8, 9, 1, 0xed9f7a19)
	for name, want := range map[string]string{
		"/t":      head + strings.Repeat("\x00", 4096-192),
		"/t.copy": head,
	} {
		got, err := vfs.ReadFile(fsys, name)
		require.NoError(t, err)
		require.Equal(t, want, string(got), name)
	}
}
