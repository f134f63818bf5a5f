package queuefile

import (
	"encoding/hex"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/store/internal/queue"
)

func TestExtAddressArithmetic(t *testing.T) {
	f := func(offset int64) {
		t.Helper()
		a := extAddress(offset)
		require.True(t, queue.IsExtAddress(a))
		require.Equal(t, offset, ExtOffset(a))
	}
	f(0)
	f(1)
	f(48 << 20)
	f(MaxExtOffset)
	require.EqualValues(t, math.MinInt32-1, extAddress(MaxExtOffset))
	require.False(t, queue.IsExtAddress(extAddress(MaxExtOffset+1)))
}

func TestExtUnitBytes(t *testing.T) {
	f := func(u queue.Unit, want string) {
		t.Helper()
		b := appendExtUnit(nil, u)
		require.Equal(t, strings.ReplaceAll(want, " ", ""), hex.EncodeToString(b))
		got, ok := DecodeExtUnit(append(b, 1, 2, 3))
		require.True(t, ok)
		if u.BitMap == nil {
			u.BitMap = []byte{}
		}
		require.Equal(t, u, got)
		for n := range b {
			_, ok := DecodeExtUnit(b[:n])
			require.False(t, ok, "cut at %d", n)
		}
	}
	f(queue.Unit{TagsCode: 5, StoreTimestamp: 7}, "0014 0000000000000005 0000000000000007 0000")
	f(queue.Unit{TagsCode: -1, StoreTimestamp: 1 << 40, BitMap: []byte{0x80, 1}},
		"0016 ffffffffffffffff 0000010000000000 0002 8001")
	for _, bad := range []string{"", "ffff", strings.Repeat("00", 30), "0014" + strings.Repeat("00", 16) + "0001",
		"7fff" + strings.Repeat("00", 16) + "7feb", "0014" + strings.Repeat("00", 16) + "ffff"} {
		b, err := hex.DecodeString(bad)
		require.NoError(t, err)
		_, ok := DecodeExtUnit(b)
		require.False(t, ok, bad)
	}
}
