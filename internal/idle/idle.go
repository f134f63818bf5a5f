// Package idle lets an event loop with few requests wait without its P.
//
// A loop that waits in an ordinary system call keeps its P until Go's monitor takes it away, and after each P that it takes
// the monitor looks fifty times, 20 µs apart. With a request every few milliseconds that is most of the process's CPU time.
// For a busy loop it is cheaper than giving the P up before each wait.
package idle

import (
	"runtime"
	"time"
)

// sparseTurn is the mean length of a turn from which a loop is sparse.
const sparseTurn = 3 * time.Millisecond

// longWork is the mean work of a turn from which a loop keeps its P for as long as it can. Taking a P again wakes the
// monitor, which then looks every 20 µs until the work is done. Large batches and flushes make such turns.
const longWork = 200 * time.Microsecond

// yieldEvery is how often a loop goes through Go's scheduler. The monitor (runtime.retake) takes its P from a goroutine
// that the scheduler has not seen for 10 ms whenever it meets it in a system call, that is, at every look at a loop that
// mostly waits, and each P it takes keeps it looking every 20 µs: 9 to 10 µs of CPU a message at 3,000 a second. A
// yield of a locked goroutine costs two switches of threads, so it comes as late as is safe.
const yieldEvery = 8 * time.Millisecond

// Pace is how often a loop has work. A loop begins as a sparse one.
type Pace struct {
	last, woke, yielded time.Time
	mean                time.Duration // of the last few turns, waits included
	work                time.Duration // the same without the waits; 0 unless the loop calls Woke
}

// Turn notes that a turn ends.
func (p *Pace) Turn(now time.Time) {
	if p.last.IsZero() {
		p.mean = 2 * sparseTurn
	}
	p.mean, p.last = (3*p.mean+min(now.Sub(p.last), 3*sparseTurn))/4, now
	if !p.woke.IsZero() {
		p.work = (3*p.work + min(now.Sub(p.woke), 8*longWork)) / 4
	}
}

// Woke notes that a wait has ended.
func (p *Pace) Woke(now time.Time) { p.woke = now }

// Sparse reports whether the loop should wait with Syscall.
func (p *Pace) Sparse() bool {
	return p.mean >= yieldEvery || p.mean >= sparseTurn && p.work < longWork
}

// Yield follows Turn in a loop that never parks, and goes through the scheduler if the next turn would be too late.
func (p *Pace) Yield() {
	if p.last.Sub(p.yielded) > yieldEvery-p.mean && !p.Sparse() {
		runtime.Gosched()
		p.yielded = p.last
	}
}
