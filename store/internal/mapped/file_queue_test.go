package mapped

import (
	"bytes"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/testutil"
)

func newTestQueue(fs vfs.FS) *FileQueue {
	o := testutil.Settings(fs, "/store")
	return NewFileQueue(o, "/store/log", 8192)
}

// fill appends n blocks of 4096 bytes, block i full of byte i+1.
func fill(t *testing.T, q *FileQueue, n int) {
	t.Helper()
	for i := range n {
		mf := q.Last()
		if mf == nil {
			mf = addFile(t, q, 0)
		} else if mf.Size-mf.wrotePosition.Load() < 4096 {
			mf = addFile(t, q, mf.FileFrom+mf.Size)
		}
		require.NoError(t, mf.Append(bytes.Repeat([]byte{byte(i + 1)}, 4096)))
	}
}

func addFile(t *testing.T, q *FileQueue, from int64) *File {
	t.Helper()
	mf, err := q.CreateFile(path.Join(q.Dir, OffsetFileName(from)), from)
	require.NoError(t, err)
	q.Add(mf)
	return mf
}

func closeQueue(t *testing.T, q *FileQueue) {
	t.Helper()
	q.Close()
	waitUnmapped(t, &q.live, 0)
}

func TestMappedFileQueueAppendFindFlush(t *testing.T) {
	fs := vfs.NewMem()
	q := newTestQueue(fs)
	repaired, err := q.Load()
	require.NoError(t, err)
	require.False(t, repaired)
	require.Nil(t, q.Find(0))
	fill(t, q, 5)
	require.EqualValues(t, 0, q.MinOffset())
	require.EqualValues(t, 5*4096, q.MaxOffset())
	require.EqualValues(t, 0, q.flushedWhere.Load())

	b, mf, ok := q.Slice(3*4096, 4096)
	require.True(t, ok)
	require.Equal(t, bytes.Repeat([]byte{4}, 4096), b)
	mf.Release()
	_, _, ok = q.Slice(5*4096, 1)
	require.False(t, ok)

	require.NoError(t, q.Flush(4))
	require.EqualValues(t, 4*4096, q.flushedWhere.Load(), "full files at once, one dirty page waits")
	require.NoError(t, q.Flush(0))
	require.EqualValues(t, 5*4096, q.flushedWhere.Load())
	closeQueue(t, q)

	q = newTestQueue(fs)
	_, err = q.Load()
	require.NoError(t, err)
	require.EqualValues(t, 3*8192, q.MaxOffset(), "recovery finds the end")
	require.NoError(t, q.SetEnd(5*4096))
	require.EqualValues(t, 5*4096, q.MaxOffset())
	fill(t, q, 1)
	require.Len(t, q.List(), 3)
	closeQueue(t, q)
}

func TestMappedFileQueueStartOffset(t *testing.T) {
	q := newTestQueue(vfs.NewMem())
	addFile(t, q, 16384)
	require.EqualValues(t, 16384, q.flushedWhere.Load())
	closeQueue(t, q)
}

func TestMappedFileQueueLoad(t *testing.T) {
	f := func(name string, damage func(fs *vfs.MemFS), wantMax int64, wantRepaired bool, wantErr string) {
		t.Helper()
		fs := vfs.NewMem()
		q := newTestQueue(fs)
		fill(t, q, 5)
		closeQueue(t, q)
		damage(fs)
		q = newTestQueue(fs)
		repaired, err := q.Load()
		if wantErr != "" {
			require.ErrorContains(t, err, wantErr, name)
			require.True(t, base.IsCorrupt(err), name)
		} else {
			require.NoError(t, err, name)
			require.Equal(t, wantMax, q.MaxOffset(), name)
			require.Equal(t, wantRepaired, repaired, name)
		}
		closeQueue(t, q)
	}
	resize := func(name string, size int64) func(fs *vfs.MemFS) {
		return func(fs *vfs.MemFS) {
			file, err := fs.OpenReadWrite("/store/log/" + name)
			require.NoError(t, err)
			require.NoError(t, file.Truncate(size))
			require.NoError(t, file.Close())
		}
	}
	f("intact", func(*vfs.MemFS) {}, 3*8192, false, "")
	f("extra empty file", resize(OffsetFileName(3*8192), 0), 3*8192, true, "")
	f("empty last file", resize(OffsetFileName(2*8192), 0), 2*8192, true, "")
	f("short last file", resize(OffsetFileName(2*8192), 7), 3*8192, true, "")
	f("foreign name", resize("readme", 7), 3*8192, false, "")
	f("empty middle file", resize(OffsetFileName(8192), 0), 0, false, OffsetFileName(8192))
	f("long file", resize(OffsetFileName(2*8192), 9000), 0, false, "9000 bytes")
	f("odd name", resize(OffsetFileName(5), 8192), 0, false, "multiple of 8192")
}

func TestMappedFileQueueHole(t *testing.T) {
	fs := vfs.NewMem()
	q := newTestQueue(fs)
	fill(t, q, 8)
	closeQueue(t, q)
	require.NoError(t, fs.Remove("/store/log/"+OffsetFileName(8192)))
	q = newTestQueue(fs)
	_, err := q.Load()
	require.NoError(t, err)
	require.Nil(t, q.Find(8192))
	require.EqualValues(t, 16384, q.After(8192).FileFrom)
	require.EqualValues(t, 24576, q.Find(30000).FileFrom)
	closeQueue(t, q)
}

func TestMappedFileQueueTruncateDirty(t *testing.T) {
	f := func(offset int64, wantFiles int) {
		t.Helper()
		fs := vfs.NewMem()
		q := newTestQueue(fs)
		fill(t, q, 8)
		require.NoError(t, q.SetEnd(offset))
		require.Len(t, q.List(), wantFiles)
		require.Equal(t, offset, q.MaxOffset())
		require.Equal(t, offset, q.flushedWhere.Load())
		names, err := fs.List("/store/log")
		require.NoError(t, err)
		require.Len(t, names, wantFiles)
		fill(t, q, 1)
		closeQueue(t, q)
	}
	f(8*4096, 4)
	f(3*4096+5, 2)
	f(4*4096, 2)
	f(0, 1)
}

func TestMappedFileQueueDelete(t *testing.T) {
	fs := vfs.NewMem()
	q := newTestQueue(fs)
	fill(t, q, 8)
	b, reader, ok := q.Slice(0, 4096)
	require.True(t, ok)
	deleted, err := q.DeleteLeading(2, func(*File) bool { return true })
	require.NoError(t, err)
	require.Len(t, deleted, 2)
	require.EqualValues(t, 2*8192, q.MinOffset())
	require.Equal(t, bytes.Repeat([]byte{1}, 4096), b, "still readable")
	reader.Release()
	deleted, err = q.DeleteLeading(10, func(*File) bool { return true })
	require.NoError(t, err)
	require.Len(t, deleted, 1, "never the last file")
	q.Close()
	waitUnmapped(t, &q.live, 0)
	require.EqualValues(t, 0, q.MaxOffset())
}
