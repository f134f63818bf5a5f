package queuetable

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
	"skylark/store/internal/queuefile"
	"skylark/store/internal/testutil"
)

func testTable(o *base.Settings) *Table { return New(o, queuefile.New(o), &commitlog.Log{}, nil, nil) }

func queueFiles(t *testing.T, fs vfs.FS) []string {
	names, err := fs.List("/store/consumequeue/Topic/3")
	require.NoError(t, err)
	return names
}

// testQueue is a queue without a log; files have 40 entries.
func testQueue(fs vfs.FS) *Queue {
	o := testutil.Settings(fs, "/store")
	return testTable(o).findOrCreateKind("Topic", 3, base.SimpleKind)
}

// Java takes phyOffset+size of the last entry for the end of the records that a queue has, and drops new ones before it
// (ConsumeQueue.recover, putMessagePositionInfo): a blank entry of 2 GiB at the end would make it lose messages.
func TestQueueThatLostItsFilesEndsAsJavaReadsIt(t *testing.T) {
	f := func(entries, q int64) {
		t.Helper()
		cq := testQueue(vfs.NewMem())
		defer cq.close()
		for at := range entries {
			require.NoError(t, cq.append(queue.Ref{PhyOffset: 1000 * at, Size: 100, TagsCode: 0}, at))
		}
		end := max(0, cq.maxPhy.Load())
		require.NoError(t, cq.numberOn(checkpoint.QueueMark{MaxOffset: q}))
		require.Equal(t, q, cq.maxOffset.Load())
		e, ok := cq.Entry(q - 1)
		require.True(t, ok)
		require.True(t, e.IsBlank())
		require.LessOrEqual(t, e.End(), end+1)
		if entries == 0 {
			require.Equal(t, q, cq.minOffset.Load())
		}
		require.NoError(t, cq.append(queue.Ref{PhyOffset: 1000 * q, Size: 100, TagsCode: 0}, q))
		require.Equal(t, q+1, cq.maxOffset.Load())
	}
	f(0, 1)
	f(0, 10)
	f(0, 41)
	f(0, 119)
	f(7, 8)
	f(7, 90)
}

func TestConsumeQueueAppend(t *testing.T) {
	fs := vfs.NewMem()
	cq := testQueue(fs)
	defer cq.close()
	f := func(q, phyOffset int64, wantMax int64) {
		t.Helper()
		require.NoError(t, cq.append(queue.Ref{PhyOffset: phyOffset, Size: 100, TagsCode: q}, q))
		require.Equal(t, wantMax, cq.maxOffset.Load())
	}
	for q := range int64(90) { // three files
		f(q, 1000*q, q+1)
		f(q, 1000*q, q+1) // again: it is there
		f(0, 0, q+1)
	}
	for q := range int64(90) {
		e, ok := cq.Entry(q)
		require.True(t, ok)
		require.Equal(t, queue.Ref{PhyOffset: 1000 * q, Size: 100, TagsCode: q}, e)
	}
	_, ok := cq.Entry(90)
	require.False(t, ok)
	require.ErrorIs(t, cq.append(queue.Ref{PhyOffset: 200_000, Size: 100, TagsCode: 0}, 50), errQueueOrder)
	require.ErrorIs(t, cq.append(queue.Ref{PhyOffset: 200_000, Size: 100, TagsCode: 0}, -1), errQueueOrder)
	require.ErrorIs(t, cq.append(queue.Ref{PhyOffset: 200_000, Size: 100, TagsCode: 0}, 90+maxHoleEntries+1), errQueueOrder)
	require.ErrorIs(t, cq.append(queue.Ref{PhyOffset: 200_000, Size: 100, TagsCode: 0}, math.MaxInt64), errQueueOrder)
	require.EqualValues(t, 90, cq.maxOffset.Load())

	f(95, 200_000, 96) // a hole: its entries are blank and do not go back in the log
	for q := int64(90); q < 95; q++ {
		e, _ := cq.Entry(q)
		require.Equal(t, queue.Ref{PhyOffset: 89_100, Size: queue.BlankEntrySize, TagsCode: 0}, e)
	}
	f(0, 300_000, 1) // the topic was made anew
	require.Len(t, queueFiles(t, fs), 1)
	e, _ := cq.Entry(0)
	require.Equal(t, queue.Ref{PhyOffset: 300_000, Size: 100, TagsCode: 0}, e)
}

