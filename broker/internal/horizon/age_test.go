package horizon

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/clock"
)

func TestStepsOfTheClockAgeNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wall := clock.NewStepped(clock.System)
		c := ageClock{clock: wall}
		c.observe()
		wall.Step(-5 * time.Hour)
		stored := wall.Millis()
		require.Less(t, c.before(time.Hour), stored)
		for range 2 * maxSteps {
			wall.Step(time.Hour)
			<-time.After(time.Second)
			require.Less(t, c.before(time.Hour), stored)
		}
		require.LessOrEqual(t, len(c.periods), maxSteps)
		<-time.After(time.Hour + time.Second)
		require.Equal(t, wall.Millis()-time.Hour.Milliseconds(), c.before(time.Hour))
	})
}
