package tablefile

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/persist"
	"skylark/internal/vfs"
)

func TestWritesReachTheDiskOnlyFromTheReleaseOn(t *testing.T) {
	disk := vfs.NewMem()
	holds := func(want string) {
		t.Helper()
		data, err := vfs.ReadFile(disk, "/c/table")
		require.NoError(t, err)
		require.Equal(t, want, string(data))
	}
	require.NoError(t, disk.MkdirAll("/c"))
	require.NoError(t, vfs.WriteFileAtomic(disk, "/c/table", []byte("damaged"), false))
	held := HoldWrites(disk)
	require.NoError(t, vfs.WriteFileAtomic(held, "/c/table", []byte("restored"), false))
	holds("damaged")
	require.NoError(t, held.Release())
	holds("restored")
	require.NoError(t, vfs.WriteFileAtomic(held, "/c/table", []byte("changed"), false))
	holds("changed")
}

func TestLoadForgivesOnlyDamage(t *testing.T) {
	var out strings.Builder
	log := slog.New(slog.NewTextHandler(&out, nil))
	require.ErrorIs(t, Load(log, "topics", func() error { return os.ErrPermission }), os.ErrPermission)
	require.Empty(t, out.String())
	require.NoError(t, Load(log, "topics", func() error { return fmt.Errorf("file: %w", persist.ErrDamaged) }))
	require.Regexp(t, `ERROR msg="TABLE IS EMPTY.* table=topics`, out.String())
}
