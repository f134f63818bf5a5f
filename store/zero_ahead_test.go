package store

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/errorfs"
	"skylark/internal/testkit/testlog"
	"skylark/internal/vfs"
)

// TestZerosWhileTheLogGrowsFast: zeros are written from zeroRate on only, and not where they would be of no use; a file that
// is full holds nothing open for them.
func TestZerosWhileTheLogGrowsFast(t *testing.T) {
	f := func(pause time.Duration, change func(o *Options), want bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			wrote := 0
			count := func(errorfs.Op) error {
				wrote++
				return nil
			}
			o := testOptions(errorfs.Wrap(vfs.NewMem(),
				&errorfs.Rule{Ops: errorfs.OpWrite, Path: "*/commitlog/*", Hook: count}), "/store")
			log := &testlog.Text{}
			o.Log = slog.New(slog.NewTextHandler(log, nil))
			o.MappedFileSizeCommitLog, o.zeroRate = 4<<20, 0
			change(&o)
			s, err := Open(o)
			require.NoError(t, err)
			require.NoError(t, s.Start())
			m := testMessage("T", 0, strings.Repeat("x", 6000))
			for range 2000 { // 12 MB
				m.WaitStoreMsgOK = false
				require.Equal(t, PutOK, s.Put(m).Status)
				time.Sleep(pause) // of the bubble
				synctest.Wait()
			}
			require.Equal(t, want, wrote > 0, "%d writes", wrote)
			files := s.cl.Files.List()
			for _, mf := range files[:len(files)-1] {
				require.False(t, mf.WritesZeros(), mf.Path)
			}
			require.NoError(t, s.Close())
			synctest.Wait()
			require.NotContains(t, log.String(), "BUG")
		})
	}
	f(100*time.Microsecond, func(*Options) {}, true)                                  // 60 MB/s
	f(time.Millisecond, func(*Options) {}, false)                                     // 6 MB/s
	f(100*time.Microsecond, func(o *Options) { o.FlushDiskType = SyncFlush }, true)   // in small pieces
	f(100*time.Microsecond, func(o *Options) { o.WarmMapedFileEnable = true }, false) // warmed
	f(time.Millisecond, func(o *Options) { o.zeroRate = 1 }, true)                    // as an option
	f(100*time.Microsecond, func(o *Options) { o.zeroRate = 1 << 40 }, false)         // …
}
