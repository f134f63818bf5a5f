package roster

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

func open(fsys vfs.FS) *Table {
	t := Open(fsys, "/", slog.New(slog.DiscardHandler))
	t.Watch(func() {})
	return t
}

func reader(topic, client string) insight.Reader {
	return insight.Reader{Group: "g", Topic: topic, Client: client}
}

func TestSlaveKeepsItsOwnReadersAndSharesThemAsMaster(t *testing.T) {
	disk := vfs.NewMem()
	master, slave := open(vfs.NewMem()), open(disk)
	both, own := reader("T", "both"), reader("T", "own")
	for _, r := range []insight.Reader{both, own, reader("Deleted", "own")} {
		slave.Note(r, true)
	}
	require.Empty(t, slave.Changes())
	master.Note(both, false)
	require.NoError(t, slave.Apply(master.Changes()))
	deleted := func(r insight.Reader) bool { return r.Topic == "Deleted" }
	slave.Settle(deleted, true)
	slave.Save()

	slave = open(disk)
	require.Equal(t, master.Snapshot(), slave.Snapshot())
	require.ElementsMatch(t, []insight.Reader{both, own}, slave.List(""))
	slave.Settle(deleted, false)
	require.NoError(t, master.Apply(slave.Changes()))
	require.ElementsMatch(t, []insight.Reader{both, own}, master.List("T"))
	slave.Forget(func(insight.Reader) bool { return true })
	require.NoError(t, master.Apply(slave.Changes()))
	require.Empty(t, master.List(""))
	require.Zero(t, master.count)
}

func TestFullTableSaysThatThereAreMoreReaders(t *testing.T) {
	table := open(vfs.NewMem())
	table.Note(reader("Long", strings.Repeat("x", maxClientIDBytes+1)), false)
	require.Equal(t, []insight.Reader{reader("Long", insight.OtherClients)}, table.List("Long"))
	for i := range maxClientsOfTopic + 10 {
		table.Note(reader("T", strconv.Itoa(i)), false)
	}
	require.Len(t, table.List("T"), maxClientsOfTopic+1)
	require.Contains(t, table.List("T"), reader("T", insight.OtherClients))
	require.False(t, table.Incomplete())
	for i := range maxEntries {
		table.Note(reader(strconv.Itoa(i), "c"), false)
	}
	require.Equal(t, insight.OtherClients, table.List(strconv.Itoa(maxClients))[0].Client)
	require.Len(t, table.List(""), maxEntries)
	require.True(t, table.Incomplete())
}

func TestDamageIsRepairedFromTheBackupOrReported(t *testing.T) {
	for _, damage := range []string{"", `{"x":{}}`, `{"\"T`} {
		disk := vfs.NewMem()
		table := open(disk)
		table.Note(reader("T", "c"), false)
		table.Save()
		require.NoError(t, vfs.WriteFileAtomic(disk, "/readers.json", []byte(damage), false))
		require.Equal(t, table.Snapshot(), open(disk).Snapshot())
		require.NoError(t, vfs.WriteFileAtomic(disk, "/readers.json.bak", []byte(damage), false))
		open(disk).Save()
		require.True(t, open(disk).Incomplete())
	}
}

func FuzzClientIDsSurviveARestart(f *testing.F) {
	for _, id := range []string{"", "10.0.0.1@DEFAULT", "a \"b\"\n\\", "\xff客户端"} {
		f.Add(id)
	}
	f.Fuzz(func(t *testing.T, id string) {
		disk := vfs.NewMem()
		table := open(disk)
		table.Note(reader("T", id), false)
		table.Save()
		require.Len(t, table.List("T"), 1)
		require.Equal(t, table.List("T"), open(disk).List("T"))
	})
}
