package clock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func closedAfter(d time.Duration) <-chan struct{} {
	c := make(chan struct{})
	time.AfterFunc(d, func() { close(c) })
	return c
}

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := func(early, stop <-chan struct{}, want bool, takes time.Duration) {
			t.Helper()
			begun := time.Now()
			require.Equal(t, want, Sleep(System, time.Minute, early, stop))
			require.Equal(t, takes, time.Since(begun))
		}
		f(nil, nil, true, time.Minute)
		f(closedAfter(time.Second), nil, true, time.Second)
		f(nil, closedAfter(time.Second), false, time.Second)
	})
}

func TestEvery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		Every(System.NewTicker(2*time.Second), closedAfter(7*time.Second), func() { calls++ })
		require.Equal(t, 3, calls)
	})
}
