package mapped

import (
	"path"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// One file too many is sent from its mapping.
func TestDescriptorLimit(t *testing.T) {
	mf, err := createMappedFile(vfs.OS, path.Join(t.TempDir(), "0"), 0, 4096, new(atomic.Int64))
	require.NoError(t, err)
	defer mf.ReleaseNow()
	openDescriptors.Add(maxDescriptors)
	defer openDescriptors.Add(-maxDescriptors)
	fd, _ := mf.File(mf.Data()[:10])
	require.Equal(t, -1, fd)
}
