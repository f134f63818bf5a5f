package store

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// BenchmarkVerify checks 512 MiB of log with its queues and index, from the page cache. The target is 1 GB/s.
func BenchmarkVerify(b *testing.B) {
	for _, size := range []int{128, 1024} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			s := benchStore(b, true)
			for i := 0; s.MaxPhyOffset() < 512<<20; i++ {
				require.Equal(b, PutOK, s.Put(benchMessage("Topic", int32(i%8), i, size)).Status)
			}
			b.SetBytes(int64(s.MaxPhyOffset()))
			require.NoError(b, s.Close())
			o, err := DetectOptions(DefaultOptions(s.o.RootDir))
			require.NoError(b, err)
			for b.Loop() {
				report, err := (&Offline{Options: o}).Verify()
				require.NoError(b, err)
				require.Empty(b, report.Findings)
			}
		})
	}
}
