package servertls

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/testcert"
	"skylark/internal/vfs"
)

func TestPEMWithByteOrderMarks(t *testing.T) {
	c := testcert.NewAuthority(t).WithByteOrderMarks(t)
	f := &files{fs: vfs.OS, content: map[string]string{}}
	id := identity{certPath: c.CertPath, keyPath: c.KeyPath, trustPath: c.CertPath}
	pairs, err := f.keyPair(id)
	require.NoError(t, err)
	require.Len(t, pairs[0].Certificate, 2)
	_, err = f.authorities(id) // reads the remembered content
	require.NoError(t, err)
	require.False(t, f.changed())
}
