package schedule

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

func TestFlippedOffsetSkipsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newFS(t)
		s := open(t, setup{fs: fsys})
		s.put(1, "a", "")
		after(2 * time.Second)
		s.put(1, "b", "")
		s.put(1, "c", "")
		s.stop()
		data, err := vfs.ReadFile(fsys, file)
		require.NoError(t, err)
		data[bytes.LastIndexByte(data, '1')] ^= 2
		require.NoError(t, vfs.WriteFileAtomic(fsys, file, data, false))
		s = open(t, setup{fs: fsys})
		after(2 * time.Second)
		require.Equal(t, []string{"a", "b", "c"}, s.delivered())
		require.Contains(t, s.log.String(), "differ from their copy")
	})
}
