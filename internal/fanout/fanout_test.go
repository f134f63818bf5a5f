package fanout

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLimitAndOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := func(limit int, want time.Duration, calls ...time.Duration) {
			t.Helper()
			began := time.Now()
			got := Map(calls, limit, func(d time.Duration) time.Duration {
				time.Sleep(d)
				return d
			})
			require.Equal(t, calls, got)
			require.Equal(t, want, time.Since(began))
		}
		f(1, 6, 3, 2, 1)
		f(9, 3, 3, 2, 1)
		f(2, 5, 5, 1, 1, 1, 1) // a slow call holds up no other
		f(0, 0, []time.Duration{}...)
	})
}
