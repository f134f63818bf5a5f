package store

import (
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/errorfs"
	"skylark/internal/testkit/testlog"
	"skylark/internal/vfs"
	"skylark/store/internal/testutil"
)

// TestWriterMeetsNoPageFault: whoever looks at CanAppend, as event loops do, never writes to a page that was not
// populated; and one that does is counted.
func TestWriterMeetsNoPageFault(t *testing.T) {
	f := func(change func(o *Options)) {
		t.Helper()
		o := testOptions(vfs.OS, t.TempDir())
		o.MappedFileSizeCommitLog = 2 << 20
		o.Log = slog.New(slog.DiscardHandler)
		change(&o)
		s := openStore(t, o)
		m := testMessage("T", 0, strings.Repeat("x", 4000))
		for range 1500 { // three files
			require.Eventually(t, func() bool { return s.CanAppend(4200) }, testutil.Wait, testutil.Tick)
			require.Equal(t, PutOK, s.Append(m).Status)
		}
		require.Zero(t, s.WriterPageFaults())
		require.Equal(t, "0", s.RuntimeInfo()["writerPageFaults"])
		closeStore(t, s)

		s = openStore(t, o) // a file of an earlier run
		require.True(t, s.CanAppend(4200))
		require.Equal(t, PutOK, s.Append(m).Status)
		require.Zero(t, s.WriterPageFaults())
		closeStore(t, s)
	}
	f(func(*Options) {})
	f(func(o *Options) { o.FlushDiskType = SyncFlush })
	f(func(o *Options) { o.TransientStorePoolEnable = true })
	f(func(o *Options) { o.WarmMapedFileEnable = true })
}

// TestWarmFiles: files are warmed ahead; a refused lock is said once.
func TestWarmFiles(t *testing.T) {
	f := func(flush FlushDiskType, rule *errorfs.Rule, refused int) {
		t.Helper()
		log := &testlog.Text{}
		o := testOptions(errorfs.Wrap(vfs.NewMem(), rule), "/store")
		o.FlushDiskType, o.WarmMapedFileEnable, o.FlushLeastPagesWhenWarmMapedFile = flush, true, 2
		o.Log = slog.New(slog.NewTextHandler(log, nil))
		s := openStore(t, o)
		for range 6 {
			mustPut(t, s, testMessage("T", 0, strings.Repeat("x", 7000)))
		}
		require.Eventually(t, func() bool { return log.Count("commit log file warmed") >= 3 }, testutil.Wait, testutil.Tick)
		closeStore(t, s)
		require.Equal(t, refused, log.Count("not locked in memory"))
	}
	for _, flush := range []FlushDiskType{AsyncFlush, SyncFlush} {
		f(flush, &errorfs.Rule{Ops: errorfs.OpLock, Path: "nothing", Err: syscall.EIO}, 0)
		f(flush, &errorfs.Rule{Ops: errorfs.OpPin, Path: "*/commitlog/*", Err: syscall.ENOMEM}, 1)
	}
}
