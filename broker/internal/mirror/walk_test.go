package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/storeconf"
	"skylark/internal/vfs"
	"skylark/store"
)

func TestWalkBackReadsABatchOnce(t *testing.T) {
	set := config.NewBrokerSet()
	set.Override("mappedFileSizeCommitLog", "65536")
	o := storeconf.Options(set.Store())
	o.FS = vfs.NewMem()
	o.QueueType = func(string) store.CQType { return store.BatchCQ }
	st, err := store.Open(o)
	require.NoError(t, err)
	defer st.Close()
	require.NoError(t, st.Start())
	for range 2 {
		require.NoError(t, putError(st.Append(&codec.Message{Topic: "B", Body: []byte("x"), SysFlag: codec.SysFlagInnerBatch,
			Properties: codec.AppendProperty(nil, codec.PropInnerNum, "5")})))
	}
	svc := &Service{o: Options{Store: st, Clock: clock.System}}
	require.NoError(t, svc.awaitDispatch(t.Context()))
	st.SetHorizon("B", store.Horizon{Before: 1})
	var seen []codec.QueueOffset
	require.NoError(t, svc.walkBack(t.Context(), queueKey{"B", 0}, 0, 10, func(rec *codec.Record) bool {
		seen = append(seen, rec.QueueOffset)
		return false
	}))
	require.Equal(t, []codec.QueueOffset{5, 0}, seen)
}
