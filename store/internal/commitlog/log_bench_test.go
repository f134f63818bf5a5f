package commitlog

import (
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/testutil"
)

// processCPU is the CPU time of all threads so far: helpers work for the writer, so the time of a put is half the truth.
func processCPU(b *testing.B) time.Duration {
	b.Helper()
	var usage syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// benchmarkPut measures one encode and put of a 1 KiB message; readers of the log do not exist. Old files go at once.
func benchmarkPut(b *testing.B, goroutines int, change func(o *base.Settings)) {
	tl := newTestLog(b, vfs.OS, b.TempDir(), func(o *base.Settings) {
		o.MappedFileSizeCommitLog = 256 << 20
		testutil.Retune(o, func(t *base.Tuning) { t.FlushIntervalCommitLog = 1 << 40 })
		change(o)
	})
	b.ReportAllocs()
	b.SetBytes(1024)
	var wg sync.WaitGroup
	var left atomic.Int64
	left.Store(int64(b.N))
	began := processCPU(b)
	b.ResetTimer()
	for range goroutines {
		wg.Go(func() {
			m := &codec.Message{Topic: "BenchTopic", Body: make([]byte, 1024), Properties: []byte("UNIQ_KEY\x010123456789ABCDEF\x02")}
			var next Counter
			var buf []byte
			for left.Add(-1) >= 0 {
				buf, _ = codec.AppendRecord(buf[:0], m)
				if _, err := tl.Put(buf, &next, 0, nil, false); err != nil {
					b.Error(err)
					return
				}
				tl.Flusher.Appended()
				if next.Load()%(200<<10) == 0 {
					if _, err := tl.Files.DeleteLeading(10, func(*mapped.File) bool { return true }); err != nil {
						b.Error(err)
					}
				}
			}
		})
	}
	wg.Wait()
	b.StopTimer()
	b.ReportMetric(float64((processCPU(b)-began).Nanoseconds())/float64(b.N), "cpu-ns/op")
	b.ReportMetric(float64(tl.writerFaults.Load())/float64(b.N), "faults/op")
	require.Nil(b, tl.failed.Load())
	tl.stop(b)
}

func BenchmarkCommitLogPut1KiB(b *testing.B) {
	b.Run("mapped", func(b *testing.B) { benchmarkPut(b, 1, func(*base.Settings) {}) })
	b.Run("mapped/2", func(b *testing.B) { benchmarkPut(b, 2, func(*base.Settings) {}) })
	b.Run("warm", func(b *testing.B) {
		benchmarkPut(b, 1, func(o *base.Settings) { testutil.Retune(o, func(t *base.Tuning) { t.WarmMapedFileEnable = true }) })
	})
	b.Run("pool", func(b *testing.B) { benchmarkPut(b, 1, func(o *base.Settings) { o.TransientStorePoolEnable = true }) })
}
