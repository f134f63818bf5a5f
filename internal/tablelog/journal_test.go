package tablelog

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec/body"
	"skylark/internal/persist"
	"skylark/internal/vfs"
)

const testFile = "/table.json"

// counters is a table that always counts as large.
type counters struct {
	Journal
	table *Delta[int]
}

func openCounters(t *testing.T, fsys vfs.FS) *counters {
	t.Helper()
	c := &counters{Journal: Journal{FS: fsys, Log: slog.New(slog.DiscardHandler), File: testFile}}
	var err error
	c.table, err = Open(&c.Journal, func(d *Delta[int]) *Delta[int] { return d })
	require.NoError(t, err)
	return c
}

// set sets a key, or with 0 deletes it.
func (c *counters) set(key string, v int) error {
	d := &Delta[int]{DataVersion: c.table.DataVersion.Next(c.table.DataVersion.Timestamp+1, 0)}
	d.Note(key, v, v != 0)
	next := &Delta[int]{Set: maps.Clone(c.table.Set)}
	next.Apply(d)
	err := c.Save(d, SmallTable+1, func(both bool) error { return c.WriteFile(next, both) })
	if err == nil {
		c.table = next
	}
	return err
}

func (c *counters) compact() error {
	return c.Compact(c.table.DataVersion, func(both bool) error { return c.WriteFile(c.table, both) })
}

func TestSavedChangesSurviveFailedSyncsAndPowerCuts(t *testing.T) {
	for seed := range uint64(50) {
		r, fsys := rand.New(rand.NewPCG(seed, 1)), vfs.NewMem()
		c := openCounters(t, fsys)
		for step := range 60 {
			fsys.FailSyncs(func(string) error { return map[int]error{0: syscall.EIO}[r.IntN(6)] })
			for c.set(fmt.Sprint(r.IntN(8)), r.IntN(2)*step) != nil {
			}
			if r.IntN(5) == 0 {
				_ = c.compact() // wherever it stops, nothing may be lost
			}
			if r.IntN(3) == 0 {
				want := c.table
				fsys = fsys.CrashClone(r.Uint64())
				c = openCounters(t, fsys)
				require.True(t, maps.Equal(want.Set, c.table.Set), "seed %d: %v, got %v", seed, want, c.table)
				require.Equal(t, want.DataVersion, c.table.DataVersion)
			}
		}
	}
}

func TestNoDamagedByteOfAJournalLosesAChange(t *testing.T) {
	fsys := vfs.NewMem()
	c := openCounters(t, fsys)
	require.NoError(t, errors.Join(c.set("a", 1), c.compact(), c.set("b", 2), c.set("a", 0)))
	for pos := range c.size {
		clone := fsys.CloneAll()
		require.NoError(t, clone.Corrupt(c.path(), pos, 1, func(b []byte) { b[0] ^= 1 }))
		require.NoError(t, openCounters(t, clone).set("c", 3))
		require.Equal(t, map[string]int{"b": 2, "c": 3}, openCounters(t, clone).table.Set, "byte %d", pos)
	}
}

func TestBackupAndJournalReplaceADamagedFile(t *testing.T) {
	fsys := vfs.NewMem()
	c := openCounters(t, fsys)
	require.NoError(t, errors.Join(c.set("a", 1), c.compact(), c.set("b", 2), c.compact(), c.set("a", 3)))
	require.NoError(t, fsys.Corrupt(testFile, 0, 10, func(b []byte) { clear(b) }))
	require.Equal(t, map[string]int{"a": 3, "b": 2}, openCounters(t, fsys).table.Set)
}

func TestFileOfAnotherBrokerWinsOverTheJournal(t *testing.T) {
	fsys := vfs.NewMem()
	c := openCounters(t, fsys)
	require.NoError(t, errors.Join(c.set("a", 1), c.set("b", 1), c.set("c", 0)))
	require.NoError(t, persist.Save(fsys, testFile,
		&Delta[int]{DataVersion: body.DataVersion{Timestamp: 100}, Set: map[string]int{"a": 7, "c": 7, "d": 7}}))
	require.NoError(t, openCounters(t, fsys).set("d", 8))
	require.Equal(t, map[string]int{"a": 7, "b": 1, "c": 7, "d": 8}, openCounters(t, fsys).table.Set)
}

func TestJournalIsCompactedWhenItOutgrowsItsTable(t *testing.T) {
	c := openCounters(t, vfs.NewMem())
	for i := range 2 * (SmallTable + 1) {
		require.NoError(t, c.set("a", i))
	}
	require.True(t, c.Pending())
	require.NoError(t, c.set("a", 1))
	require.False(t, c.Pending())
}

func FuzzJournal(f *testing.F) {
	text := []byte(`{"set":{"a":1}}`)
	f.Add(fmt.Appendf(nil, "\n%s %s\n00", checksum(text), text))
	f.Fuzz(func(t *testing.T, data []byte) {
		fsys := vfs.NewMem()
		require.NoError(t, vfs.WriteFileAtomic(fsys, testFile+JournalSuffix, data, false))
		require.NoError(t, openCounters(t, fsys).set("new", 5))
		require.Equal(t, 5, openCounters(t, fsys).table.Set["new"])
	})
}
