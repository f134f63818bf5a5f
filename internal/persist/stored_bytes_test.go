package persist

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// Other releases read these files.
func TestStoredBytes(t *testing.T) {
	fsys := vfs.NewMem()
	require.NoError(t, SaveChecked(fsys, "/t", 7, true))
	for name, want := range map[string]string{
		"/t":     "7",
		"/t.bak": "7\n",
		"/t.crc": "\x00\x00\x00\x01\x6a\xbf\x4a\x82\xb6\x54\x7e\x0b",
	} {
		got, err := vfs.ReadFile(fsys, name)
		require.NoError(t, err)
		require.Equal(t, want, string(got), name)
	}
}
