package cluster

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/store"
)

func TestReadLogGivesOnlyTheRangeOfTheAskersEpochs(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		a := g.elect(elected)[0]
		put := g.mustSend(a, "body")
		require.ErrorIs(g, a.FetchLog(g.Context(), 0, 1, nil), store.ErrNoReplica)
		good := ReadLogHeader{Group: ownGroup, PhyOffset: put.PhyOffset, Size: int32(put.EndOffset - put.PhyOffset),
			Epochs: "1-0"}
		data, err := a.ReadLog(&good)
		require.NoError(g, err)
		require.Equal(g, []string{"body"}, servicetest.Bodies(g.T, data))
		f := func(remark string, change func(*ReadLogHeader)) {
			g.Helper()
			h := good
			change(&h)
			_, err := a.ReadLog(&h)
			require.ErrorContains(g, err, remark)
		}
		f("epochs", func(h *ReadLogHeader) { h.Epochs = "2-0" })
		f("epochs", func(h *ReadLogHeader) { h.PhyOffset = math.MaxInt64 })
		f("no replica of", func(h *ReadLogHeader) { h.Group = "other" })
		f("nothing at", func(h *ReadLogHeader) { h.Size++ })
		f("size", func(h *ReadLogHeader) { h.Size = 1<<20 + 1 })
		f("negative", func(h *ReadLogHeader) { h.PhyOffset = -1 })
	})
}

func TestSlaveFetchesOnlyACopyThatItAccepts(t *testing.T) {
	inBothModes(t, func(g *testGroup, master, slave *testMember) {
		put := g.mustSend(master, "body")
		fetch := func(accept func([]byte) bool) error {
			return slave.FetchLog(g.Context(), put.PhyOffset, int(put.EndOffset-put.PhyOffset), accept)
		}
		var got []string
		require.NoError(g, fetch(func(data []byte) bool { got = servicetest.Bodies(g.T, data); return true }))
		require.Equal(g, []string{"body"}, got)
		require.ErrorIs(g, fetch(func([]byte) bool { return false }), errNoCopy)
	})
}
