package mapped

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

const testChunk, testShare, testCold, testLog = ResidencyChunkBytes, 4 << 20, 16 << 20, 20 << 20

// coldLog is a file on a real disk whose end alone is in memory. On tmpfs all of it stays there, and pinned is true.
func coldLog(t *testing.T) (mf *File, pinned bool) {
	mf, err := createMappedFile(vfs.OS, filepath.Join(t.TempDir(), "0"), 0, testLog, new(atomic.Int64))
	require.NoError(t, err)
	t.Cleanup(mf.ReleaseNow)
	require.NoError(t, mf.view.Load().Mapping.Advise(0, testLog, vfs.AdviseRandom))
	require.NoError(t, mf.Populate(0, testLog))
	mf.SetPosition(testLog)
	require.NoError(t, mf.view.Load().Mapping.Sync(0, testLog))
	(&ColdRange{mf, 0, testCold}).evict()
	return mf, mf.Resident(0, testCold)
}

// consume reads a chunk as a pull does.
func consume(t *testing.T, s *ColdShare, mf *File, from int64) {
	c := ColdRange{mf, from, from + testChunk}
	s.admit(c)
	c.read()
	require.NoError(t, mf.Prefetch(from, testChunk))
	require.True(t, mf.Cache.Resident(mf, from, testChunk, s.Millis()))
}

func residentBytes(mf *File, from, to int64) (n int64) {
	for ; from < to; from += testChunk {
		if mf.Resident(from, testChunk) {
			n += testChunk
		}
	}
	return n
}

func TestColdReadsKeepToTheirShare(t *testing.T) {
	const inUse = 3 * testChunk
	mf, pinned := coldLog(t)
	var now atomic.Int64
	s := &ColdShare{Bytes: testShare, Millis: now.Load}
	for from := int64(0); from < testLog; from += testChunk {
		if now.Add(time.Second.Milliseconds()); from > inUse {
			consume(t, s, mf, inUse)
		}
		consume(t, s, mf, from)
	}
	require.True(t, mf.Resident(inUse, testChunk), "another consumer reads it")
	require.True(t, mf.Resident(testCold-testShare/2, testShare/2), "it was read last")
	require.True(t, mf.Resident(testCold, testLog-testCold), "it did not come from the disk")
	require.Equal(t, pinned, residentBytes(mf, 0, testCold) > testShare+evictedAtOnce*testChunk)
}

func TestWhatAFastReaderLeavesIsEvictedLater(t *testing.T) {
	mf, pinned := coldLog(t)
	now := time.Hour
	s := &ColdShare{Bytes: testShare, Millis: func() int64 { return now.Milliseconds() }}
	const burst = testCold - 4*testChunk
	for from := int64(0); from < testCold; from += testChunk {
		if from == burst {
			require.EqualValues(t, burst, residentBytes(mf, 0, burst))
			now += 2 * time.Second
		}
		consume(t, s, mf, from)
	}
	require.Equal(t, pinned, residentBytes(mf, 0, testCold) > testShare+evictedAtOnce*testChunk)
}
