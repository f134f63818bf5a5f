package persist

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

func offsetOf(n int64) *table { return &table{Offsets: map[string]int64{"a": n}} }

func loadLogged(t *testing.T, fsys vfs.FS) (*table, string) {
	var got table
	var log strings.Builder
	_, err := Load(fsys, file, &got, slog.New(slog.NewTextHandler(&log, nil)))
	require.NoError(t, err)
	return &got, log.String()
}

func TestEveryFlippedBitIsCorrected(t *testing.T) {
	for _, both := range []bool{false, true} {
		fsys := newFS(t)
		require.NoError(t, SaveChecked(fsys, file, offsetOf(1), false))
		require.NoError(t, SaveChecked(fsys, file, offsetOf(88), both))
		text, err := vfs.ReadFile(fsys, file)
		require.NoError(t, err)
		for bit := range 8 * len(text) {
			damaged := bytes.Clone(text)
			damaged[bit/8] ^= 1 << (bit % 8)
			write(t, fsys, file, string(damaged))
			got, log := loadLogged(t, fsys)
			require.Equal(t, offsetOf(88), got)
			require.Contains(t, log, "level=ERROR")
			require.True(t, HasFlippedBit(fsys, file))
		}
	}
}

func TestOtherWritersAreAccepted(t *testing.T) {
	f := func(want int64, warning bool, change func(fsys *vfs.MemFS)) {
		t.Helper()
		fsys := newFS(t)
		require.NoError(t, SaveChecked(fsys, file, offsetOf(88), false))
		change(fsys)
		got, log := loadLogged(t, fsys)
		require.Equal(t, offsetOf(want), got)
		require.Equal(t, warning, log != "", log)
	}
	edit := func(fsys *vfs.MemFS, to string) {
		text, err := vfs.ReadFile(fsys, file)
		require.NoError(t, err)
		write(t, fsys, file, strings.Replace(string(text), "88", to, 1))
	}
	f(89, false, func(fsys *vfs.MemFS) { require.NoError(t, Save(fsys, file, offsetOf(89))) })
	f(91, false, func(fsys *vfs.MemFS) { // a broker without checksums ran for a while
		require.NoError(t, fsys.Chtimes(file+ChecksumSuffix, time.Unix(1, 0)))
		require.NoError(t, Save(fsys, file, offsetOf(90)))
		require.NoError(t, Save(fsys, file, offsetOf(91)))
	})
	f(47, true, func(fsys *vfs.MemFS) { edit(fsys, "47") })
	f(100, true, func(fsys *vfs.MemFS) { edit(fsys, "100") })
	f(89, false, func(fsys *vfs.MemFS) {
		edit(fsys, "89")
		require.NoError(t, fsys.Remove(file+ChecksumSuffix))
	})
	for _, both := range []bool{false, true} { // a crash before the checksum
		f(89, false, func(fsys *vfs.MemFS) {
			old, err := vfs.ReadFile(fsys, file+ChecksumSuffix)
			require.NoError(t, err)
			require.NoError(t, SaveChecked(fsys, file, offsetOf(89), both))
			write(t, fsys, file+ChecksumSuffix, string(old))
		})
	}
	f(88, true, func(fsys *vfs.MemFS) { // the shorter checksum of an earlier release
		sum, err := vfs.ReadFile(fsys, file+ChecksumSuffix)
		require.NoError(t, err)
		write(t, fsys, file+ChecksumSuffix, string(sum[:8]))
		edit(fsys, "89")
	})
}
