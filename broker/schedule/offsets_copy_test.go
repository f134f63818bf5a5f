package schedule

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// restartAtOffset stops when "a" is delivered and "b" and "c" wait. It has write store the file with another offset, and
// starts again. It returns what was delivered in both runs, and the log.
func restartAtOffset(t *testing.T, digit byte, write func(vfs.FS, []byte) error) (delivered []string, log string) {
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
		data[bytes.LastIndexByte(data, '1')] = digit
		require.NoError(t, write(fsys, data))
		s = open(t, setup{fs: fsys})
		after(2 * time.Second)
		delivered, log = s.delivered(), s.log.String()
	})
	return delivered, log
}

func TestFlippedOffsetSkipsNothing(t *testing.T) {
	delivered, log := restartAtOffset(t, '1'^2, func(fsys vfs.FS, data []byte) error {
		return vfs.WriteFileAtomic(fsys, file, data, false)
	})
	require.Equal(t, []string{"a", "b", "c"}, delivered)
	require.Contains(t, log, "differ from their copy")
}

// Java has delivered "b". It keeps the data version for 200 deliveries, so the copy of an earlier run has the same.
func TestOffsetsThatJavaWroteOutrankTheCopy(t *testing.T) {
	for writes := 1; writes <= 2; writes++ {
		delivered, log := restartAtOffset(t, '2', func(fsys vfs.FS, data []byte) (err error) {
			for range writes {
				err = errors.Join(err, vfs.WriteFileAtomic(fsys, file, data, true))
			}
			return err
		})
		require.Equal(t, []string{"a", "c"}, delivered)
		require.NotContains(t, log, "differ from their copy")
	}
}
