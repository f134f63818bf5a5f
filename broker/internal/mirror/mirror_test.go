package mirror

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/internal/shared/insight"
	"skylark/internal/tablelog"
	"skylark/internal/testkit/testcert"
)

func TestPEMWithByteOrderMarks(t *testing.T) {
	c := testcert.NewAuthority(t).WithByteOrderMarks(t)
	cert, _ := os.ReadFile(c.CertPath)
	key, _ := os.ReadFile(c.KeyPath)
	_, err := tlsConfig(&insight.MirrorLogin{CA: string(cert), Cert: string(cert), Key: string(key)})
	require.NoError(t, err)
}

func TestStampsTellMirrorsApart(t *testing.T) {
	for _, number := range []int64{1, recmark.MaxMirror} {
		for _, at := range []codec.QueueOffset{0, 1<<recmark.OffsetBits - 1} {
			rec := &codec.Record{PreparedTransactionOffset: recmark.Copy(number, at)}
			require.Negative(t, rec.PreparedTransactionOffset)
			got, ok := recmark.Of(rec).Source(number)
			require.True(t, ok)
			require.Equal(t, at, got)
			_, ok = recmark.Of(rec).Source(2)
			require.False(t, ok)
			_, ok = recmark.Of(&codec.Record{PreparedTransactionOffset: ^rec.PreparedTransactionOffset}).Source(number)
			require.False(t, ok, "a committed transaction")
		}
	}
}

func TestAgedOffsetsAreNeverYoungerThanTheHold(t *testing.T) {
	var p popTracker
	for second := range int64(600) {
		got := p.aged(&survey{began: time.Unix(second, 0),
			offsets: offsetTable{"T@g": {0: codec.QueueOffset(second)}}}, time.Minute)
		if second < 60 {
			require.Empty(t, got)
		} else {
			require.InDelta(t, second-62, int64(got["T@g"][0]), 2)
		}
		require.Less(t, len(p.history), 20)
	}
}

// No entry panics, or changes the view that it is applied to.
func FuzzTableEntry(f *testing.F) {
	f.Add("t/m/T", []byte(`{"state":"promoted","queues":[{"cut":3}]}`))
	f.Add("m/m", []byte("null"))
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		e := edit{}
		e.put(definitionKey("m"), definition{Number: 1})
		e.put(topicKey("m", "T"), topicState{State: insight.Mirrored})
		old, err := (&view{}).with(tablelog.Entries(e))
		require.NoError(t, err)
		_, _ = old.with(tablelog.Entries{key: value})
		require.Equal(t, &record{definition: definition{Number: 1}, topics: map[string]topicState{"T": {State: insight.Mirrored}}},
			old.mirrors["m"])
	})
}
