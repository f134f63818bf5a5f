package replicas

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// Other releases read these files.
func TestStoredBytes(t *testing.T) {
	fsys := vfs.NewMem()
	require.NoError(t, Identity{Cluster: "c", Name: "b", ID: 1}.Save(fsys, "/id"))
	for name, want := range map[string]string{
		"/id":      "c#b#1",
		"/id.copy": "c#b#1\n0e139245\n",
	} {
		got, err := vfs.ReadFile(fsys, name)
		require.NoError(t, err)
		require.Equal(t, want, string(got), name)
	}
}
