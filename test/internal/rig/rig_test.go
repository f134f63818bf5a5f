package rig

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlaces(t *testing.T) {
	work := filepath.Join(t.TempDir(), "work")
	t.Setenv("INTEROP_WORK", work)
	require.Equal(t, work, WorkDir(t))
	require.DirExists(t, work)
	bin := filepath.Join(work, "skylark")
	t.Setenv("SKYLARK", bin)
	_, err := FindBinary(work)
	require.ErrorContains(t, err, "SKYLARK names no file")
	require.NoError(t, os.WriteFile(bin, nil, 0o755))
	require.Equal(t, bin, Binary(t))

	keep := t.TempDir()
	dir := Scratch(t, keep)
	require.Equal(t, filepath.Join(keep, "TestPlaces"), dir)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "old"), nil, 0o644))
	require.Equal(t, dir, Scratch(t, keep))
	require.NoFileExists(t, filepath.Join(dir, "old"))
	require.NotEqual(t, dir, Scratch(t, ""))

	require.Equal(t, "a=1\nb=x=y\n", string(Properties(map[string]string{"b": "x=y", "a": "1"})))
	require.Equal(t, "127.0.0.1:80", Local(80))
}
