package schedule

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// Other releases read these files.
func TestStoredBytes(t *testing.T) {
	fsys := vfs.NewMem()
	var s ScheduleMessageService
	s.o.FS, s.o.File = fsys, "/d"
	require.NoError(t, s.save(map[int]int64{1: 7}, s.version))
	for name, want := range map[string]string{
		"/d.copy": "\x5b\xd5\x08\x64" + `{"dataVersion":{"counter":0,"stateVersion":0,"timestamp":0},"offsetTable":{1:7}}`,
	} {
		got, err := vfs.ReadFile(fsys, name)
		require.NoError(t, err)
		require.Equal(t, want, string(got), name)
	}
}
