package queue

import (
	"encoding/hex"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConsumeQueueEntryBytes(t *testing.T) {
	f := func(e Ref, want string) {
		t.Helper()
		var b [RefBytes]byte
		e.Put(b[:])
		require.Equal(t, want, hex.EncodeToString(b[:]))
		require.Equal(t, e, DecodeRef(b[:]))
	}
	f(Ref{1, 2, 3}, "000000000000000100000002"+"0000000000000003")
	f(Ref{0, BlankEntrySize, 0}, "00000000000000007fffffff"+"0000000000000000")
	f(Ref{math.MaxInt64, math.MaxInt32 - 1, -1}, "7fffffffffffffff7ffffffe"+"ffffffffffffffff")
	require.True(t, IsExtAddress(math.MinInt32-1))
	require.False(t, IsExtAddress(math.MinInt32))
}
