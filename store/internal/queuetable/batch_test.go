package queuetable

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/queue"
	"skylark/store/internal/testutil"
)

func testBatchQueue(fs vfs.FS) *Queue {
	o := testutil.Settings(vfs.NewMem(), "/store")
	o.FS, o.MappedFileSizeBatchConsumeQueue = fs, 10*queue.EntryBytes
	return testTable(o).findOrCreateKind("Topic", 3, base.BatchKind)
}

func appendTestBatch(t *testing.T, cq *Queue, phyOffset, base int64, count int16) {
	t.Helper()
	e := queue.Entry{Ref: queue.Ref{PhyOffset: phyOffset, Size: 100, TagsCode: 7}, StoreTimestamp: phyOffset, Base: base,
		Count: count}
	require.NoError(t, cq.appendBatch(&e))
}

func TestBatchQueueFindsWhatHoldsAnOffset(t *testing.T) {
	cq := testBatchQueue(vfs.NewMem())
	defer cq.close()
	for i := range int64(25) { // bases 0, 3, 6, … 36, and 50, 53, …
		base := 3 * i
		if i > 12 {
			base += 11
		}
		appendTestBatch(t, cq, 100*i, base, 3)
	}
	f := func(q, index int64, holds bool) {
		t.Helper()
		require.Equal(t, index, cq.position(q))
		_, ok := cq.EntryOf(q)
		require.Equal(t, holds, ok)
	}
	f(0, 0, true)
	f(2, 0, true)
	f(3, 1, true)
	f(38, 12, true)
	f(39, 13, false) // no message was ever there
	f(49, 13, false)
	f(50, 13, true)
	f(85, 24, true)
	f(86, 25, false)
	require.EqualValues(t, 50, cq.offsetAt(13))
	require.EqualValues(t, 86, cq.offsetAt(25))
	start, end := cq.Bounds()
	require.EqualValues(t, 0, start)
	require.EqualValues(t, 86, end)
	cq.correctMin(1250)
	start, end = cq.Bounds()
	require.EqualValues(t, 50, start)
	require.EqualValues(t, 86, end)
	cq.correctMin(5000)
	start, end = cq.Bounds()
	require.Equal(t, end, start)
	require.EqualValues(t, 86, end)
}

func TestBatchQueueTakesWhatFits(t *testing.T) {
	cq := testBatchQueue(vfs.NewMem())
	defer cq.close()
	appendTestBatch(t, cq, 0, 0, 3)
	appendTestBatch(t, cq, 100, 3, 2)
	appendTestBatch(t, cq, 100, 3, 2) // again
	appendTestBatch(t, cq, 0, 0, 3)
	require.EqualValues(t, 2, cq.maxOffset.Load())
	e := queue.Entry{Ref: queue.Ref{PhyOffset: 200, Size: 100, TagsCode: 0}, Base: 4, Count: 1}
	require.ErrorIs(t, cq.appendBatch(&e), errQueueOrder)
	appendTestBatch(t, cq, 200, 9, 1)
	_, end := cq.Bounds()
	require.EqualValues(t, 10, end)
	appendTestBatch(t, cq, 300, 0, 2) // the topic was made anew
	start, end := cq.Bounds()
	require.EqualValues(t, 0, start)
	require.EqualValues(t, 2, end)
}

func TestBatchQueueRecoversUpToWhatIsNoEntry(t *testing.T) {
	f := func(spoil func(unit []byte)) {
		t.Helper()
		fs := vfs.NewMem()
		cq := testBatchQueue(fs)
		for i := range int64(25) {
			appendTestBatch(t, cq, 100*i, 3*i, 3)
		}
		spoil(cq.entries.direct.file.Data()[2*queue.EntryBytes : 3*queue.EntryBytes])
		cq.close()
		cq = testBatchQueue(fs)
		defer cq.close()
		require.NoError(t, cq.recover(checkpoint.QueueMark{MinPhy: -1, MaxPhy: -1}, false))
		_, end := cq.Bounds()
		require.EqualValues(t, 66, end)
		require.EqualValues(t, 2200, cq.maxPhy.Load())
		require.NoError(t, cq.topic.table.tidy())
		used, err := cq.topic.table.backend.DataEnd(cq.entries.stream(), 22*queue.EntryBytes)
		require.NoError(t, err)
		require.EqualValues(t, 22*queue.EntryBytes, used)
	}
	f(func(unit []byte) { clear(unit) })
	f(func(unit []byte) { clear(unit[30:]) })                           // torn in the base
	f(func(unit []byte) { clear(unit[:36]) })                           // the front did not come
	f(func(unit []byte) { unit[37] = 0 })                               // no messages
	f(func(unit []byte) { unit[36] = 0x80 })                            // less than none
	f(func(unit []byte) { copy(unit[28:36], make([]byte, 8)) })         // before the entry before
	f(func(unit []byte) { copy(unit, []byte{0, 0, 0, 0, 0, 0, 0, 1}) }) // a record before that of the entry before
}
