// Package idle lets an event loop with few requests wait without its P.
//
// A loop that waits in an ordinary system call keeps its P until Go's monitor takes it away, and after each P that it takes
// the monitor looks fifty times, 20 µs apart. With a request every few milliseconds that is most of the process's CPU time.
// For a busy loop it is cheaper than giving the P up before each wait.
package idle

import "time"

// sparseTurn is the mean length of a turn from which a loop is sparse.
const sparseTurn = 3 * time.Millisecond

// Pace is how often a loop has work. A loop begins as a sparse one.
type Pace struct {
	last time.Time
	mean time.Duration // of the last few turns, waits included
}

// Turn notes that a turn ends.
func (p *Pace) Turn(now time.Time) {
	if p.last.IsZero() {
		p.mean = 2 * sparseTurn
	}
	p.mean, p.last = (3*p.mean+min(now.Sub(p.last), 3*sparseTurn))/4, now
}

// Sparse reports whether the loop should wait with Syscall.
func (p *Pace) Sparse() bool { return p.mean >= sparseTurn }
