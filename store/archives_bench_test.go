package store

import (
	"log/slog"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/objstore"
	"skylark/internal/vfs"
)

// BenchmarkCompaction expires 11 million messages with 10 million keys in one queue. The memory is all that the Go runtime
// has ever taken from the system; compaction maps no files.
func BenchmarkCompaction(b *testing.B) {
	const keys, messages = 10_000_000, 11_000_000
	for range b.N {
		b.StopTimer()
		o := DefaultOptions(b.TempDir())
		o.MessageIndexEnable, o.Log, o.MappedFileSizeCommitLog = false, slog.New(slog.DiscardHandler), 256<<20
		o.FileReservedTime, o.DeleteWhen = time.Millisecond, "-"
		o.Compaction = &ArchiveOptions{Bucket: objstore.Dir{FS: vfs.OS, Clock: clock.System, Root: o.RootDir + "/compacted"},
			SegmentBytes: 8 << 20, TidyInterval: 5 * time.Second, KeyTableBytes: 100 << 20, Wanted: func() bool { return true },
			Policy: func(topic string) ArchivePolicy { return ArchivePolicy{Known: true, Selected: topic == "T"} }}
		s, err := Open(o)
		require.NoError(b, err)
		require.NoError(b, s.Start())
		m := testMessage("T", 0, "value")
		for i := range messages {
			m.Properties = codec.AppendProperty(m.Properties[:0], codec.PropKeys, strconv.Itoa(i%keys))
			require.NoError(b, s.Put(m).Err)
		}
		m = testMessage("Other", 0, strings.Repeat("x", 1<<20))
		for last := s.cl.Files.Last(); s.cl.Files.Last() == last; {
			require.NoError(b, s.Put(m).Err)
		}
		b.StartTimer()
		require.Eventually(b, func() bool {
			s.DeleteExpiredFiles()
			dirty, _ := filepath.Glob(o.RootDir + "/compacted/T/0/*-0.seg")
			return len(s.cl.Files.List()) == 1 && len(dirty) == 0
		}, 10*time.Minute, 200*time.Millisecond)
		b.StopTimer()
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		b.ReportMetric(float64(memory.Sys>>20), "peak-MiB")
		kept := 0
		for res := new(GetResult); res.NextOffset < messages; kept += res.Count {
			s.Get(&GetRequest{Topic: "T", Offset: res.NextOffset, MaxMsgs: 32, AllowCold: true}, res)
		}
		require.Equal(b, keys, kept)
		require.NoError(b, s.Close())
	}
}
