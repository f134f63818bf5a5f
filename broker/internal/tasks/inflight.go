package tasks

import (
	"sync"
	"time"

	"skylark/internal/clock"
)

// InFlight counts responses that wait outside the request pools, for a flush or for a client. A shutdown waits for them.
type InFlight struct {
	mu   sync.Mutex
	n    int
	zero chan struct{} // closed when n gets 0; nil while nobody waits
}

// Add counts one more response.
func (f *InFlight) Add() {
	f.mu.Lock()
	f.n++
	f.mu.Unlock()
}

// Done marks one as sent.
func (f *InFlight) Done() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.n--; f.n == 0 && f.zero != nil {
		close(f.zero)
		f.zero = nil
	}
}

// Wait waits up to d for the count to reach zero, and reports whether it did.
func (f *InFlight) Wait(ck clock.Clock, d time.Duration) bool {
	f.mu.Lock()
	if f.n == 0 {
		f.mu.Unlock()
		return true
	}
	if f.zero == nil {
		f.zero = make(chan struct{})
	}
	zero := f.zero
	f.mu.Unlock()
	return !clock.Sleep(ck, max(d, 0), nil, zero)
}
