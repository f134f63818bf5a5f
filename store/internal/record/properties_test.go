package record

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInnerCount(t *testing.T) {
	f := func(props string, want int16) {
		t.Helper()
		require.Equal(t, want, InnerCount([]byte(props)))
	}
	f("", 1)
	f("A\x011\x02", 1)
	f("INNER_NUM\x0117\x02", 17)
	f("A\x011\x02INNER_NUM\x0132767", 32767)
	f("INNER_NUM\x0132768\x02", 1)
	f("INNER_NUM\x010\x02", 1)
	f("INNER_NUM\x01-1\x02", 1)
	f("INNER_NUM\x01x\x02", 1)
	f("XINNER_NUM\x0117\x02", 1)
}

func FuzzScan(f *testing.F) {
	f.Add([]byte("XTAGS\x01no\x02TAGS\x01a\x02KEYS\x01k l\x02TAGS\x01\x02UNIQ_KEY\x011\x02UNIQ_KEY\x012"))
	f.Fuzz(func(t *testing.T, props []byte) {
		d := Dispatch{Properties: props}
		require.Equal(t, Property(props, TagsPattern), d.Scan())
		require.Equal(t, Property(props, KeysPattern), d.Keys)
		require.Equal(t, Property(props, UniqKeyPattern), d.UniqKey)
	})
}
