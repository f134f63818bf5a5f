package clock

import "time"

// Sleep waits for d, or until early, which may be nil, is ready. It returns false if stop is closed first.
func Sleep(c Clock, d time.Duration, early, stop <-chan struct{}) bool {
	over := make(chan struct{})
	defer c.AfterFunc(d, func() { close(over) }).Stop()
	select {
	case <-over:
	case <-early:
	case <-stop:
		return false
	}
	return true
}

// Every calls f at each tick of t until stop is closed, and then stops t.
func Every(t Ticker, stop <-chan struct{}, f func()) {
	defer t.Stop()
	for {
		select {
		case <-t.C():
			f()
		case <-stop:
			return
		}
	}
}
