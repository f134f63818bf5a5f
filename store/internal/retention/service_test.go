package retention

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestHourMatches(t *testing.T) {
	at := time.Date(2026, 1, 2, 4, 30, 0, 0, time.Local)
	f := func(list string, want bool) {
		t.Helper()
		require.Equal(t, want, hourMatches(list, at))
	}
	f("04", true)
	f("4", true)
	f("03;04;05", true)
	f(" 04 ", true)
	f("03;05", false)
	f("", false)
	f("x;04", true)
}
