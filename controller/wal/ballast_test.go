package wal

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"skylark/internal/vfs"
)

func TestLogGoesOnWhenAnotherProgramFillsTheDisk(t *testing.T) {
	mem, hs := vfs.NewMem(), raftpb.HardState{Term: 1, Commit: 1}
	w, _ := open(t, mem, 2000)
	mem.SetLimit(mem.UsedBytes())
	require.NoError(t, w.SaveSnapshot(snap(1, 1), true, hs))
	for i := uint64(2); i <= 300; i++ {
		switch i % 100 {
		case 0:
			mem.SetLimit(1 << 30)
		case 1:
			mem.SetLimit(mem.UsedBytes())
		}
		require.NoError(t, w.Append(hs, entries(i, i, 1)))
	}
	require.NoError(t, w.Close())
	w, rec := open(t, mem, 2000)
	require.Equal(t, entries(2, 300, 1), rec.Entries)
	require.NoError(t, w.Close())
}
