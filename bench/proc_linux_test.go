package bench

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// What was used before a run does not count, however soon it ends.
func TestUsedInAShortRun(t *testing.T) {
	for used := time.Duration(0); used < 200*time.Millisecond; {
		var err error
		used, err = ProcessCPU(os.Getpid())
		require.NoError(t, err)
	}
	for range 20 {
		r := &run{o: &Options{CPUPid: os.Getpid()}, tl: newTimeline(), report: &Report{}}
		r.tl.base = r.tl.base.Add(-time.Hour)
		require.NoError(t, r.watched([]*shard{newShard(false)}, nil, func() error { return nil }))
		require.Less(t, r.report.Generator.CPUUsPerMsg, 1e5)
		require.Less(t, *r.report.Broker.CPUUsPerMsg, 1e5)
	}
}

func TestMemoryOfAProcess(t *testing.T) {
	anon, total, err := processMemory(os.Getpid())
	require.NoError(t, err)
	require.Greater(t, anon, int64(1<<20))
	require.Greater(t, total, anon)
	private, err := privateMemory(os.Getpid())
	require.NoError(t, err)
	require.Greater(t, private, int64(1<<20))
}
