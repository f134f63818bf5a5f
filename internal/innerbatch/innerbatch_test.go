package innerbatch

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func TestEntryInheritsFromItsBatch(t *testing.T) {
	batch := codec.Record{QueueOffset: 10, SysFlag: codec.SysFlagInnerBatch,
		Properties: []byte("UNIQ_KEY\x01ID\x02INNER_NUM\x012\x02KEYS\x01k\x02TAGS\x01batch\x02CLUSTER\x01c\x02")}
	for _, text := range []string{"first", "second"} {
		var err error
		e := codec.BatchEntry{Body: []byte(text), Properties: []byte("TAGS\x01own\x02")}
		batch.Body, err = codec.AppendBatchEntry(batch.Body, e)
		require.NoError(t, err)
	}
	rec, ok := Entry(&batch, 11)
	require.True(t, ok)
	require.Equal(t, "second", string(rec.Body))
	require.False(t, rec.IsInnerBatch())
	require.Equal(t, map[string]string{"UNIQ_KEY": "ID0001", "TAGS": "own", "CLUSTER": "c"},
		codec.ParseProperties(rec.Properties))
	for _, outside := range []codec.QueueOffset{9, 12} {
		_, ok = Entry(&batch, outside)
		require.False(t, ok, outside)
	}
}

// Each message gets the batch's properties, so a batch of under 1 MiB may unpack to 1 GiB.
func TestNamedDoesNotUnpackAllAtOnce(t *testing.T) {
	entry, err := codec.AppendBatchEntry(nil, codec.BatchEntry{Body: []byte("m")})
	require.NoError(t, err)
	batch := &codec.Record{SysFlag: codec.SysFlagInnerBatch | codec.SysFlagNeedUnwrap, Body: bytes.Repeat(entry, 1000),
		Properties: []byte("UNIQ_KEY\x01ID\x02")}
	require.Less(t, testing.AllocsPerRun(1, func() { require.NotNil(t, Named(batch, "ID")) }), 100.0)
}
