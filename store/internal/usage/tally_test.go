package usage

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzTally(f *testing.F) {
	seed := &tally{1 << 30, 2 << 30, 2<<30 - 200, 1e12, map[string]int64{"a": 1, "orders": 1 << 29}}
	require.Equal(f, seed, decode(seed.encode()))
	f.Add(seed.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if got := decode(b); got != nil {
			require.Equal(t, got, decode(got.encode()))
		}
	})
}
