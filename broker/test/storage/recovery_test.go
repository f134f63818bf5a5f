package storage_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
)

// queuePath is a queue's directory.
func queuePath(topicName string, queueID int) string {
	return fmt.Sprintf("/data/consumequeue/%s/%d", topicName, queueID)
}

// reopen starts a broker on a changed copy of the files.
func reopen(b *Instance, change func(fsys *vfs.MemFS)) *Instance {
	b.T.Helper()
	s := b.Setup
	fsys := s.FS.(*vfs.MemFS).CloneAll()
	change(fsys)
	s.FS = fsys
	return Start(b.T, s)
}

// The last record is torn, by every kind of damage. What is whole is served, what is
// torn never, and its queue offset is given again.
func TestTornLastRecord(t *testing.T) {
	// Once flushed, the record would be damaged, not torn.
	b := Start(t, Setup{FS: vfs.NewMem(), Conf: "flushIntervalCommitLog=3600000\nflushConsumerOffsetInterval=3600000\n" +
		"flushIntervalConsumeQueue=3600000\n"})
	var last codec.PhyOffset
	for i := range 100 {
		last = LogOffset(t, b.MustSend("T", i%4, "", fmt.Sprintf("message %02d %s", i, strings.Repeat("x", 100))))
	}
	for q := range 4 {
		b.WaitQueue("T", q, 25)
	}
	raw, err := b.Store().ReadRecord(last, nil)
	require.NoError(t, err)
	n := len(raw)
	kinds := map[string]func(fsys vfs.FS){
		"second half zero": func(fsys vfs.FS) {
			Patch(t, fsys, FirstLog, int64(last)+int64(n/2), make([]byte, n-n/2))
		},
		"one bit of the body": func(fsys vfs.FS) {
			Patch(t, fsys, FirstLog, int64(last)+int64(n/2), []byte{raw[n/2] ^ 1})
		},
		"only length and magic": func(fsys vfs.FS) { Patch(t, fsys, FirstLog, int64(last)+8, make([]byte, n-8)) },
		"length beyond the file": func(fsys vfs.FS) {
			Patch(t, fsys, FirstLog, int64(last), []byte{0x7F, 0xFF, 0xFF, 0xF0})
		},
	}
	reopened := make(map[string]*Instance)
	for kind, damage := range kinds {
		reopened[kind] = reopen(b, func(fsys *vfs.MemFS) { damage(fsys) })
	}
	for kind, c := range reopened {
		require.Contains(t, c.Log.String(), "recovery cut a file", kind)
		for _, end := range []int{99, 109} {
			messages := 0
			for q := range 4 {
				for i, rec := range c.All("T", q) {
					require.EqualValues(t, i, rec.QueueOffset, "%s: queue %d has a gap", kind, q)
					require.NotContains(t, string(rec.Body), "message 99")
					messages++
				}
				answer, h := c.Pull("T", q, 0)
				require.Equal(t, codec.RespSuccess, answer.Code)
				require.EqualValues(t, c.Store().MaxOffset("T", int32(q)), h.MaxOffset)
			}
			require.Equal(t, end, messages, kind)
			if end == 109 {
				break
			}
			require.Equal(t, "24", c.MustSend("T", 3, "", "in its place").Get("queueOffset"), kind)
			for range 9 {
				c.MustSend("T", 3, "", "more")
			}
			c.WaitQueue("T", 3, 34)
			c = c.Kill()
		}
	}
}

// Queue files that are missing or damaged are built again from the log.
func TestDamagedQueueFiles(t *testing.T) {
	b := Start(t, Setup{FS: vfs.NewMem(), Conf: "mappedFileSizeConsumeQueue=400\n"}) // 20 entries a file
	for _, topicName := range []string{"T1", "T2"} {
		for i := range 100 {
			b.MustSend(topicName, i%4, "TAGS\x01A", fmt.Sprintf("%s %d", topicName, i))
		}
		for q := range 4 {
			b.WaitQueue(topicName, q, 25)
		}
	}
	lastFile := queuePath("T1", 0) + "/00000000000000000400"
	kinds := map[string]func(fsys *vfs.MemFS){
		"the tree is gone": func(fsys *vfs.MemFS) { require.NoError(t, fsys.RemoveAll("/data/consumequeue")) },
		"a topic is gone": func(fsys *vfs.MemFS) {
			require.NoError(t, fsys.RemoveAll("/data/consumequeue/T1"))
		},
		"the last file gone":  func(fsys *vfs.MemFS) { require.NoError(t, fsys.Remove(lastFile)) },
		"the last file empty": func(fsys *vfs.MemFS) { truncate(t, fsys, lastFile, 0) },
		"the last file short": func(fsys *vfs.MemFS) { truncate(t, fsys, lastFile, 7) },
		"the last file zeros": func(fsys *vfs.MemFS) { Patch(t, fsys, lastFile, 0, make([]byte, 400)) },
		"an empty next file": func(fsys *vfs.MemFS) {
			create(t, fsys, queuePath("T1", 0)+"/00000000000000000800")
		},
		"an empty next of log": func(fsys *vfs.MemFS) { create(t, fsys, "/data/commitlog/00000000000001048576") },
	}
	check := func(c *Instance, kind string) {
		t.Helper()
		for _, topicName := range []string{"T1", "T2"} {
			for q := range 4 {
				lo := c.MustCall(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: topicName,
					QueueID: int32(q)}, nil)
				hi := c.MustCall(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: topicName,
					QueueID: int32(q)}, nil)
				require.Equal(t, []string{"0", "25"}, []string{lo.Get("offset"), hi.Get("offset")}, "%s: %s %d", kind,
					topicName, q)
				var got []string
				for len(got) < 25 { // a pull ends with the queue file
					answer, _ := c.Pull(topicName, q, codec.QueueOffset(len(got)))
					require.Equal(t, codec.RespSuccess, answer.Code, kind)
					got = append(got, Bodies(t, answer)...)
				}
				require.Len(t, got, 25, kind)
				require.Equal(t, fmt.Sprint(topicName, " ", 24*4+q), got[24], kind)
			}
		}
		require.Equal(t, "25", c.MustSend("T1", 0, "", "next").Get("queueOffset"), kind)
	}
	for kind, damage := range kinds {
		check(reopen(b, damage), kind+", killed")
	}
	b.HangUpAndStop()
	for kind, damage := range kinds {
		check(reopen(b, damage), kind+", stopped")
	}
}

