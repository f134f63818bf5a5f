package checkpoint

import (
	"errors"
	"iter"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

func testMarks() QueueMarks {
	return QueueMarks{
		Present:    true,
		LogEnd:     1 << 40,
		Dispatched: 1795999290773,
		IndexedTo:  1<<40 - 7,
		Index:      []IndexMark{{"20261130005128798", 40, 1, 2, 3, 4}},
		Deleted:    map[string]codec.PhyOffset{"crc deleted": 5, "a\"b\n": 6},
		Queues: map[base.QueueKey]QueueMark{
			{Topic: "Topic", QueueID: 0}:            {MinOffset: 0, MaxOffset: 10, MinPhy: 100, MaxPhy: 1100},
			{Topic: "Topic", QueueID: 11}:           {MinOffset: 3, MaxOffset: 3, MinPhy: -1, MaxPhy: -1},
			{Topic: "%RETRY%group-1_x", QueueID: 0}: {MinOffset: 1, MaxOffset: 2, MinPhy: 3, MaxPhy: 4},
			{Topic: "batch \"1\"", QueueID: 3}:      {MinOffset: 1, MaxOffset: 2, MinPhy: 3, MaxPhy: 4, Batch: true, Next: 77},
		},
	}
}

func TestQueueMarksRoundTrip(t *testing.T) {
	fs := vfs.NewMem()
	c := NewQueues(fs, "/")
	m, damaged, err := c.Load()
	require.NoError(t, err)
	require.NoError(t, damaged)
	require.False(t, m.Present)
	require.NoError(t, c.Save(func() (QueueMarks, error) { return testMarks(), nil }))
	m, damaged, err = NewQueues(fs, "/").Load()
	require.NoError(t, err)
	require.NoError(t, damaged)
	require.Equal(t, testMarks(), m)
	for i := range len(c.last) { // any flipped bit is noticed
		broken := append([]byte(nil), c.last...)
		broken[i] ^= 4
		_, err := parseQueueMarks(broken)
		require.Error(t, err, "byte %d of %q", i, c.last)
		_, err = parseQueueMarks(c.last[:i])
		require.Error(t, err, "cut at %d", i)
	}
	require.NoError(t, vfs.WriteFileAtomic(fs, "/"+QueuesFile, make([]byte, 100), false))
	m, damaged, err = NewQueues(fs, "/").Load()
	require.NoError(t, err)
	require.ErrorContains(t, damaged, QueuesFile)
	require.Equal(t, testMarks(), m, "from the second copy")
	require.NoError(t, fs.Remove("/"+QueuesFile+vfs.BackupSuffix))
	m, _, err = NewQueues(fs, "/").Load()
	require.NoError(t, err)
	require.False(t, m.Present)
}

// FuzzQueueMarks: whatever the file holds, reading it neither panics nor takes damage for content; what it takes encodes
// to something that reads the same.
func FuzzQueueMarks(f *testing.F) {
	m := testMarks()
	f.Add(m.encode())
	f.Add([]byte("skylark-queues 1\ncrc 00000000\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := parseQueueMarks(data)
		if err != nil {
			return
		}
		spent := m
		spent.table = slices.Clone(m.table)
		again, err := parseQueueMarks(spent.encode())
		require.NoError(t, err)
		require.Equal(t, m, again)
	})
}

func completeMarks(marks iter.Seq2[base.QueueKey, QueueMark]) QueueMarks {
	m := QueueMarks{Complete: true}
	for k, q := range marks {
		m.Add(k, q)
	}
	return m
}

func TestDeletionsAmendTheirOwnMarksOnly(t *testing.T) {
	fs, want := vfs.NewMem(), testMarks().Queues
	c := NewQueues(fs, "/")
	save := func() {
		require.NoError(t, c.Save(func() (QueueMarks, error) { return completeMarks(maps.All(want)), nil }))
	}
	check := func(deletedBefore codec.PhyOffset) {
		m, damaged, err := NewQueues(fs, "/").Load()
		require.NoError(t, errors.Join(damaged, err))
		require.Equal(t, want, maps.Collect(m.All))
		require.Equal(t, deletedBefore, m.Deleted["Topic"])
	}
	save()
	for saves := range uint64(2) {
		check(0)
		done, err := c.SaveDeletion("Topic", 2000, saves)
		require.NoError(t, err)
		require.Equal(t, saves == c.Saves(), done)
	}
	maps.DeleteFunc(want, func(k base.QueueKey, _ QueueMark) bool { return k.Topic == "Topic" })
	check(2000)
	old, err := vfs.ReadFile(fs, "/"+DeletionsFile)
	require.NoError(t, err)
	want[base.QueueKey{Topic: "Topic"}] = QueueMark{MaxOffset: 1, MinPhy: 2000, MaxPhy: 2100}
	save()
	require.NoError(t, vfs.WriteFileAtomic(fs, "/"+DeletionsFile, old, false)) // a crash brings it back
	check(0)
}

// FuzzQueueTable: the rows that can be read encode to rows that read the same.
func FuzzQueueTable(f *testing.F) {
	f.Add(completeMarks(maps.All(testMarks().Queues)).table)
	f.Fuzz(func(t *testing.T, table []byte) {
		m := QueueMarks{Complete: true, table: table}
		again := completeMarks(m.All)
		require.Equal(t, maps.Collect(m.All), maps.Collect(again.All))
	})
}
