package store

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// putFifths puts n messages, of which a log file takes five.
func putFifths(t *testing.T, s *MessageStore, topic string, n int) {
	for range n {
		mustPut(t, s, testMessage(topic, 0, strings.Repeat("x", 3100)))
	}
}

func TestTopicBytesFollowTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		s, _ := cleanStore(t, fs, nil)
		putFifths(t, s, "a", 7)
		putFifths(t, s, "b", 16)
		rec, err := readRecord(s, 0)
		require.NoError(t, err)
		check := func(want map[string]int64) {
			t.Helper()
			for topic := range want {
				want[topic] *= int64(rec.TotalSize)
			}
			<-time.After(time.Second)
			var got map[string]int64
			require.Zero(t, s.TopicBytes(time.Minute, func(log, _ map[string]int64) { got = maps.Clone(log) }))
			require.Equal(t, want, got)
		}
		tally := func(file int) string { return fmt.Sprintf("/store/topicUsage/%020d", file<<14) }
		_, err = fs.Stat("/store/topicUsage")
		require.Error(t, err, "nobody has asked")
		check(map[string]int64{"a": 7, "b": 16})

		closeStore(t, s)
		require.NoError(t, fs.Corrupt(tally(1), 14, 1, func(b []byte) { b[0]++ }))
		require.NoError(t, fs.Chtimes(tally(2), time.Unix(1, 0)))
		s, _ = cleanStore(t, fs, func(o *Options) { o.DeleteAtAnyHour = true })
		putFifths(t, s, "b", 1)
		check(map[string]int64{"a": 7, "b": 17})
		info, err := fs.Stat(tally(2))
		require.NoError(t, err)
		require.EqualValues(t, 1, info.ModTime().Unix(), "an intact tally is not counted again")

		s.Follow()
		require.NoError(t, s.TruncateLog(PhyOffset(2<<14+rec.TotalSize)))
		require.NoError(t, s.Lead())
		putFifths(t, s, "c", 20)
		check(map[string]int64{"a": 7, "b": 4, "c": 20})

		age(t, s, 1)
		s.clean.Round()
		check(map[string]int64{"a": 2, "b": 4, "c": 20})
		require.Error(t, fs.Remove(tally(0)), "it went with its file")
		require.NoError(t, fs.Remove(tally(1)))
		age(t, s, 1)
		s.clean.Round()
		check(map[string]int64{"b": 1, "c": 20})
	})
}
