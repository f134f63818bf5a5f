package index

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/store/internal/record"
)

func TestHandoverGivesOnlyRangesThatItHasWhole(t *testing.T) {
	var x Service
	dispatch := func(at codec.PhyOffset) {
		x.Note(&record.Dispatch{Topic: []byte("T"), PhyOffset: at, UniqKey: []byte("k")})
		x.Dispatched(at, at+10)
	}
	take := func(at, wantEnd codec.PhyOffset, wantKeys int) {
		t.Helper()
		keys, end := x.handover.take(at, nil)
		require.Equal(t, wantEnd, end)
		require.Len(t, keys, wantKeys)
	}
	dispatch(10)
	dispatch(20)
	dispatch(30)
	take(0, 0, 0)
	take(20, 40, 2)
	take(20, 20, 0)
	dispatch(40)
	dispatch(60) // the index was paused in between
	take(40, 40, 0)
	x.handover.forget()
	take(60, 60, 0)
	for i := range codec.PhyOffset(maxHandoverKeys + 1) {
		dispatch(10 * i)
	}
	take(0, 0, 0)
	take(10*maxHandoverKeys, 10*maxHandoverKeys+10, 1)
}
