package controller

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/controller/replicas"
	"skylark/internal/shared/ballot"
)

func TestElectable(t *testing.T) {
	const vacant = 8
	voter := func(id int64, logEpoch int32, end int64, intact bool) beat {
		return beat{live: replicas.Live{ID: id}, totalReplicas: 3,
			vote: ballot.Vote{Epoch: vacant, LogEpoch: logEpoch, End: end, Intact: intact}}
	}
	ok := func(id, end int64) beat { return voter(id, 5, end, true) }
	lossy := func(id, end int64) beat { return voter(id, 5, end, false) }
	wiped := func(id int64) beat { return voter(id, -1, 0, false) }
	g := &replicas.Group{MasterEpoch: vacant}
	for id := range int64(4) { // 4 is 1 after a wipe
		g.Replicas = append(g.Replicas, replicas.Replica{ID: id + 1, Address: fmt.Sprint(id % 3)})
	}
	f := func(want []int64, beats ...beat) {
		t.Helper()
		var got []int64
		for _, b := range (roll{beats: beats}).electable(g, false) {
			got = append(got, b.live.ID)
		}
		require.Equal(t, want, got)
	}
	g.SyncStateSet = []int64{1, 2, 3}
	f([]int64{3}, ok(2, 10), ok(3, 20))
	f([]int64{2, 3}, ok(2, 20), ok(3, 20))
	f(nil, ok(2, 10))
	stale := ok(3, 20)
	stale.vote.Epoch--
	f(nil, ok(2, 10), stale)
	f(nil, ok(2, 10), lossy(3, 20))
	f(nil, wiped(1), ok(2, 10))
	f(nil, ok(2, 10), wiped(4))
	f([]int64{3}, wiped(1), ok(2, 10), ok(3, 20))
	f([]int64{3}, lossy(2, 10), lossy(3, 20), wiped(4))
	f([]int64{1}, ok(1, 30), ok(2, 20), ok(3, 10))
	f([]int64{1}, lossy(1, 30), ok(2, 20), ok(3, 20))
	f([]int64{1}, ok(1, 30), lossy(2, 20), ok(3, 10))
	master := ok(1, 30)
	master.vote.Master = true
	f([]int64{1}, master, lossy(2, 10))
	f([]int64{1}, master, ok(2, 10), ok(3, 10))

	g.SyncStateSet = []int64{1, 2}
	f([]int64{2}, ok(2, 10))
	f(nil, lossy(2, 10), ok(3, 5))
	f(nil, wiped(1), wiped(2))
	f([]int64{3}, wiped(1), wiped(2), ok(3, 5))

	g.SyncStateSet = []int64{1}
	g.Inherited = replicas.Inherited{MasterEpoch: 7, LogEpoch: 5, End: 20, SyncStateSet: []int64{1, 2, 3}}
	f([]int64{2}, ok(1, 20), ok(2, 30))
	f([]int64{2}, lossy(1, 19), ok(2, 30))
	f([]int64{1}, voter(1, 7, 25, true), ok(2, 20))
	f([]int64{2}, voter(2, 7, 25, true))
	f([]int64{2}, ok(2, 19), ok(3, 10)) // the tail of 1 is on no other replica
	f([]int64{3}, ok(2, 19), voter(3, 6, 40, true))
	f(nil, ok(2, 19))
	f(nil, ok(1, 19)) // a power cut took a part that 1 had never acknowledged
	f(nil, ok(2, 19), lossy(3, 10))
	f(nil, wiped(1), ok(2, 19))
	g.Inherited.SyncStateSet = []int64{1, 2}
	f([]int64{2}, ok(2, 19), voter(3, 6, 40, true))
	f(nil, voter(3, 6, 40, true))
	g.Inherited.SyncStateSet = nil // 1 has shown its whole log
	f([]int64{2}, ok(2, 20))
	f(nil, ok(2, 19), ok(3, 10))
	f(nil, ok(2, 19), voter(3, 6, 40, true))
	f([]int64{2}, ok(2, 19), voter(3, 6, 40, true), wiped(4))
}
