package idle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyALoopThatMostlyWaitsIsSparse(t *testing.T) {
	var p Pace
	now := time.Unix(1, 0)
	f := func(wait, work time.Duration, want bool) {
		t.Helper()
		for range 20 {
			p.Woke(now.Add(wait))
			now = now.Add(wait + work)
			p.Turn(now)
			if p.Yield(); !p.Sparse() {
				require.Less(t, now.Sub(p.yielded), yieldEvery)
			}
		}
		require.Equal(t, want, p.Sparse())
	}
	f(time.Millisecond, 20*time.Microsecond, false)
	f(5*time.Millisecond, 20*time.Microsecond, true)
	f(3*time.Millisecond, 2*time.Millisecond, false)
	f(time.Second, 2*time.Millisecond, true)
}
