package tablelog

import (
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// fedTable has about ten entries to a page.
type fedTable struct {
	Feed
	values map[string]int
}

func newFedTable() *fedTable {
	t := &fedTable{values: map[string]int{}}
	t.Keys = maps.Keys(t.values)
	return t
}

func (t *fedTable) Read(mark string) Page[int] {
	return Read(&t.Feed, mark, func(key string) (int, int) { return t.values[key], min(t.values[key], 1) * pageBytes / 10 })
}

func (t *fedTable) apply(d *Delta[int]) error {
	(&Delta[int]{Set: t.values}).Apply(d)
	t.Note(d.Keys)
	return nil
}

func (t *fedTable) churn(r *rand.Rand, n int) {
	first := r.IntN(100)
	for range n {
		var d Delta[int]
		d.Note(strconv.Itoa(first+r.IntN(10)), 1+r.IntN(99), r.IntN(3) > 0)
		_ = t.apply(&d)
	}
}

func TestMirrorConverges(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	master, slave := newFedTable(), newFedTable()
	var m Mirror[int]
	wholes := 0
	for range 1000 {
		master.churn(r, r.IntN(4))
		slave.churn(r, r.IntN(2))
		if r.IntN(20) == 0 {
			[]*fedTable{master, slave}[r.IntN(2)].churn(r, 4*SmallTable)
		}
		p := master.Read(m.Mark)
		if m.Add(&p); p.Whole {
			wholes++
		}
		if !p.More {
			require.NoError(t, m.Follow(slave.Read, slave.apply))
			require.Equal(t, master.values, slave.values)
		}
		require.Less(t, len(master.log), 2*SmallTable)
	}
	require.Greater(t, wholes, 1, "a reader that misses deletions starts over")
	require.Less(t, wholes, 50)
}

func TestMarkOfAnotherFeedStartsOver(t *testing.T) {
	a, b := newFedTable(), newFedTable()
	require.False(t, a.Read(a.Read("").Mark).Whole)
	require.True(t, b.Read(a.Read("").Mark).Whole)
}

// Offsets are deleted first and noted later.
func TestLateNoteHidesNoForgottenDeletion(t *testing.T) {
	f := newFedTable()
	f.values["a"], f.values["b"] = 1, 1
	mark := f.Read("").Mark
	require.NoError(t, f.apply(&Delta[int]{Deleted: []string{"b"}}))
	f.compact()
	f.compact()
	delete(f.values, "a")
	f.compact()
	require.True(t, f.Read(mark).Whole)
}
