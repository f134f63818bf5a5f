package broker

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

	"skylark/store"
)

// BenchmarkArchiveCopy has a new slave copy 512 MiB of segments. It reports the speed as a share of that of a plain copy
// with fsync, which should be at least 0.5, and the most that the copy adds to the heap of both brokers, garbage included,
// which should be under 64 MiB. Run it with -benchtime 3x, and with TMPDIR on a disk.
func BenchmarkArchiveCopy(b *testing.B) {
	const archiveBytes, messageBytes, logFileBytes = 512 << 20, 64 << 10, 32 << 20
	conf := fmt.Sprintf("mappedFileSizeCommitLog=%d\n", logFileBytes)
	listen := func(b *Broker) { b.o.ListenHA = "127.0.0.1:0" }
	master := start(b, setup{conf: conf + expiringConf, prepare: listen})
	permitted(b, master.createWithAttributes("A", "+reserve.time=1000"))
	for text := strings.Repeat("x", messageBytes); master.store.MaxPhyOffset() <= archiveBytes; {
		master.mustSend("A", 0, "", text)
	}
	require.NoError(b, master.store.Flush())
	for at := store.PhyOffset(0); at < archiveBytes; at += logFileBytes {
		require.NoError(b, master.o.FS.Chtimes(fmt.Sprintf("%s/commitlog/%020d", master.s.dir, at), time.Unix(1, 0)))
		master.eventually(func() bool {
			master.store.DeleteExpiredFiles()
			return master.store.MinPhyOffset() > at
		})
	}
	var plain, copying time.Duration
	var peak uint64
	for b.Loop() {
		plain += timeFileCopy(b, master.segmentFiles())
		slave := start(b, setup{conf: conf + slaveConf, prepare: listen})
		runtime.GC()
		runtime.GC() // the second empties the pools
		idle := heapObjectBytes()
		slave.cluster.MasterFound(master.Addr().String(), master.HAAddr().String())
		slave.eventually(func() bool { return strings.Contains(slave.log.String(), "archived messages are copied") })
		began := time.Now()
		slave.eventually(func() bool {
			peak = max(peak, max(heapObjectBytes(), idle)-idle)
			return slave.cluster.Lacks() == nil
		})
		copying += time.Since(began)
		require.Len(b, slave.segmentFiles(), len(master.segmentFiles()))
		slave.stop()
		require.NoError(b, os.RemoveAll(slave.s.dir))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(b.N*archiveBytes>>20)/copying.Seconds(), "MiB/s")
	b.ReportMetric(plain.Seconds()/copying.Seconds(), "of-file-copy")
	b.ReportMetric(float64(peak)/(1<<20), "peak-heap-MiB")
}

func (b *testBroker) segmentFiles() []string {
	files, err := filepath.Glob(filepath.Join(b.s.dir, store.CompactedDir, "*/*/*.seg"))
	require.NoError(b.t, err)
	return files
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
