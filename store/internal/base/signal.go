package base

import "sync/atomic"

// Signal lets a service sleep for as long as there is nothing to do and costs the writer one atomic load when the
// service is awake.
//
// The order that must hold: the writer publishes its work, then looks at idle; the service sets idle, then looks for
// work. Both are sequentially consistent, so at least one of them sees the other.
type Signal struct {
	idle   atomic.Bool
	wakeup chan struct{}
}

func NewSignal() Signal { return Signal{wakeup: make(chan struct{}, 1)} }

// Idle reports whether the service needs Raise to see new work.
func (d *Signal) Idle() bool { return d.idle.Load() }

// Raise is called after work was published.
func (d *Signal) Raise() {
	if d.idle.Load() && d.idle.CompareAndSwap(true, false) {
		Notify(d.wakeup)
	}
}

// Await returns true as soon as there is work, false when stop is closed and there is none.
func (d *Signal) Await(work func() bool, stop <-chan struct{}) bool {
	for {
		d.idle.Store(true)
		if work() {
			d.idle.Store(false)
			return true
		}
		select {
		case <-d.wakeup:
		case <-stop:
			d.idle.Store(false)
			return work()
		}
	}
}

// Notify wakes the receiver of c, which has a buffer of one. It does not wait.
func Notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
