package commitlog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCopyPace(t *testing.T) {
	p, now := copyPace{}, int64(1000)
	f := func(piece int, took int64, bulk, want bool) {
		t.Helper()
		now += took
		for n := piece; n < paceBytes; n += piece {
			require.Equal(t, bulk, p.took(piece, bulk, nil))
		}
		require.Equal(t, want, p.took(piece, bulk, func() int64 { return now }))
	}
	f(1<<10, 0, false, false) // the first ones since the start
	f(1<<10, 21, false, false)
	f(1<<10, 20, false, true)
	f(128<<10, 1000, false, true)
	f(1<<10, 39, true, true)
	f(1<<10, 40, true, false)
	f(64<<10, 40, true, true)
}
