package ha

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// Other releases read these files.
func TestStoredBytes(t *testing.T) {
	fsys := vfs.NewMem()
	list := []EpochEntry{{Epoch: 1}, {Epoch: 2, StartOffset: 70}}
	require.NoError(t, writeEpochs(fsys, "/e", list[:1]))
	require.NoError(t, writeEpochs(fsys, "/e", list))
	for name, want := range map[string]string{
		"/e":      "2\n600211825\n1-0\n2-70\n",
		"/e.copy": "2\n600211825\n1-0\n2-70\n",
		"/e.bak":  "1\n1725254278\n1-0\n",
	} {
		got, err := vfs.ReadFile(fsys, name)
		require.NoError(t, err)
		require.Equal(t, want, string(got), name)
	}
}
