package clock

import (
	"sync/atomic"
	"time"
)

var origin = time.Now()

// Steady is the time in milliseconds on a clock that never steps. It is positive, and only differences between two
// readings of one process have a meaning. Timeouts use it; timestamps that are stored or sent use Clock.Millis.
func Steady(c Clock) int64 {
	var elapsed time.Duration
	if _, ok := c.(system); ok {
		elapsed = time.Since(origin) // reads one of the kernel's clocks, where Now reads two
	} else {
		elapsed = c.Now().Sub(origin)
	}
	return (origin.UnixNano() + int64(elapsed)) / int64(time.Millisecond)
}

// Stepped is a Clock whose wall time can be set, as an operator or NTP sets it. Durations and timers are not affected.
type Stepped struct {
	Clock
	offsetMillis atomic.Int64
}

// NewStepped returns a clock that follows base until its first Step.
func NewStepped(base Clock) *Stepped { return &Stepped{Clock: base} }

// Step moves the wall time forward by d, or back if d is negative.
func (c *Stepped) Step(d time.Duration) { c.offsetMillis.Add(d.Milliseconds()) }

// Millis implements Clock.
func (c *Stepped) Millis() int64 { return c.Clock.Millis() + c.offsetMillis.Load() }
