// Package durable delays responses until what they acknowledge is flushed and replicated as the settings promise.
package durable

import (
	"sync/atomic"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/broker/internal/state"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config   *config.Set
	Clock    clock.Clock
	InFlight *tasks.InFlight
	Store    *store.MessageStore
	// State may be nil.
	State *state.Log
}

// Waiter waits for the store's group commit.
type Waiter struct {
	o Options
	// overdue is the end of a retry or dead letter that was not confirmed in time, or 0.
	overdue atomic.Int64
}

// New returns a Waiter.
func New(o Options) *Waiter { return &Waiter{o: o} }

// Required reports whether a response has to wait for more than the append.
func (w *Waiter) Required() bool {
	return w.o.Config.Snapshot().Store.FlushDiskType == config.SyncFlush || w.Replicated()
}

// Replicated reports whether a response may have to wait for slaves.
func (w *Waiter) Replicated() bool {
	c := w.o.Config.Snapshot()
	return c.Broker.EnableControllerMode || c.Store.BrokerRole == config.SyncMaster
}

// Await returns true if the log is already durable up to end. Otherwise it calls done once with the outcome, and a shutdown
// waits for that call. Await does not block.
func (w *Waiter) Await(end store.PhyOffset, done func(store.PutStatus)) bool {
	return w.await(w.o.Store.Durable, end, done)
}

// condition is the store's Durable or ChangeDurable.
type condition func(end store.PhyOffset, timeout time.Duration, done func(store.PutStatus)) bool

func (w *Waiter) await(durable condition, end store.PhyOffset, done func(store.PutStatus)) bool {
	w.o.InFlight.Add()
	already := durable(end, tasks.Millis(w.o.Config.Store().SyncFlushTimeout), func(status store.PutStatus) {
		defer w.o.InFlight.Done()
		done(status)
	})
	if already {
		w.o.InFlight.Done()
	}
	return already
}

// Confirm is Await for a request that may have changed the shared tables: it also waits for the state record with those
// changes. end is that of the request's own last record, or 0. done gets nil, or the error for the client.
// With fixed roles, a slave that is down or hangs is no error; it gets the change when it returns.
func (w *Waiter) Confirm(end store.PhyOffset, done func(error)) {
	await := func(end store.PhyOffset) {
		if end == 0 || w.await(w.o.Store.ChangeDurable, end, func(status store.PutStatus) { done(unconfirmed(status)) }) {
			done(nil)
		}
	}
	switch {
	case !w.Confirms(end):
		done(nil)
	case !w.o.State.Logging() && end == 0: // its slaves copy the tables, and must have what those refer to
		await(w.o.Store.MaxPhyOffset())
	case !w.o.State.Logging():
		await(end)
	default:
		w.o.InFlight.Add()
		w.o.State.Append(end == 0, func(recorded store.PhyOffset, err error) {
			defer w.o.InFlight.Done()
			if err != nil {
				done(refusal.Newf(codec.RespSystemError, "the change is not confirmed: %v", err))
				return
			}
			await(max(end, recorded))
		})
	}
}

// Confirms reports whether Confirm may have to wait.
func (w *Waiter) Confirms(end store.PhyOffset) bool {
	if w.o.Store.Following() && !w.o.Config.Broker().EnableControllerMode {
		return false // a slave with a fixed role works for itself
	}
	return w.Replicated() || w.Required() && (end > 0 || w.o.State.Logging())
}

// Wait is Confirm for a caller that may block.
func (w *Waiter) Wait(end store.PhyOffset) error {
	if !w.Confirms(end) {
		return nil
	}
	result := make(chan error, 1)
	w.Confirm(end, func(err error) { result <- err })
	return <-result
}

// WaitForReplicas is Wait for a change that needs as many copies as a message, also with fixed roles.
func (w *Waiter) WaitForReplicas(end store.PhyOffset) error {
	if err := w.Wait(end); err != nil || !w.Replicated() || w.elected() {
		return err
	}
	result := make(chan store.PutStatus, 1)
	if w.Await(w.o.Store.MaxPhyOffset(), func(status store.PutStatus) { result <- status }) {
		return nil
	}
	return unconfirmed(<-result)
}

// Record returns when the changes of the shared tables are in this broker's log.
func (w *Waiter) Record() error { return w.o.State.Sync() }

func (w *Waiter) elected() bool { return w.o.Config.Broker().EnableControllerMode }

// ErrFlushTimeout means that the disk has not confirmed a change in time.
var ErrFlushTimeout = refusal.New(codec.RespFlushDiskTimeout, store.FlushDiskTimeout.String())

// unconfirmed returns nil for PutOK. Clients take the codes for late slaves as success, so those are not used.
func unconfirmed(status store.PutStatus) error {
	switch status {
	case store.PutOK:
		return nil
	case store.FlushDiskTimeout:
		return ErrFlushTimeout
	}
	return refusal.Newf(codec.RespSystemError, "the change is not confirmed: %v", status)
}
