package store

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/index"
)

func TestSyncFlushWritesIndexSlotsOnlyAtTheEnd(t *testing.T) {
	const slots, keys = 5000, 600 // one file and a half
	synctest.Test(t, func(t *testing.T) {
		open := func(fs vfs.FS, change func(*Options)) *MessageStore {
			o := testOptions(fs, "/store")
			o.MaxHashSlotNum, o.FlushIntervalConsumeQueue = slots, time.Second
			change(&o)
			return openStore(t, o)
		}
		flushing := func(o *Options) { o.FlushDiskType = SyncFlush }
		findsAll := func(s *MessageStore) {
			t.Helper()
			elapse(2 * time.Minute)
			audit := s.index.NewAudit()
			audit.Finish()
			require.NoError(t, audit.Cause)
			for i := range keys {
				found, _, _ := s.QueryByKey("T", fmt.Sprint("key", i*37), 1, 0, 1<<60)
				require.Len(t, found, 1, i)
			}
		}
		fs := vfs.NewMem()
		s := open(fs, flushing)
		for i := range keys {
			m := testMessage("T", 0, "x")
			m.Properties = codec.AppendProperty(nil, codec.PropKeys, fmt.Sprint("key", i*37))
			mustPut(t, s, m)
		}
		findsAll(s)
		last := indexContents(t, fs, "/store")[1]
		require.Equal(t, string(make([]byte, 4*slots)), last[index.IndexHeaderBytes:][:4*slots])
		require.Equal(t, "\x7f\xff\xff\xff\xff\xff\xff\xff", last[8:16], "Java must drop the file after a crash")
		findsAll(open(fs.KillClone(), flushing))
		crashed := fs.CrashClone(1)
		closeStore(t, open(crashed, flushing))
		findsAll(open(crashed.CrashClone(4), flushing))
		seemsClean := fs.KillClone()
		require.NoError(t, seemsClean.Remove("/store/abort"))
		findsAll(open(seemsClean, flushing))

		closeStore(t, s)
		stopped := indexContents(t, fs.CrashClone(2), "/store")
		findsAll(open(fs.CrashClone(3), flushing))
		require.NoError(t, fs.RemoveAll("/store/index"))
		s = open(fs, func(*Options) {})
		findsAll(s)
		closeStore(t, s)
		require.Equal(t, indexContents(t, fs, "/store"), stopped)
	})
}
