package durable

import (
	"time"

	"skylark/store"
)

// A consumer repeats the request for a retry or dead letter until it succeeds. Each copy that is stored meanwhile would be
// delivered, fail, and be copied in turn.

// overdueAfter is less than the 3 s after which RocketMQ's consumers give such a request up.
const overdueAfter = 2 * time.Second

// WatchRetry follows a retry or dead letter that ends at end. If it is confirmed before its consumer gives up, inTime is
// called, which must not block. Otherwise Stranded fails until it is confirmed.
func (w *Waiter) WatchRetry(end store.PhyOffset, inTime func()) {
	late := func() { w.overdue.Store(int64(end)) }
	timer := w.o.Clock.AfterFunc(overdueAfter, late)
	done := func(status store.PutStatus) {
		if timer.Stop() && status == store.PutOK {
			inTime()
		} else {
			late()
		}
	}
	if w.o.Store.ChangeDurable(end, 0, done) {
		done(store.PutOK)
	}
}

// AwaitRetries is Await for retries and dead letters that a consumer sends itself. With fixed roles it reports a hung slave
// before the consumer gives up.
func (w *Waiter) AwaitRetries(end store.PhyOffset, done func(store.PutStatus)) bool {
	if w.elected() || !w.Replicated() {
		w.WatchRetry(end, func() {})
		return w.Await(end, done)
	}
	report := func(status store.PutStatus) {
		if status == store.PutOK {
			status = w.poll(end)
		}
		done(status)
	}
	if w.await(w.o.Store.ChangeDurable, end, report) {
		report(store.PutOK)
	}
	return false
}

// Lasts reports whether a consumer may commit a message whose retry or dead letter has this status.
func (w *Waiter) Lasts(status store.PutStatus) bool {
	return status == store.PutOK || !w.elected() && (status == store.SlaveNotAvailable || status == store.FlushSlaveTimeout)
}

// Stranded returns an error if a retry or dead letter should not be stored now, because the replicas that must confirm it
// are missing or hang. It does not wait.
func (w *Waiter) Stranded() error {
	if !w.elected() {
		return nil
	}
	end := w.o.Store.MaxPhyOffset()
	if status := w.poll(end); status == store.SlaveNotAvailable {
		return unconfirmed(status)
	}
	overdue := w.overdue.Load()
	if at := store.PhyOffset(overdue); at > 0 && at <= end { // else it was cut
		if err := unconfirmed(w.poll(at)); err != nil {
			return err
		}
	}
	w.overdue.CompareAndSwap(overdue, 0)
	return nil
}

// poll returns the status that a wait has at once, or FlushSlaveTimeout.
func (w *Waiter) poll(end store.PhyOffset) store.PutStatus {
	result := make(chan store.PutStatus, 1)
	if w.o.Store.Durable(end, 0, func(status store.PutStatus) { result <- status }) {
		return store.PutOK
	}
	select {
	case status := <-result:
		return status
	default:
		return store.FlushSlaveTimeout
	}
}
