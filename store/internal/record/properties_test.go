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
