package persist

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSealsNoticeDamage(t *testing.T) {
	for _, s := range []Seal{Prefix32, Suffix32, Suffix64, HexLine, NamedLine} {
		data := s.Wrap([]byte("content"))
		content, ok := s.Open(data)
		require.True(t, ok)
		require.Equal(t, "content", string(content))
		for bit := range 8 * len(data) {
			flipped := bytes.Clone(data)
			flipped[bit/8] ^= 1 << (bit % 8)
			for _, damaged := range [][]byte{flipped, data[:bit/8]} {
				_, ok = s.Open(damaged)
				require.False(t, ok, "seal %d: %q", s, damaged)
			}
		}
	}
}

// Every flush of the log seals a mark.
func TestSealInPlaceAllocatesNothing(t *testing.T) {
	b := make([]byte, 56, 60)
	require.Zero(t, testing.AllocsPerRun(10, func() { Suffix32.Wrap(b) }))
}
