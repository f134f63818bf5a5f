package commitlog

import "time"

// A disk with a limit of operations a second, as most cloud volumes have, is fast until its budget is used up and then
// stalls. Flushing each message by itself thus gives the best median and a long tail. The pacer notices that, and
// spaces the flushes.
const (
	// paceGap is the least time from the start of one flush to the next, while they are paced.
	paceGap = time.Millisecond
	// paceWindow is how long flushes are counted for one decision.
	paceWindow = 500 * time.Millisecond
	// paceTime is how long they are paced before the disk is tried again.
	paceTime = time.Minute
	// A flush has stalled if it takes stallTime, and the next one has stallBacklog times the usual bytes. Producers that wait
	// for each result leave no such backlog, and pacing would only slow them down.
	stallTime, stallBacklog = 3 * time.Millisecond, 4
	// minStalls in one window begin the pacing.
	minStalls = 3
	// The pacing ends, for retryTime at least, if less than keptRate of the bytes arrive in two windows in a row. The
	// producers then wait for it.
	keptRate, retryTime = 0.85, 30 * time.Second
	// largeFlush is the size in bytes from which on a flush is worth its operations.
	largeFlush = 16 << 10
)

type flushPacer struct {
	// The present window.
	began                  time.Time
	flushes, bytes, stalls int64

	slow    bool      // the last flush
	until   time.Time // when the pacing ends
	again   time.Time // when it may begin again
	unpaced float64   // the bytes a second before it began
	low     bool      // the last window had less than keptRate of that
}

// flushed notes a flush, and returns the time before which the next one should not begin.
func (p *flushPacer) flushed(start, end time.Time, bytes int64) (next time.Time) {
	if p.slow && p.flushes > 0 && bytes >= stallBacklog*p.bytes/p.flushes {
		p.stalls++
	}
	p.flushes, p.bytes, p.slow = p.flushes+1, p.bytes+bytes, end.Sub(start) >= stallTime
	if passed := end.Sub(p.began); passed >= paceWindow {
		switch rate := float64(p.bytes) / passed.Seconds(); {
		case end.Before(p.until):
			wasLow := p.low
			if p.low = rate < keptRate*p.unpaced; p.low && wasLow {
				p.until, p.again = end, end.Add(retryTime)
			}
		case p.stalls >= minStalls && p.flushes > int64(passed/paceGap)*5/4 && p.bytes/p.flushes < largeFlush/2 &&
			!end.Before(p.again):
			p.until, p.unpaced, p.low = end.Add(paceTime), rate, false
		}
		p.began, p.flushes, p.bytes, p.stalls = end, 0, 0, 0
	}
	if end.Before(p.until) && bytes < largeFlush {
		return start.Add(paceGap)
	}
	return time.Time{}
}
