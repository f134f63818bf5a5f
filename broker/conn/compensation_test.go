package conn

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRecentFiltersAreBoundedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, a := newManager(t), sub(t, "T", "A", 0)
		popA := func() { m.Compensate("g", "T", a) }
		popA()
		m.Compensate("g", "T", sub(t, "T", "A", 0))
		require.Nil(t, m.RecentFilters("g", "T"))
		require.Zero(t, testing.AllocsPerRun(100, popA))

		for i := range 2 * maxVariants {
			m.Compensate("g", "T", sub(t, "T", fmt.Sprint("B", i), 0))
		}
		require.Len(t, m.RecentFilters("g", "T"), maxVariants)
		returns := 0
		m.OnReturn("g", "T", a, func() { returns++ })
		require.Zero(t, testing.AllocsPerRun(100, popA))
		require.Equal(t, 1, returns)

		time.Sleep(ExpiredTimeout + time.Second)
		popA()
		m.ExpireCompensated(time.Hour.Milliseconds())
		require.Nil(t, m.RecentFilters("g", "T"))

		m.Compensate("g", "T", sub(t, "T", "B", 0))
		require.Len(t, m.RecentFilters("g", "T"), 2)
		time.Sleep(time.Second)
		m.ExpireCompensated(0)
		require.Zero(t, m.requested.filters.Load())
	})
}
