package search

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

func TestCompressedBodiesAreInflatedOnlyAsFarAsNeeded(t *testing.T) {
	var f inflater
	for _, kind := range []int32{codec.SysFlagCompressionZlib, codec.SysFlagCompressionZSTD, codec.SysFlagCompressionLZ4} {
		plain := make([]byte, 5<<20)
		copy(plain[64<<10-3:], "needle") // across two pieces
		data, flags, err := codec.CompressBody(plain, kind, 1)
		require.NoError(t, err)
		check := func(body []byte, text string, want, damaged bool) {
			t.Helper()
			found, err := f.contains(&codec.Record{Body: body, SysFlag: flags}, []byte(text))
			require.Equal(t, []bool{want, damaged}, []bool{found, err != nil}, "%x: %v", kind, err)
		}
		check([]byte("not compressed"), "needle", false, true)
		check(data[:len(data)-21], "needle", true, false)
		check(data[:len(data)-21], "other", false, true)
		check(data, "other", false, false)
		head, size, err := Head(&codec.Record{Body: data[:len(data)-21], SysFlag: flags}, 10, 100)
		require.Equal(t, []any{plain[:10], 100, nil}, []any{head, size, err})
	}
}

func TestASliceIsBounded(t *testing.T) {
	f := func(text string, limit int32, step time.Duration, want codec.QueueOffset) {
		t.Helper()
		var now time.Time
		s, err := NewSlice(&insight.SearchHeader{Topic: "T", To: 50, Limit: limit, Contains: text},
			func() time.Time { now = now.Add(step); return now })
		require.NoError(t, err)
		rec := codec.Record{Topic: []byte("T"), Body: bytes.Repeat([]byte("x"), 64<<10), TotalSize: 65 << 10}
		for ; rec.QueueOffset < 60; rec.QueueOffset++ {
			s.Add(&rec)
		}
		require.Equal(t, want, s.Next)
	}
	f("y", 3, 0, 50)
	f("x", 3, 0, 3)
	f("x", 99, 0, 16)
	f("y", 3, maxDuration/4, 4)
}
