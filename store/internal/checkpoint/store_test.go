package checkpoint

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

func TestCheckpointRoundTrip(t *testing.T) {
	fs := vfs.NewMem()
	c := NewStore(fs, "/")
	damaged, err := c.Load(0)
	require.NoError(t, err)
	require.NoError(t, damaged)
	require.Zero(t, c.MinTimestamp())
	for i, field := range c.fields() {
		field.Store(int64(10_000 + i))
	}
	require.True(t, c.dirty())
	require.NoError(t, c.Flush())
	require.False(t, c.dirty())
	data, err := vfs.ReadFile(fs, "/checkpoint")
	require.NoError(t, err)
	require.Len(t, data, 4096)
	for i := range 5 {
		require.EqualValues(t, 10_000+i, binary.BigEndian.Uint64(data[8*i:]))
	}
	c.physicMsgTimestamp.Store(20_000)
	require.NoError(t, c.Flush())

	c = NewStore(fs, "/")
	damaged, err = c.Load(20_000)
	require.NoError(t, err)
	require.NoError(t, damaged)
	require.EqualValues(t, 20_000, c.physicMsgTimestamp.Load())
	require.EqualValues(t, 10_001-3000, c.MinTimestamp())
	c.indexMsgTimestamp.Store(5)
	require.EqualValues(t, 5, c.MinTimestampIndex())
}

func TestCheckpointDamaged(t *testing.T) {
	f := func(data []byte, want string) {
		t.Helper()
		fs := vfs.NewMem()
		require.NoError(t, vfs.WriteFileAtomic(fs, "/checkpoint", data, false))
		c := NewStore(fs, "/")
		damaged, err := c.Load(1_000_000)
		require.NoError(t, err)
		require.ErrorContains(t, damaged, want)
		require.Zero(t, c.MinTimestamp())
		require.NoError(t, c.Flush(), "the next write repairs it")
		damaged, err = c.Load(1_000_000)
		require.NoError(t, err)
		require.NoError(t, damaged)
	}
	f(nil, "0 bytes")
	f(make([]byte, 4095), "4095 bytes")
	far := make([]byte, 4096)
	binary.BigEndian.PutUint64(far[8:], 1<<60)
	f(far, "at byte 8")
	negative := make([]byte, 4096)
	negative[0] = 0x80
	f(negative, "at byte 0")
}
