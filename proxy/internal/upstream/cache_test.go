package upstream

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCacheRefreshesAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure error
		loads := 0
		c := newCache(cacheLimits{20, 300, 2}, func(string) (int, error) { loads++; return loads, failure })
		f := func(after time.Duration, want any, why string) {
			t.Helper()
			<-time.After(after)
			got, err := c.get(t.Context(), "a")
			synctest.Wait()
			if err != nil {
				require.Equal(t, want, err, why)
			} else {
				require.Equal(t, want, got, why)
			}
		}
		f(0, 1, "loaded")
		f(19*time.Second, 1, "cached")
		f(time.Second, 1, "reloading does not make the caller wait")
		f(0, 2, "reloaded")
		c.markStale("a")
		f(0, 2, "too soon for a reload")
		f(time.Second, 2, "reloading")
		f(0, 3, "reloaded early")

		failure = errors.New("unreachable")
		f(time.Minute, 3, "reloading")
		f(time.Minute, 3, "kept through a failure")
		f(time.Hour, failure, "expired")
		failure = nil
		f(0, 7, "failures are not cached")
		failure = missing{errors.New("deleted")}
		f(time.Minute, 7, "reloading")
		f(0, failure, "dropped")

		failure = nil
		for i := range 10 {
			_, err := c.get(t.Context(), strconv.Itoa(i))
			require.NoError(t, err)
		}
		require.Len(t, c.entries, 2)
	})
}
