package offset

import (
	"log/slog"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/vfs"
)

func TestNoFlippedBitMovesAnOffsetForward(t *testing.T) {
	fsys := vfs.NewMem()
	require.NoError(t, fsys.MkdirAll("/config"))
	o := Options{FS: fsys, ConfigDir: "/config", Clock: clock.System, Log: slog.New(slog.DiscardHandler)}
	m := New(o)
	for _, at := range []codec.QueueOffset{7, 120} {
		require.NoError(t, m.Commit(netip.AddrPort{}, "g", "T", 0, at))
		require.NoError(t, m.Persist())
	}
	info, err := fsys.Stat(m.file())
	require.NoError(t, err)
	for bit := range 8 * info.Size() {
		clone := fsys.CloneAll()
		require.NoError(t, clone.Corrupt(m.file(), bit/8, 1, func(b []byte) { b[0] ^= 1 << (bit % 8) }))
		o.FS = clone
		m := New(o)
		require.NoError(t, m.Load())
		at, _ := m.Query("g", "T", 0)
		require.Contains(t, []codec.QueueOffset{7, 120}, at, "bit %d", bit)
	}
}

func TestBackupLacksDeletedTopics(t *testing.T) {
	o := Options{FS: vfs.NewMem(), ConfigDir: "/", Clock: clock.System, Log: slog.New(slog.DiscardHandler)}
	m := New(o)
	for _, topic := range []string{"deleted", "kept"} {
		require.NoError(t, m.Commit(netip.AddrPort{}, "g", topic, 0, 7))
	}
	require.NoError(t, m.Persist())
	m.DeleteTopic("deleted")
	require.NoError(t, m.Persist())
	require.NoError(t, o.FS.Remove(m.file()))
	m = New(o)
	require.NoError(t, m.Load())
	require.Equal(t, []string{"kept"}, m.TopicsOf("g"))
}
