package storage_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/store"
)

// BenchmarkArchiveCopy has a new slave copy 512 MiB of segments. It reports the speed as a share of that of a plain copy
// with fsync, which should be at least 0.5, and the most that the copy adds to the heap of both brokers, garbage included,
// which should be under 64 MiB. Run it with -benchtime 3x, and with TMPDIR on a disk.
func BenchmarkArchiveCopy(b *testing.B) {
	const archiveBytes, messageBytes, logFileBytes = 512 << 20, 64 << 10, 32 << 20
	conf := fmt.Sprintf("mappedFileSizeCommitLog=%d\n", logFileBytes)
	listen := func(b *Broker) { b.Options.ListenHA = "127.0.0.1:0" }
	master := Start(b, Setup{Conf: conf + ExpiringConf, Prepare: listen})
	Permitted(b, master.CreateWithAttributes("A", "+reserve.time=1000"))
	for text := strings.Repeat("x", messageBytes); master.Store().MaxPhyOffset() <= archiveBytes; {
		master.MustSend("A", 0, "", text)
	}
	require.NoError(b, master.Store().Flush())
	for at := store.PhyOffset(0); at < archiveBytes; at += logFileBytes {
		require.NoError(b, master.Options.FS.Chtimes(fmt.Sprintf("%s/commitlog/%020d", master.Setup.Dir, at), time.Unix(1, 0)))
		master.Eventually(func() bool {
			master.Store().DeleteExpiredFiles()
			return master.Store().MinPhyOffset() > at
		})
	}
	var plain, copying time.Duration
	var peak uint64
	for b.Loop() {
		plain += timeFileCopy(b, master.SegmentFiles())
		slave := Start(b, Setup{Conf: conf + SlaveConf, Prepare: listen})
		runtime.GC()
		runtime.GC() // the second empties the pools
		idle := heapObjectBytes()
		slave.Cluster.MasterFound(master.Addr().String(), master.HAAddr().String())
		slave.Eventually(func() bool { return strings.Contains(slave.Log.String(), "archived messages are copied") })
		began := time.Now()
		slave.Eventually(func() bool {
			peak = max(peak, max(heapObjectBytes(), idle)-idle)
			return slave.Cluster.Lacks() == nil
		})
		copying += time.Since(began)
		require.Len(b, slave.SegmentFiles(), len(master.SegmentFiles()))
		slave.Stop()
		require.NoError(b, os.RemoveAll(slave.Setup.Dir))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(b.N*archiveBytes>>20)/copying.Seconds(), "MiB/s")
	b.ReportMetric(plain.Seconds()/copying.Seconds(), "of-file-copy")
	b.ReportMetric(float64(peak)/(1<<20), "peak-heap-MiB")
}

func heapObjectBytes() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// timeFileCopy reads and writes the bytes, because a file system may answer copy_file_range by sharing blocks.
func timeFileCopy(b *testing.B, files []string) time.Duration {
	dir, buf, began := b.TempDir(), make([]byte, 1<<20), time.Now()
	for _, name := range files {
		from, err := os.Open(name)
		require.NoError(b, err)
		to, err := os.Create(filepath.Join(dir, filepath.Base(name)))
		require.NoError(b, err)
		_, err = io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, buf)
		require.NoError(b, errors.Join(err, to.Sync(), to.Close(), from.Close()))
	}
	took := time.Since(began)
	require.NoError(b, os.RemoveAll(dir))
	return took
}
