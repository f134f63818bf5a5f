package access

import (
	"log/slog"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
	"skylark/internal/shared/acl"
	"skylark/internal/vfs"
)

// Rules that were left out in silence could be denials. The other files count, so that rights can still be taken away.
func TestDeepDirectoriesAreReported(t *testing.T) {
	var log strings.Builder
	s := &Service{o: Options{FS: vfs.NewMem(), Log: slog.New(slog.NewTextHandler(&log, nil))}}
	require.NoError(t, vfs.MkdirAllSync(s.o.FS, "/acl"+strings.Repeat("/d", 10*maxPlainDepth)))
	require.NoError(t, vfs.WriteFileAtomic(s.o.FS, "/acl/z.yml", nil, false))
	names, err := s.listPlain("/acl", nil)
	require.NoError(t, err)
	require.Equal(t, []string{"/acl/z.yml"}, names)
	require.Regexp(t, "ERROR.*too many directories deep.*limit=8", log.String())
}

func TestLinksThatLoopAreNotFollowed(t *testing.T) {
	s, dir := &Service{o: Options{FS: vfs.OS}}, t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/z.yml", nil, 0o600))
	for _, link := range []string{"a", "b", "c"} {
		require.NoError(t, os.Symlink(".", path.Join(dir, link)))
	}
	names, err := s.listPlain(dir, nil)
	require.NoError(t, err)
	require.Equal(t, []string{dir + "/z.yml"}, names)
}

// The files are read four times a second, so one that is too large must not be read whole.
func TestLargeFileIsRefusedUnread(t *testing.T) {
	s := &Service{o: Options{Config: config.NewBrokerSet(), FS: vfs.OS}}
	s.home = t.TempDir()
	require.NoError(t, os.MkdirAll(path.Dir(s.mainPlainPath()), 0o700))
	require.NoError(t, os.WriteFile(s.mainPlainPath(), nil, 0o600))
	require.NoError(t, os.Truncate(s.mainPlainPath(), 10*acl.MaxPlainBytes))
	files, err := s.readPlain()
	require.NoError(t, err)
	require.Equal(t, acl.MaxPlainBytes+1, len(files[0].data))
	_, err = s.loadPlain()
	require.ErrorContains(t, err, "larger than 16 MiB")
}
