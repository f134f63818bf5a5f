package horizon

import (
	"time"

	"skylark/internal/clock"
)

const (
	// stepMillis is the least change of the wall clock that counts as a step.
	stepMillis = 1000
	maxSteps   = 64
)

// ageClock tells which store times are older than a duration. A step forward makes no message older: it counts only when
// that duration has passed since.
type ageClock struct {
	clock clock.Clock
	// periods have rising skews. A step back replaces those that it undercuts.
	periods []period
}

// period says that wall less steady time was at least skew until a steady time, both in ms.
type period struct{ skew, until int64 }

// observe looks at the clock and returns the steady time.
func (c *ageClock) observe() int64 {
	wall, steady := c.clock.Millis(), clock.Steady(c.clock)
	skew, n := wall-steady, len(c.periods)
	if n > 0 {
		c.periods[n-1].until = steady
	}
	for ; n > 0 && c.periods[n-1].skew > skew-stepMillis; n-- {
		skew = min(skew, c.periods[n-1].skew)
	}
	c.periods = append(c.periods[:n], period{skew, steady})
	if n == maxSteps { // the oldest two become one
		c.periods[1].skew = c.periods[0].skew
		c.periods = c.periods[1:]
	}
	return steady
}

// before returns the store time before which messages are older than d.
func (c *ageClock) before(d time.Duration) int64 {
	then, i := c.observe()-d.Milliseconds(), 0
	for i < len(c.periods)-1 && c.periods[i].until < then {
		i++
	}
	return max(then+c.periods[i].skew, 0)
}
