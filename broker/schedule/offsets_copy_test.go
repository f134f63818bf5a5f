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

// Java keeps the data version for 200 deliveries, so the copy of an earlier run has the same.
func TestOffsetsThatJavaWroteOutrankTheCopy(t *testing.T) {
	for writes := 1; writes <= 2; writes++ {
		synctest.Test(t, func(t *testing.T) {
			fsys := newFS(t)
			s := open(t, setup{fs: fsys})
			s.put(1, "a", "")
			after(2 * time.Second)
			s.put(1, "delivered by Java", "")
			s.put(1, "c", "")
			s.stop()
			data, err := vfs.ReadFile(fsys, file)
			require.NoError(t, err)
			data[bytes.LastIndexByte(data, '1')] = '2'
			for range writes {
				require.NoError(t, vfs.WriteFileAtomic(fsys, file, data, true))
			}
			s = open(t, setup{fs: fsys})
			after(2 * time.Second)
			require.Equal(t, []string{"a", "c"}, s.delivered())
			require.NotContains(t, s.log.String(), "differ from their copy")
		})
	}
}
