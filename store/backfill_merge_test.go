package store

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
)

// compactedWithHole has pulled T from a source that lacked the offsets [from, to), and has compacted it.
func compactedWithHole(master archived, from, to int64) archived {
	return pulledAndCompacted(master, func(at int64) ([]byte, int64, error) {
		if at >= from && at < to {
			return nil, to, nil
		}
		var res GetResult
		master.Get(&GetRequest{Topic: "T", Offset: QueueOffset(at), MaxMsgs: 1, AllowCold: true}, &res)
		return res.Messages.AppendTo(nil), int64(res.NextOffset), nil
	})
}

func pulledAndCompacted(master archived, pull func(int64) ([]byte, int64, error)) archived {
	s := openArchived(master.t, vfs.NewMem(), "/s", compacting)
	fill := s.Backfill()
	s.copyLog(master)
	require.NoError(s.t, s.ContinueQueues(slices.Collect(master.QueueEnds), s.MaxPhyOffset()))
	require.NoError(s.t, s.FetchCompacted("T", 0, 0, master.MaxOffset("T", 0), s.MaxPhyOffset(), pull))
	require.NoError(s.t, fill.Close(fill.Gap()))
	s.wait(time.Minute)
	return s
}

func TestReplicasMendHolesInsideCompactedSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master := openArchived(t, vfs.NewMem(), "/s", compacting)
		values := master.fill("T", "t", 60)
		require.True(t, master.expire())
		x, y := compactedWithHole(master, 5, 25), compactedWithHole(master, 30, 40)
		for _, pair := range [][2]archived{{master, x}, {x, y}, {y, x}} {
			s, source := pair[0], pair[1]
			for _, w := range s.wantsOf(source) {
				require.NoError(t, s.take(source, w, false))
			}
			s.wait(time.Minute)
			s.requireValues("T", values)
			require.Empty(t, s.wantsOf(source))
		}
	})
}

func TestMergeBringsBackNoKeyThatWasDeletedSinceItsPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master := openArchived(t, vfs.NewMem(), "/s", compacting)
		values := master.fill("T", "t", 5)
		require.True(t, master.expire())
		source := compactedWithHole(master, 3, 4)
		wants := master.wantsOf(source)
		require.Len(t, wants, 1)
		master.set("T", "t0", "")
		require.True(t, master.expire())
		require.NoError(t, master.take(source, wants[0], false))
		master.requireValues("T", values[1:])
	})
}

func TestMergeBringsBackNoKeyWhoseDeletionLiesInTheHole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master := openArchived(t, vfs.NewMem(), "/s", compacting)
		values := master.fill("T", "t", 60)
		var log [][]byte
		var kept []string
		for i, value := range values {
			var res GetResult
			master.Get(&GetRequest{Topic: "T", Offset: QueueOffset(i), MaxMsgs: 1, AllowCold: true}, &res)
			if log = append(log, res.Messages.AppendTo(nil)); i%2 == 0 {
				kept = append(kept, value)
			} else {
				master.set("T", fmt.Sprint("t", i), "")
			}
		}
		require.True(t, master.expire())
		source := pulledAndCompacted(master, func(int64) ([]byte, int64, error) {
			return slices.Concat(log...), int64(master.MaxOffset("T", 0)), nil
		})
		wants := master.wantsOf(source)
		require.NotEmpty(t, wants)
		for _, w := range wants {
			require.NoError(t, master.take(source, w, false))
		}
		master.wait(time.Minute)
		master.requireValues("T", kept)
		require.Empty(t, master.wantsOf(source))
	})
}

// withHiddenHole returns a replica that has the old value of a key, where its master has a new one of the same size.
func withHiddenHole(t *testing.T) (master, s archived) {
	master = openArchived(t, vfs.NewMem(), "/s", compacting)
	master.set("T", "key", "old")
	var old GetResult
	master.wait(time.Second)
	master.Get(&GetRequest{Topic: "T", MaxMsgs: 1, AllowCold: true}, &old)
	record := old.Messages.AppendTo(nil)
	master.set("T", "key", "new")
	require.True(t, master.expire())
	s = pulledAndCompacted(master, func(int64) ([]byte, int64, error) { return record, 2, nil })
	s.requireValues("T", []string{"old"})
	return master, s
}

func TestUpgradedReplicaMergesBeforeItIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, s := withHiddenHole(t)
		require.NoError(t, s.Close())
		s = openArchived(t, s.bucket.FS, "/s", compacting)
		s.wait(time.Second)
		wants := s.wantsOf(master)
		require.Len(t, wants, 1)
		require.True(t, wants[0].Missing)
		require.NoError(t, s.take(master, wants[0], false))
		require.Empty(t, s.wantsOf(master))
		s.wait(time.Minute)
		s.requireValues("T", []string{"new"})
	})
}

func TestMergeFindsAHoleThatChangesNeitherCountNorSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, s := withHiddenHole(t)
		master.wantsOf(s) // a replica sums its offsets once it has been listed
		s.wantsOf(master)
		s.wait(time.Minute)
		for _, pair := range [][2]archived{{master, s}, {s, master}} {
			for _, w := range pair[0].wantsOf(pair[1]) {
				require.NoError(t, pair[0].take(pair[1], w, false))
			}
			s.wait(time.Minute)
			pair[0].requireValues("T", []string{"new"})
		}
		require.Empty(t, master.wantsOf(s))
	})
}

// Both have the deletion of a key, but only one has compacted it away, together with the value.
func TestUpgradedReplicaMergesHoweverFarEachHasCompacted(t *testing.T) {
	for _, ahead := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			master := openArchived(t, vfs.NewMem(), "/s", compacting)
			values := master.fill("T", "t", 60)
			require.True(t, master.expire())
			s := compactedWithHole(master, 5, 25)
			require.NoError(t, s.Close())
			s = openArchived(t, s.bucket.FS, "/s", compacting)
			for _, replica := range []archived{master, s} {
				replica.set("T", "t0", "")
				replica.set("T", "last", "last")
			}
			if ahead {
				require.True(t, s.expire())
				require.NoError(t, master.Backfill().Prepare(master.MaxPhyOffset(), false))
			} else {
				require.True(t, master.expire())
			}
			for _, w := range s.wantsOf(master) {
				require.NoError(t, s.take(master, w, false))
			}
			require.Empty(t, s.wantsOf(master))
			require.True(t, s.expire())
			s.wait(time.Minute)
			s.requireValues("T", append(values[1:], "last"))
		})
	}
}