// TestConsumeQueueStartsInTheMiddle as a slave's or a rebuilt one does: Java's pre-blank entries.
func TestConsumeQueueStartsInTheMiddle(t *testing.T) {
	fs := vfs.NewMem()
	cq := testQueue(fs)
	defer cq.close()
	require.NoError(t, cq.append(queue.Ref{PhyOffset: 5000, Size: 100, TagsCode: 7}, 45))
	require.EqualValues(t, 45, cq.minOffset.Load())
	require.EqualValues(t, 46, cq.maxOffset.Load())
	names, err := fs.List("/store/consumequeue/Topic/3")
	require.NoError(t, err)
	require.Equal(t, []string{"00000000000000000800"}, names)
	data, err := vfs.ReadFile(fs, path.Join("/store/consumequeue/Topic/3", names[0]))
	require.NoError(t, err)
	blank, err := hex.DecodeString("00000000000000007fffffff0000000000000000")
	require.NoError(t, err)
	require.Equal(t, bytes.Repeat(blank, 5), data[:5*queue.RefBytes])
	cq.correctMin(0) // blank entries are not messages, whatever the log begins with
	require.EqualValues(t, 45, cq.minOffset.Load())
}

func TestConsumeQueueCorrectMin(t *testing.T) {
	fs := vfs.NewMem()
	cq := testQueue(fs)
	defer cq.close()
	for q := range int64(100) {
		require.NoError(t, cq.append(queue.Ref{PhyOffset: 1000 * q, Size: 100, TagsCode: 0}, q))
	}
	f := func(minPhy, want int64) {
		t.Helper()
		cq.correctMin(minPhy)
		require.Equal(t, want, cq.minOffset.Load())
		require.EqualValues(t, 100, cq.maxOffset.Load())
	}
	f(0, 0)
	f(1, 1)
	f(1000, 1)
	f(1001, 2)
	f(50_000, 50)
	f(50_000, 50)
	f(98_001, 99)
	f(99_000, 99)
	f(99_001, 100)
	f(1_000_000, 100)
	f(50_000, 100) // the log's start never goes back
	require.NoError(t, cq.topic.table.ExpireBefore(1_000_000, nil))
	require.Len(t, queueFiles(t, fs), 1, "never the last file")
	require.EqualValues(t, 100, cq.minOffset.Load())
	require.EqualValues(t, 100, cq.maxOffset.Load())
	require.NoError(t, cq.append(queue.Ref{PhyOffset: 2_000_000, Size: 100, TagsCode: 0}, 100))
	cq.correctMin(1_000_000)
	require.EqualValues(t, 100, cq.minOffset.Load())
	require.EqualValues(t, 101, cq.maxOffset.Load())
}

// TestConsumeQueueFullDisk: an append fails and can be repeated; nothing is half there.
func TestConsumeQueueFullDisk(t *testing.T) {
	fs := vfs.NewMem()
	o := testutil.Settings(fs, "/store")
	o.MappedFileSizeConsumeQueue = 400 * 20 // two pages
	cq := testTable(o).findOrCreateKind("Topic", 3, base.SimpleKind)
	defer cq.close()
	fs.SetLimit(3 * vfs.PageSize)
	q := int64(0)
	var err error
	for ; err == nil; q++ {
		err = cq.append(queue.Ref{PhyOffset: 100 * q, Size: 100, TagsCode: 0}, q)
	}
	q--
	require.True(t, base.IsDiskFull(err), "%v", err)
	require.Equal(t, q, cq.maxOffset.Load())
	require.Error(t, cq.append(queue.Ref{PhyOffset: 100 * q, Size: 100, TagsCode: 0}, q))
	fs.SetLimit(0)
	require.NoError(t, cq.append(queue.Ref{PhyOffset: 100 * q, Size: 100, TagsCode: 0}, q))
	for i := range q + 1 {
		e, ok := cq.Entry(i)
		require.True(t, ok)
		require.Equal(t, queue.Ref{PhyOffset: 100 * i, Size: 100, TagsCode: 0}, e)
	}
}

