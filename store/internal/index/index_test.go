package index

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/testutil"
)

func TestIndexHash(t *testing.T) {
	f := func(text string, want int32) {
		t.Helper()
		require.Equal(t, want, Hash([]byte(text)))
	}
	f("", 0)
	f("T#k", 84*31*31+35*31+107)
	f("polygenelubricants", 0) // Integer.MIN_VALUE
	require.Negative(t, codec.JavaHash("Topic#key"))
	f("Topic#key", -codec.JavaHash("Topic#key"))
}

// TestIndexFileRollback: a batch that cannot be written leaves the file as it was.
func TestIndexFileRollback(t *testing.T) {
	fs := vfs.NewMem()
	o := testutil.Settings(fs, "/store")
	o.MaxHashSlotNum, o.MaxIndexNum = 3, 4000
	require.NoError(t, fs.MkdirAll("/store/index"))
	f := newIndexFile(o, "/store/index/20260101000000000")
	require.NoError(t, f.create(0, 0))
	keys := func(from, n int) []indexKey {
		var keys []indexKey
		for i := from; i < from+n; i++ {
			keys = append(keys, indexKey{hash: int32(i % 7), phyOffset: int64(i), storeTimestamp: 1000 + int64(i)})
		}
		return keys
	}
	n, err := f.append(keys(0, 50))
	require.NoError(t, err)
	require.Equal(t, 50, n)
	before, err := vfs.ReadFile(fs, f.path)
	require.NoError(t, err)
	fs.SetLimit(fs.UsedBytes())
	_, err = f.append(keys(50, 2000))
	require.True(t, base.IsDiskFull(err), "%v", err)
	after, err := vfs.ReadFile(fs, f.path)
	require.NoError(t, err)
	require.Equal(t, before[:f.entryAt(f.header.count)], after[:f.entryAt(f.header.count)])
	fs.SetLimit(0)
	_, err = f.append(keys(50, 20))
	require.NoError(t, err)
	for hash := range int32(7) {
		var got []int64
		steps := maxIndexSteps
		require.NoError(t, f.walk(hash, 0, 1<<60, &steps, func(phyOffset int64) bool {
			got = append(got, phyOffset)
			return true
		}))
		var want []int64
		for i := int64(69); i >= 0; i-- {
			if i%7 == int64(hash) {
				want = append(want, i)
			}
		}
		require.Equal(t, want, got, "newest first")
	}
	require.NoError(t, f.close())
}

// TestIndexChainsEnd: chains that a damaged file bends into circles or out of the file end all the same.
func TestIndexChainsEnd(t *testing.T) {
	fs := vfs.NewMem()
	o := testutil.Settings(fs, "/store")
	o.MaxHashSlotNum, o.MaxIndexNum = 1, 100
	require.NoError(t, fs.MkdirAll("/store/index"))
	f := newIndexFile(o, "/store/index/20260101000000000")
	require.NoError(t, f.create(0, 0))
	var keys []indexKey
	for i := range 50 {
		keys = append(keys, indexKey{hash: 5, phyOffset: int64(i), storeTimestamp: 1000})
	}
	_, err := f.append(keys)
	require.NoError(t, err)
	walk := func(steps int) (n int) {
		require.NoError(t, f.walk(5, 0, 1<<60, &steps, func(int64) bool { n++; return true }))
		return n
	}
	require.Equal(t, 50, walk(maxIndexSteps))
	require.Equal(t, 7, walk(7), "steps are bounded")
	bend := func(number, prev byte) {
		_, err := f.file.WriteAt([]byte{0, 0, 0, prev}, f.entryAt(int32(number))+16)
		require.NoError(t, err)
	}
	bend(30, 30)
	require.Equal(t, 21, walk(maxIndexSteps), "itself")
	bend(30, 45)
	require.Equal(t, 21, walk(maxIndexSteps), "back")
	bend(30, 99)
	require.Equal(t, 21, walk(maxIndexSteps), "out")
	require.NoError(t, f.close())
}

func TestNextIndexName(t *testing.T) {
	f := func(name, want string) {
		t.Helper()
		require.Equal(t, want, nextIndexName(name))
	}
	f("20261130235959998", "20261130235959999")
	f("20261130235959999", "20261130235960000")
}

// watchedFile calls before ahead of each read and write.
type watchedFile struct {
	vfs.File
	before func()
}

func (w watchedFile) WriteAt(b []byte, at int64) (int, error) {
	w.before()
	return w.File.WriteAt(b, at)
}

func (w watchedFile) ReadAt(b []byte, at int64) (int, error) {
	w.before()
	return w.File.ReadAt(b, at)
}

// After a crash Java keeps the files that end no later than the last full one, and goes on with their slots. A process that
// is killed while it changes slots, for a batch or in its recovery, must not leave such a file.
func TestJavaDropsAFileWithTornSlots(t *testing.T) {
	const endOfLastFull = 5000
	f := &indexFile{fs: vfs.NewMem(), path: "/index", slots: 7, maxEntries: 100}
	require.NoError(t, f.create(800, endOfLastFull))
	defer func() { require.NoError(t, f.close()) }()
	var ends []int64
	f.file = watchedFile{f.file, func() { ends = append(ends, decodeIndexHeader(f.mapping.Bytes()).endTimestamp) }}
	for i := range int64(2) {
		_, err := f.append([]indexKey{{hash: 3, phyOffset: 900 + i, storeTimestamp: endOfLastFull}})
		require.NoError(t, err)
		require.Greater(t, ends[i], int64(endOfLastFull))
		require.Equal(t, f.header, decodeIndexHeader(f.mapping.Bytes()))
	}
	require.NoError(t, f.restore(checkpoint.IndexMark{Count: 2, EndTimestamp: endOfLastFull}))
	require.Greater(t, ends[2], int64(endOfLastFull))
	require.Equal(t, f.header, decodeIndexHeader(f.mapping.Bytes()))
}
