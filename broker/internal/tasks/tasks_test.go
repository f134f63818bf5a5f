package tasks

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/clock"
)

func TestPoolRefusesBeyondItsLimitAndRunsTheRestAtClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, release := NewPool(1, 2), make(chan struct{})
		require.True(t, p.Submit(func() { <-release }))
		synctest.Wait()
		var ran []int
		for i := range 3 {
			require.Equal(t, i < 2, p.Submit(func() { ran = append(ran, i) }))
		}
		close(release)
		p.Close()
		require.Equal(t, []int{0, 1}, ran)
		require.False(t, p.Submit(func() {}))
	})
}

func TestInFlightWaitsForTheLastResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f InFlight
		began := time.Now()
		for _, d := range []time.Duration{time.Second, 3 * time.Second} {
			f.Add()
			time.AfterFunc(d, f.Done)
		}
		require.False(t, f.Wait(clock.System, 2*time.Second))
		require.True(t, f.Wait(clock.System, time.Minute))
		require.Equal(t, 3*time.Second, time.Since(began))
	})
}

func TestEveryRunsUntilTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, runs := NewGroup(clock.System), 0
		g.Every(time.Second, func() { runs++ })
		time.AfterFunc(3500*time.Millisecond, g.Stop)
		g.Wait()
		require.Equal(t, 3, runs)
	})
}

func TestAwaitEndsAtItsLimitOrWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, never := time.Now(), func() bool { return false }
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Millisecond)
		defer cancel()
		require.False(t, Await(ctx, clock.System, 10*time.Millisecond, never))
		require.Equal(t, 10*time.Millisecond, time.Since(began))
		require.False(t, Await(ctx, clock.System, time.Second, never))
		require.Equal(t, 15*time.Millisecond, time.Since(began))
	})
}
