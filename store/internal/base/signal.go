package base

import "sync/atomic"

// Signal lets a service sleep for as long as there is nothing to do and costs the writer one atomic load when the
// service is awake.
//
// The order that must hold: the writer publishes its work, then looks at idle; the service sets idle, then looks for
// work. Both are sequentially consistent, so at least one of them sees the other.
type Signal struct {
	Idle   atomic.Bool
	wakeup chan struct{}
}

func NewSignal() Signal { return Signal{wakeup: make(chan struct{}, 1)} }

// Raise is called after work was published.
func (d *Signal) Raise() {
	if d.Idle.Load() && d.Idle.CompareAndSwap(true, false) {
		select {
		case d.wakeup <- struct{}{}:
		default:
		}
	}
}

// Await returns true as soon as there is work, false when stop is closed and there is none.
func (d *Signal) Await(work func() bool, stop <-chan struct{}) bool {
	for {
		d.Idle.Store(true)
		if work() {
			d.Idle.Store(false)
			return true
		}
		select {
		case <-d.wakeup:
		case <-stop:
			d.Idle.Store(false)
			return work()
		}
	}
}
