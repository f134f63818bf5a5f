// Package badmap gives tests a mapping that raises SIGBUS, as one does whose disk has failed.
package badmap

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/edsrzf/mmap-go"
	"github.com/stretchr/testify/require"
)

// New returns size bytes that cannot be read. They are unmapped when the test ends.
func New(t testing.TB, size int) []byte {
	f, err := os.Create(filepath.Join(t.TempDir(), "mapped"))
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, f.Truncate(int64(size)))
	m, err := mmap.Map(f, mmap.RDONLY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, m.Unmap()) })
	require.NoError(t, f.Truncate(0))
	return m
}