func truncate(t *testing.T, fsys vfs.FS, name string, size int64) {
	t.Helper()
	f, err := fsys.OpenReadWrite(name)
	require.NoError(t, err)
	require.NoError(t, f.Truncate(size))
	require.NoError(t, f.Sync())
	require.NoError(t, f.Close())
}

func create(t *testing.T, fsys vfs.FS, name string) {
	t.Helper()
	f, err := fsys.Create(name)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}

// Offsets of deleted topics are gone, and commits that make no sense change nothing.
func TestOffsetsOfDeletedTopics(t *testing.T) {
	b := Start(t, Setup{FS: vfs.NewMem()})
	b.Beat("c1", Consumer(t, "G", 1, "T *"))
	fill := func(n int) {
		for i := range n {
			b.MustSend("T", 0, "", fmt.Sprint(i))
		}
		b.WaitQueue("T", 0, n)
	}
	query := func() *codec.Command {
		return b.Call(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "G",
			Topic: "T"}, nil)
	}
	fill(20)
	b.Commit("G", "T", 0, 20)
	require.Equal(t, "20", query().Get("offset"))
	for range 2 {
		b.RemoveTopic("T")
		b.CreateTopic("T", 4, 6)
		require.Contains(t, []string{"", "0"}, query().Get("offset"))
		fill(10)
		answer, h := b.Pull("T", 0, 0)
		require.Len(t, Bodies(t, answer), 10)
		require.EqualValues(t, 10, h.MaxOffset)
		b.Commit("G", "T", 0, 10)
		b = b.Restart()
		b.Beat("c1", Consumer(t, "G", 1, "T *"))
	}

	b.Commit("G", "T", 0, 7)
	stats := func() *BodyStats { return b.Lag("G", "T", 0) }
	f := func(header *codec.UpdateConsumerOffsetRequestHeader) {
		t.Helper()
		answer := b.Call(codec.ReqUpdateConsumerOffset, header, nil)
		require.NotEqual(t, codec.RespSuccess, answer.Code)
		require.NotEmpty(t, answer.Remark)
		require.Equal(t, "7", query().Get("offset"))
		require.EqualValues(t, 3, stats().Lag)
	}
	before := b.Offsets.Wrapper()
	commit := func(groupName, topicName string, queueID int32,
		at codec.QueueOffset) *codec.UpdateConsumerOffsetRequestHeader {
		return &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: groupName, Topic: topicName,
			QueueID: queueID, CommitOffset: at}
	}
	f(commit("G", "T", 0, -1))
	f(commit("G", "T", 0, -1<<63))
	f(commit("G", "T", 99, 1))
	f(commit("G", "T", -1, 1))
	f(commit("G", "unknown", 0, 1))
	f(commit("unknown", "T", 0, 1))
	require.Equal(t, before.OffsetTable, b.Offsets.Wrapper().OffsetTable, "no entry was made")

	b.Commit("G", "T", 0, 1010) // beyond the end: taken, but a pull there is told the end
	answer, h := b.Pull("T", 0, 1010)
	require.Equal(t, codec.RespPullOffsetMoved, answer.Code)
	require.EqualValues(t, 10, h.NextBeginOffset)
	require.EqualValues(t, 0, stats().Lag)
	b.CreateTopic("fresh", 1, 6)
	fresh := func() *codec.Command {
		return b.Call(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "new",
			Topic: "fresh"}, nil)
	}
	require.Equal(t, codec.RespSuccess, fresh().Code, "an empty queue begins at 0")
	b.MustSend("fresh", 0, "", "m")
	b.WaitQueue("fresh", 0, 1)
	require.Equal(t, "0", fresh().Get("offset"))
}
