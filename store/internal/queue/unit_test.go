package queue

import (
	"encoding/hex"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExtAddressArithmetic(t *testing.T) {
	f := func(offset int64) {
		t.Helper()
		a := ExtAddress(offset)
		require.True(t, IsExtAddress(a))
		require.Equal(t, offset, ExtOffset(a))
	}
	f(0)
	f(1)
	f(48 << 20)
	f(MaxExtOffset)
	require.EqualValues(t, math.MinInt32-1, ExtAddress(MaxExtOffset))
	require.False(t, IsExtAddress(ExtAddress(MaxExtOffset+1)))
}

func TestExtUnitBytes(t *testing.T) {
	f := func(u Unit, want string) {
		t.Helper()
		b := AppendUnit(nil, u)
		require.Equal(t, strings.ReplaceAll(want, " ", ""), hex.EncodeToString(b))
		got, ok := DecodeUnit(append(b, 1, 2, 3))
		require.True(t, ok)
		if u.BitMap == nil {
			u.BitMap = []byte{}
		}
		require.Equal(t, u, got)
		for n := range b {
			_, ok := DecodeUnit(b[:n])
			require.False(t, ok, "cut at %d", n)
		}
	}
	f(Unit{TagsCode: 5, StoreTimestamp: 7}, "0014 0000000000000005 0000000000000007 0000")
	f(Unit{TagsCode: -1, StoreTimestamp: 1 << 40, BitMap: []byte{0x80, 1}},
		"0016 ffffffffffffffff 0000010000000000 0002 8001")
	for _, bad := range []string{"", "ffff", strings.Repeat("00", 30), "0014" + strings.Repeat("00", 16) + "0001",
		"7fff" + strings.Repeat("00", 16) + "7feb", "0014" + strings.Repeat("00", 16) + "ffff"} {
		b, err := hex.DecodeString(bad)
		require.NoError(t, err)
		_, ok := DecodeUnit(b)
		require.False(t, ok, bad)
	}
}