func TestConsumeQueueAppendAllocatesNothing(t *testing.T) {
	o := testutil.Settings(vfs.NewMem(), "/store")
	o.MappedFileSizeConsumeQueue = 20 << 20
	cq := testTable(o).findOrCreateKind("Topic", 3, base.SimpleKind)
	defer cq.close()
	q := int64(0)
	put := func() {
		if err := cq.append(queue.Ref{PhyOffset: 100 * q, Size: 100, TagsCode: 0}, q); err != nil {
			t.Error(err)
		}
		q++
	}
	put()
	require.Zero(t, testing.AllocsPerRun(1000, put))
}

func TestTableFinds(t *testing.T) {
	o := testutil.Settings(vfs.NewMem(), "/store")
	table := testTable(o)
	require.Nil(t, table.Find("none", 0))
	ids := []int32{0, 1, 7, denseQueueIDs - 1, denseQueueIDs, math.MaxInt32}
	want := map[base.QueueKey]*Queue{}
	for i := range 130 {
		for _, id := range ids {
			k := base.QueueKey{Topic: fmt.Sprint("Topic", i), QueueID: id}
			want[k] = table.findOrCreate(k.Topic, id)
			require.Equal(t, k, base.QueueKey{Topic: want[k].Topic, QueueID: want[k].QueueID})
		}
	}
	for k, cq := range want {
		require.Same(t, cq, table.Find(k.Topic, k.QueueID))
		require.Same(t, cq, table.findBytes([]byte(k.Topic), k.QueueID))
		require.Same(t, cq, table.findOrCreate(k.Topic, k.QueueID))
		require.Nil(t, table.Find(k.Topic, 2))
		require.Nil(t, table.Find(k.Topic, -1))
	}
	require.Len(t, table.All(), len(want))
	require.Len(t, table.Topics(), 130)
	list := table.topic("Topic5").list()
	for i, id := range ids {
		require.Equal(t, id, list[i].QueueID)
	}
	topic := []byte("Topic123")
	require.Zero(t, testing.AllocsPerRun(100, func() { table.findBytes(topic, 7) }))
	require.Zero(t, testing.AllocsPerRun(100, func() { table.Find("Topic9", 7) }))
}

func TestCacheIsBounded(t *testing.T) {
	const queues, files = maxPieces/maxStripPieces + 8, maxStripPieces + 2
	fs := vfs.NewMem()
	o := testutil.Settings(fs, "/store")
	o.MappedFileSizeConsumeQueue = queue.RefBytes
	table := testTable(o)
	for id := range int32(queues) {
		for q := range int64(files) {
			require.NoError(t, table.findOrCreate("Topic", id).append(queue.Ref{PhyOffset: 100 * q, Size: 1 + id}, q))
		}
	}
	for cq := range table.Queues {
		for q := range int64(files) {
			require.Equal(t, queue.Ref{PhyOffset: 100 * q, Size: 1 + cq.QueueID}, cq.At(q).Ref)
		}
	}
	open, mappings := fs.Handles()
	require.Zero(t, open)
	require.LessOrEqual(t, mappings, maxPieces+queues)
	require.NoError(t, table.Close())
	_, mappings = fs.Handles()
	require.Zero(t, mappings)
}
