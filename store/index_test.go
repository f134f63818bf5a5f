package store

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/index"
	"skylark/store/internal/record"
	"skylark/store/internal/testutil"
)

// awaitIndex waits until every dispatched record is indexed.
func awaitIndex(t testing.TB, s *MessageStore) {
	t.Helper()
	require.Eventually(t, func() bool { return s.DispatchBehindBytes() == 0 && s.index.Behind() == 0 }, testutil.Wait,
		testutil.Tick)
}

// indexContents are the index files in the order of their names.
func indexContents(t *testing.T, fs vfs.FS, dir string) []string {
	t.Helper()
	files := readTree(t, fs, path.Join(dir, index.DirName))
	var contents []string
	for _, name := range slices.Sorted(func(yield func(string) bool) {
		for name := range files {
			if !yield(name) {
				return
			}
		}
	}) {
		contents = append(contents, string(files[name]))
	}
	return contents
}

// TestIndexIsJavas opens the index of a Java broker, and builds its own from the same log: byte for byte the same.
func TestIndexIsJavas(t *testing.T) {
	fs := vfs.NewMem()
	m := unpackJava(t, fs, "/store", "java-5.3.3-clean")
	java := indexContents(t, fs, "/store")
	require.NotEmpty(t, java)
	f := func() {
		t.Helper()
		s := openStore(t, javaOptions(fs, "/store"))
		awaitIndex(t, s)
		found := 0
		for topic, queues := range m.Topics {
			for _, queue := range queues {
				for _, msg := range queue.Messages {
					rec, err := readRecord(s, msg.PhyOffset)
					require.NoError(t, err)
					for key := range record.EachKey(record.Property(rec.Properties, record.KeysPattern)) {
						recs, _, _ := s.QueryByKey(topic, string(key), 64, 0, 1<<60)
						require.True(t, slices.ContainsFunc(recs, func(b []byte) bool {
							return record.PhyOffset(b) == int64(msg.PhyOffset)
						}), "%s of %s", key, topic)
						found++
					}
				}
			}
		}
		require.Greater(t, found, 20)
		closeStore(t, s)
		ours := indexContents(t, fs, "/store")
		require.Equal(t, len(java), len(ours))
		for i := range java {
			require.True(t, java[i] == ours[i], "index file %d is not Java's", i)
		}
	}
	f()
	require.NoError(t, fs.RemoveAll("/store/index"))
	f()
}

// A Java slave indexes only what is confirmed, so its log can be longer than its index after a clean stop too.
func TestIndexGoesOnBehindJavasLastKey(t *testing.T) {
	fs := vfs.NewMem()
	o, keys := testOptions(fs, "/store"), []string{"a", "b", "c", "d"}
	put := func(keys []string) {
		s := openStore(t, o)
		for _, key := range keys {
			m := testMessage("Topic", 0, key)
			m.Properties = codec.AppendProperty(nil, codec.PropKeys, key)
			mustPut(t, s, m)
		}
		awaitIndex(t, s)
		closeStore(t, s)
	}
	put(keys[:2])
	require.NoError(t, fs.Rename("/store/index", "/confirmed"))
	put(keys[2:])
	for _, name := range []string{"index", "queueCheckpoint", "queueCheckpoint.bak", "logCheckpoint"} {
		require.NoError(t, fs.RemoveAll(path.Join("/store", name)))
	}
	require.NoError(t, fs.Rename("/confirmed", "/store/index"))

	s := openStore(t, o)
	awaitIndex(t, s)
	for _, key := range keys {
		recs, _, _ := s.QueryByKey("Topic", key, 10, 0, 1<<60)
		require.Len(t, recs, 1, key)
	}
}

// TestIndexSurvivesFullDisk: keys wait for room on the disk, messages do not.
func TestIndexSurvivesFullDisk(t *testing.T) {
	fs := vfs.NewMem()
	o := testOptions(fs, "/store")
	o.MaxHashSlotNum, o.MaxIndexNum = 50_000, 100_000 // the slots need more than the rest of the disk
	s := openStore(t, o)
	mustPut(t, s, testMessage("Topic", 0, "first"))
	awaitIndex(t, s)
	fs.SetLimit(fs.UsedBytes() + 10*vfs.PageSize)
	m := testMessage("Topic", 0, "second")
	m.Properties = codec.AppendProperty(nil, codec.PropKeys, "key")
	mustPut(t, s, m)
	awaitDispatch(t, s)
	require.Eventually(t, func() bool { return s.flags.Has(base.FlagIndexFileError) }, testutil.Wait, testutil.Tick)
	require.Equal(t, []string{"first", "second"}, bodies(t, s, "Topic", 0))
	require.Equal(t, ServiceNotAvailable, s.Put(testMessage("Topic", 0, "third")).Status)
	fs.SetLimit(0)
	require.Eventually(t, func() bool { return !s.flags.Has(base.FlagIndexFileError) }, testutil.Wait, testutil.Tick)
	awaitIndex(t, s)
	recs, _, _ := s.QueryByKey("Topic", "key", 10, 0, 1<<60)
	require.Len(t, recs, 1)
	mustPut(t, s, testMessage("Topic", 0, "third"))
}

// TestIndexNamesFollowTheClock even when it is set back.
func TestIndexNamesFollowTheClock(t *testing.T) {
	fs := vfs.NewMem()
	o := testOptions(fs, "/store")
	o.MaxIndexNum = 5
	s := openStore(t, o)
	for i := range 20 {
		m := testMessage("Topic", 0, "x")
		m.Properties = codec.AppendProperty(nil, codec.PropKeys, fmt.Sprint("k", i))
		mustPut(t, s, m)
	}
	awaitIndex(t, s)
	names, err := fs.List("/store/index")
	require.NoError(t, err)
	require.Len(t, names, 5)
	for _, name := range names {
		require.Len(t, name, index.IndexFileNameDigits)
		require.True(t, strings.HasPrefix(name, time.Now().Local().Format("200601")))
	}
	for i := range 20 {
		recs, _, _ := s.QueryByKey("Topic", fmt.Sprint("k", i), 10, 0, 1<<60)
		require.Len(t, recs, 1)
	}
}
