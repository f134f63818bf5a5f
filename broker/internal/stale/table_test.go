package stale

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
)

func open(fsys vfs.FS) *Table {
	return Open(fsys, "/", slog.New(slog.DiscardHandler), func(string) bool { return false })
}

func deletionAt(millis int64) Deletion {
	d := Deletion{Millis: millis, Ends: map[int32]codec.QueueOffset{0: 9}}
	d.AddSpan("g", 0, Span{3, 5})
	return d
}

func TestReplicaAndCopyHaveTheSameEntries(t *testing.T) {
	fsys := vfs.NewMem()
	master, slave := open(vfs.NewMem()), open(fsys)
	master.Watch(func() {})
	master.Add("T", deletionAt(1))
	require.NoError(t, slave.Apply(master.Changes()))
	master.Get("T").Begin("b", "client", 0, 7)
	require.NoError(t, slave.Apply(master.Changes()))
	slave.Save()
	require.NoError(t, vfs.WriteFileAtomic(fsys, slave.file.Path, []byte("{"), false))
	require.Equal(t, master.Snapshot(), open(fsys).Snapshot())
}

func TestTableForgetsPassedGroupsAndTheOldestTopics(t *testing.T) {
	table := open(vfs.NewMem())
	for i := range maxTopics + 1 {
		table.Add(fmt.Sprint(i), deletionAt(int64(i)))
	}
	require.Nil(t, table.Get("0"))
	table.DropPassed(func(_, topic string, _ int32) (codec.QueueOffset, bool) {
		return map[string]codec.QueueOffset{"1": 4, "2": 5}[topic], true
	})
	require.True(t, table.Consumed("g", "1"))
	require.False(t, table.Consumed("g", "2"))
}

func TestIdleReadersAreBoundedAndReplicated(t *testing.T) {
	master, slave := open(vfs.NewMem()), open(vfs.NewMem())
	master.Watch(func() {})
	for id := range int32(maxIdle + 1) {
		master.SetIdle(Reader{QueueID: id}, int64(id+1))
	}
	master.SetIdle(Reader{QueueID: 2}, 0)
	require.NoError(t, slave.Apply(master.Changes()))
	for id, want := range []int64{0, 2, 0, 4} {
		require.Equal(t, want, slave.IdleSince(Reader{QueueID: int32(id)}))
	}
}

// Clients name all their topics to each broker, so many of these entries are for topics that never come.
func TestEntriesBeforeTopicsAreBoundedApartFromThoseOfQueues(t *testing.T) {
	table, owed := open(vfs.NewMem()), Reader{Group: "g", ClientID: "c", Topic: "T"}
	early := func(i int) Reader { return Reader{Group: "g", ClientID: "c", Topic: fmt.Sprint(i)}.BeforeTopic() }
	table.SetIdle(owed, 1)
	table.AddIdle(2, slices.Values([]Reader{early(-1)}))
	table.AddIdle(3, func(yield func(Reader) bool) {
		for i := 0; i < maxIdle && yield(early(i)); i++ {
		}
	})
	table.SetIdle(Reader{Group: "g", ClientID: "other", Topic: "T"}, 4)
	require.EqualValues(t, 1, table.IdleSince(owed))
	require.Zero(t, table.IdleSince(early(-1)))
	require.EqualValues(t, 3, table.IdleSince(early(0)))
}
