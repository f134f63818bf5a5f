package persist

import (
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
)

// After the rename the open file has no name, so what is written to it is lost.
func TestOverwriteAfterAFailedReplacementReachesTheNamedFile(t *testing.T) {
	for _, step := range []errorfs.Kind{errorfs.OpRename, errorfs.OpSyncDir, errorfs.OpOpenReadWrite} {
		t.Run(step.String(), func(t *testing.T) {
			failing := false
			f := InPlace[[]byte]{Size: 3}
			f.Path, f.FS = "/t", errorfs.Wrap(vfs.NewMem(), errorfs.Func(func(op errorfs.Op) error {
				if failing && (op.Kind == errorfs.OpWrite && op.Path == "/t" || op.Kind == step && op.Path != "/t.tmp" ||
					op.Kind == step && op.NewPath == "/t") {
					return syscall.EIO
				}
				return nil
			}))
			require.NoError(t, f.Overwrite([]byte("one")))
			failing = true
			require.ErrorIs(t, f.Overwrite([]byte("two")), syscall.EIO)
			failing = false
			require.NoError(t, f.Sync())
			require.NoError(t, f.Overwrite([]byte("new")))
			require.NoError(t, f.Sync())
			got, err := vfs.ReadFile(f.FS, "/t")
			require.NoError(t, err)
			require.Equal(t, "new", string(got))
			require.NoError(t, f.Close())
		})
	}
}

// The timer syncs outside the lock that orders its writes.
func TestSyncMayRunBesideAReplacement(t *testing.T) {
	var bad, done atomic.Bool
	f := InPlace[[]byte]{Size: 3}
	f.Path, f.FS = "/t", errorfs.Wrap(vfs.NewMem(), errorfs.Func(func(op errorfs.Op) error {
		if bad.Load() && op.Kind == errorfs.OpWrite && op.Path == "/t" {
			return syscall.EIO
		}
		return nil
	}))
	require.NoError(t, f.Overwrite([]byte("one")))
	bad.Store(true)
	var syncing sync.WaitGroup
	var failed, err error
	syncing.Go(func() {
		for failed == nil && !done.Load() {
			failed = f.Sync()
		}
	})
	for i := 0; i < 2000 && err == nil; i++ {
		err = f.Overwrite([]byte("two"))
	}
	done.Store(true)
	syncing.Wait()
	require.NoError(t, err)
	require.NoError(t, failed)
	require.NoError(t, f.Close())
}
