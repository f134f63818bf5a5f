package roster

import (
	"io"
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

func replicated() error { return nil }

func anyTopic(string) bool { return true }

func reader(topic, client string) insight.Reader {
	return insight.Reader{Group: "g", Topic: topic, Client: client}
}

func TestSlaveKeepsItsOwnReadersAndSharesThemAsMaster(t *testing.T) {
	disk := vfs.NewMem()
	master, slave := open(vfs.NewMem()), open(disk)
	both, own := reader("T", "both"), reader("T", "own")
	for _, r := range []insight.Reader{both, own, reader("Deleted", "own")} {
		slave.Note(r, nil, true)
	}
	require.Empty(t, slave.Changes())
	master.Note(both, nil, false)
	require.NoError(t, slave.Apply(master.Changes()))
	deleted := func(r insight.Reader) bool { return r.Topic == "Deleted" }
	slave.Prune(deleted, true)
	slave.Save()

	slave = open(disk)
	require.Equal(t, master.Snapshot(), slave.Snapshot())
	require.ElementsMatch(t, []insight.Reader{both, own}, slave.List(""))
	slave.Confirm(false, replicated)
	master.Confirm(false, replicated)
	require.NoError(t, master.Apply(slave.Changes()))
	require.ElementsMatch(t, []insight.Reader{both, own}, master.List("T"))
	slave.Forget(func(insight.Reader) bool { return true })
	require.NoError(t, master.Apply(slave.Changes()))
	require.Empty(t, master.List(""))
	require.Zero(t, master.count)
}

func TestFullTableSaysThatThereAreMoreReaders(t *testing.T) {
	table := open(vfs.NewMem())
	table.Note(reader("Long", strings.Repeat("x", maxClientIDBytes+1)), nil, false)
	require.Equal(t, []insight.Reader{reader("Long", insight.OtherClients)}, table.List("Long"))
	for i := range maxClientsOfTopic + 10 {
		table.Note(reader("T", strconv.Itoa(i)), nil, false)
	}
	require.Len(t, table.List("T"), maxClientsOfTopic+1)
	require.Contains(t, table.List("T"), reader("T", insight.OtherClients))
	require.False(t, table.HasGap(false))
	for i := range maxEntries {
		table.Note(reader(strconv.Itoa(i), "c"), nil, false)
	}
	require.Equal(t, insight.OtherClients, table.List(strconv.Itoa(maxClients))[0].Client)
	require.Len(t, table.List(""), maxEntries)
	require.True(t, table.HasGap(false))
}

func TestDamageIsRepairedFromTheBackupOrReported(t *testing.T) {
	for _, damage := range []string{"", `{"x":{}}`, `{"\"T`} {
		disk := vfs.NewMem()
		table := open(disk)
		table.Note(reader("T", "c"), nil, false)
		table.Confirm(false, replicated)
		table.Save()
		require.NoError(t, vfs.WriteFileAtomic(disk, "/readers.json", []byte(damage), false))
		require.Equal(t, table.Snapshot(), open(disk).Snapshot())
		require.NoError(t, vfs.WriteFileAtomic(disk, "/readers.json.bak", []byte(damage), false))
		open(disk).Save()
		require.True(t, open(disk).HasGap(false))
	}
}

func FuzzClientIDsSurviveARestart(f *testing.F) {
	for _, id := range []string{"", "10.0.0.1@DEFAULT", "a \"b\"\n\\", "\xff客户端"} {
		f.Add(id)
	}
	f.Fuzz(func(t *testing.T, id string) {
		disk := vfs.NewMem()
		table := open(disk)
		table.Note(reader("T", id), nil, false)
		table.Save()
		require.Len(t, table.List("T"), 1)
		require.Equal(t, table.List("T"), open(disk).List("T"))
		master := open(vfs.NewMem())
		require.NoError(t, master.Adopt(open(disk).Offer(), anyTopic, func(insight.Reader) {}))
		require.Equal(t, table.List("T"), master.List("T"))
	})
}

func TestFormerMasterOffersTheEntriesThatWereNotConfirmed(t *testing.T) {
	former, next := open(vfs.NewMem()), open(vfs.NewMem())
	former.Note(reader("T", "deleted since"), nil, false)
	former.Confirm(false, replicated)
	unconfirmed := []insight.Reader{reader("T", "a"), reader("T", "b")}
	for _, r := range unconfirmed {
		former.Note(r, nil, false)
	}
	former.Confirm(false, func() error { return io.EOF })
	require.NoError(t, former.Apply(former.Snapshot().Diff(next.Snapshot())))
	require.NoError(t, next.Adopt(former.Offer(), anyTopic, func(insight.Reader) {}))
	require.ElementsMatch(t, unconfirmed, next.List(""))
	require.NoError(t, former.Apply(next.Changes()))
	require.Empty(t, former.Offer())
	require.ErrorContains(t, next.Adopt("x", anyTopic, func(insight.Reader) {}), `the key "x"`)
}

func TestConnectionWithTooManyUnnamedPullsLeavesThemUnnamed(t *testing.T) {
	table, from := open(vfs.NewMem()), new(Sender)
	for i := range maxUnnamed + 1 {
		table.Note(reader(strconv.Itoa(i), ""), from, false)
	}
	table.Name(from, "g", "c", false)
	last := strconv.Itoa(maxUnnamed)
	require.Equal(t, []insight.Reader{reader("0", "c")}, table.List("0"))
	require.Equal(t, []insight.Reader{reader(last, "")}, table.List(last))
}

func TestStoreIsUnsignedWhileTheListCannotBeSaved(t *testing.T) {
	disk := vfs.NewMem()
	require.NoError(t, vfs.WriteFileAtomic(disk, "/lock", []byte(unsigned), false))
	table := open(disk)
	table.TakeOver("/", false)
	require.False(t, RanWithout(disk, "/"))
	require.NoError(t, vfs.MkdirAllSync(disk, "/readers.json"))
	table.SaveEntry(table.Note(reader("T", "c"), nil, false))
	require.True(t, RanWithout(disk, "/"))
	require.NoError(t, disk.Remove("/readers.json"))
	table.Save()
	require.False(t, RanWithout(disk, "/"))
}

func TestUnnamedReaderOfASlaveOutlastsANamingButNoDeletion(t *testing.T) {
	master, slave, from, unnamed := open(vfs.NewMem()), open(vfs.NewMem()), new(Sender), reader("T", "")
	master.Note(unnamed, from, false)
	require.NoError(t, slave.Apply(master.Changes()))
	slave.Note(unnamed, new(Sender), true)
	master.Name(from, "g", "c", false)
	require.NoError(t, slave.Apply(master.Changes()))
	require.Equal(t, keyOf(unnamed), slave.Offer())

	require.NoError(t, master.Adopt(slave.Offer(), anyTopic, func(insight.Reader) {}))
	require.NoError(t, slave.Apply(master.Changes()))
	master.Forget(func(insight.Reader) bool { return true })
	require.NoError(t, slave.Apply(master.Changes()))
	require.Empty(t, slave.List(""))
}

func TestOnlyAFailureDuringABurstLeavesAGap(t *testing.T) {
	for _, onSlave := range []bool{false, true} {
		disk, waits := vfs.NewMem(), 0
		table, successor := open(disk), open(vfs.NewMem())
		for i := range 10 * maxAwaited {
			if e := table.StandIn(table.Note(reader(strconv.Itoa(i), ""), nil, onSlave), onSlave); !e.Saved() {
				table.SaveEntry(e)
				require.NoError(t, successor.Apply(table.Changes()))
				waits++
			}
		}
		require.Equal(t, maxAwaited+1, waits)
		require.False(t, table.HasGap(onSlave) || successor.HasGap(true))
		require.Equal(t, !onSlave, successor.HasGap(false))
		restarted := open(disk)
		restarted.EndBurst()
		require.True(t, restarted.HasGap(onSlave))

		table.EndBurst()
		table.Save()
		require.NoError(t, successor.Apply(table.Changes()))
		require.False(t, open(disk).HasGap(onSlave) || successor.HasGap(false))
		require.Len(t, open(disk).List(""), 10*maxAwaited)
	}
}
