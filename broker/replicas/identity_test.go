package replicas

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/persist"
	"skylark/internal/vfs"
)

// No changed bit makes a broker take the id of another one.
func TestDamagedIdentity(t *testing.T) {
	want := Identity{Cluster: "c", Name: "b", ID: 1}
	text := []byte(want.String())
	for file, content := range map[string][]byte{"/id": text, "/id.copy": persist.HexLine.Wrap(text)} {
		for bit := range 8 * len(content) {
			fs, damaged := vfs.NewMem(), bytes.Clone(content)
			damaged[bit/8] ^= 1 << (bit % 8)
			require.NoError(t, want.Save(fs, "/id"))
			require.NoError(t, vfs.WriteFileAtomic(fs, file, damaged, false))
			got, err := LoadIdentity(fs, "/id", "c", "b")
			if err != nil {
				require.Regexp(t, `^c#b#[2-9]$`, string(damaged))
				require.ErrorContains(t, err, `write "c#b#1"`)
				continue
			}
			require.Equal(t, want, got)
			require.NoError(t, got.Mend(fs, "/id", slog.New(slog.DiscardHandler)))
			mended, err := vfs.ReadFile(fs, file)
			require.NoError(t, err)
			require.Equal(t, content, mended)
		}
	}
}
