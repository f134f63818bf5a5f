package wal

import (
	"errors"
	"log/slog"
	"path"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"skylark/internal/vfs"
)

const firstSegment = dir + "/0000000000000001.wal"

var vote = raftpb.HardState{Term: 1, Vote: 7, Commit: 1}

// filled returns an open log with the entries 2 to 6.
func filled(t *testing.T, segmentBytes int64) (*vfs.MemFS, *WAL) {
	fsys := vfs.NewMem()
	w, _ := open(t, fsys, segmentBytes)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	require.NoError(t, w.SaveSnapshot(snap(1, 1), true, vote))
	for i := uint64(2); i <= 6; i++ {
		require.NoError(t, w.Append(vote, entries(i, i, 1)))
	}
	return fsys, w
}

func contentsOf(t *testing.T, fsys vfs.FS) map[string]string {
	all := map[string]string{}
	for _, name := range files(t, fsys, "") {
		data, err := vfs.ReadFile(fsys, path.Join(dir, name))
		require.NoError(t, err)
		all[name] = string(data)
	}
	return all
}

// wholeOrRefused requires that a log either has all it had, or is refused and unchanged.
func wholeOrRefused(t *testing.T, fsys vfs.FS) (whole bool) {
	t.Helper()
	before := contentsOf(t, fsys)
	w, rec, err := Open(Options{FS: fsys, Dir: dir, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		require.ErrorIs(t, err, ErrCorrupt)
		require.Equal(t, before, contentsOf(t, fsys))
		return false
	}
	require.Equal(t, entries(rec.Snapshot.Metadata.Index+1, 6, 1), rec.Entries)
	require.Equal(t, vote.Vote, rec.HardState.Vote)
	require.NoError(t, w.Close())
	return true
}

func TestDurableDataIsNeverCutOff(t *testing.T) {
	fsys, w := filled(t, 200)
	require.NoError(t, w.SaveSnapshot(snap(3, 1), false, raftpb.HardState{}))
	for name, data := range contentsOf(t, fsys) {
		file := path.Join(dir, name)
		for at := range len(data) {
			flipped, cut := fsys.CrashClone(1), fsys.CrashClone(1)
			require.NoError(t, flipped.Corrupt(file, int64(at), 1, func(b []byte) { b[0] ^= 4 }))
			wholeOrRefused(t, flipped)
			require.NoError(t, vfs.WriteFileAtomic(cut, file, []byte(data[:at]), false))
			wholeOrRefused(t, cut)
		}
		without := fsys.CrashClone(1)
		require.NoError(t, without.Remove(file))
		wholeOrRefused(t, without)
	}
}

func TestDamageBelowTheSnapshotCostsNothing(t *testing.T) {
	fsys, w := filled(t, 0)
	require.NoError(t, fsys.Corrupt(firstSegment, 200, 1, func(b []byte) { b[0]++ }))
	require.False(t, wholeOrRefused(t, fsys.KillClone()))
	require.NoError(t, w.SaveSnapshot(snap(4, 1), false, raftpb.HardState{}))
	require.True(t, wholeOrRefused(t, fsys.KillClone()))
}

func TestTailOfAFailedSyncIsWrittenAgain(t *testing.T) {
	fsys, w := filled(t, 0)
	fsys.FailSyncs(func(string) error { return syscall.EIO })
	require.ErrorIs(t, w.Append(vote, entries(7, 500, 1)), syscall.EIO)
	fsys.FailSyncs(nil)
	require.NoError(t, w.Close())
	w, _ = open(t, fsys, 0)
	require.NoError(t, w.Append(vote, entries(501, 501, 1)))
	require.NoError(t, w.Close())
	w, rec := open(t, fsys.CrashClone(1), 0)
	require.Equal(t, entries(2, 501, 1), rec.Entries)
	require.NoError(t, w.Close())
}

func TestOpenChangesOnlyWhatItMust(t *testing.T) {
	fsys, w := filled(t, 0)
	_, err := w.file.WriteAt([]byte("torn"), w.size)
	require.NoError(t, errors.Join(err, w.Close()))
	foreign := []string{".DS_Store", "._0000000000000001.wal", "notes.tmp", "copy.wal", "ff-old.snap"}
	for _, name := range foreign {
		require.NoError(t, vfs.WriteFileAtomic(fsys, path.Join(dir, name), []byte("foreign"), false))
	}
	before, refusal := contentsOf(t, fsys), errors.New("another group")
	_, _, err = Open(Options{FS: fsys, Dir: dir, Accept: func(*Recovered) error { return refusal }})
	require.ErrorIs(t, err, refusal)
	require.Equal(t, before, contentsOf(t, fsys))

	require.True(t, wholeOrRefused(t, fsys))
	require.Subset(t, files(t, fsys, ""), foreign)
	require.Equal(t, "torn", contentsOf(t, fsys)["0000000000000007.torn"])
}
