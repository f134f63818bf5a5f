package store

import (
	"encoding/hex"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
)

func TestBatchEntryBytes(t *testing.T) {
	f := func(e queue.Entry, want string) {
		t.Helper()
		var b [queue.EntryBytes]byte
		e.Put(b[:])
		require.Equal(t, want, hex.EncodeToString(b[:]))
		require.Equal(t, e, queue.DecodeEntry(b[:]))
	}
	f(queue.Entry{Ref: queue.Ref{PhyOffset: 1, Size: 2, TagsCode: 3}, StoreTimestamp: 4, Base: 5, Count: 6},
		"0000000000000001"+"00000002"+"0000000000000003"+"0000000000000004"+
			"0000000000000005"+"0006"+"ffffffff"+"00000000")
	f(queue.Entry{Ref: queue.Ref{PhyOffset: 1 << 40, Size: 4 << 20, TagsCode: -1}, StoreTimestamp: 1795999290773,
		Base: math.MaxInt64, Count: MaxInnerMessages},
		"0000010000000000"+"00400000"+"ffffffffffffffff"+"000001a229e65595"+"7fffffffffffffff"+"7fff"+"ffffffff"+"00000000")
}

// An offset gets another digit between its look-up and the put lock: the put begins anew.
func TestNumberingStartsAnewWithAnotherDigit(t *testing.T) {
	o := DefaultOptions("/store")
	o.FS, o.MappedFileSizeCommitLog, o.MaxHashSlotNum, o.MaxIndexNum = vfs.NewMem(), 1<<20, 100, 400
	o.EnableLmq, o.EnableMultiDispatch = true, true
	s := openStore(t, o)
	defer func() { require.NoError(t, s.Close()) }()
	m := testMessage("T", 0, "m")
	m.Properties = codec.AppendProperty(nil, codec.PropInnerMultiDispatch, "%LMQ%a,%LMQ%b")
	x, r := s.number(m)
	require.Equal(t, PutOK, r.Status)
	require.Equal(t, "INNER_MULTI_QUEUE_OFFSET\x010,0\x02", string(x.Suffix))
	fileQueues(s).Find("%LMQ%b", 0).Next.Set(9)
	require.True(t, x.Fits())
	fileQueues(s).Find("%LMQ%b", 0).Next.Set(10)
	require.False(t, x.Fits())
	_, err := s.cl.Put(make([]byte, 100), x.Own, s.cl.Epoch(), x, false)
	require.ErrorIs(t, err, commitlog.ErrOffsetWidth)
	put := mustPut(t, s, m)
	rec, err := readRecord(s, put.PhyOffset)
	require.NoError(t, err)
	offsets, _ := rec.Property(codec.PropInnerMultiQueueOffset)
	require.Equal(t, "0,10", string(offsets))
}
