// Package durable delays responses until what they acknowledge is flushed and replicated as the settings promise.
package durable

import (
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/state"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/config"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config   *config.Set
	InFlight *tasks.InFlight
	Store    *store.MessageStore
	// State may be nil.
	State *state.Log
}

// Waiter waits for the store's group commit.
type Waiter struct{ o Options }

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
	w.o.InFlight.Add()
	already := w.o.Store.Durable(end, tasks.Millis(w.o.Config.Store().SyncFlushTimeout), func(status store.PutStatus) {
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
func (w *Waiter) Confirm(end store.PhyOffset, done func(error)) {
	await := func(end store.PhyOffset) {
		if end == 0 || w.Await(end, func(status store.PutStatus) { done(unconfirmed(status)) }) {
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
				done(refusal.New(codec.RespSystemError, "the change is not confirmed: "+err.Error()))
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

// Stranded returns an error if the end of the log lacks slaves that are not there. It does not wait. A request that its
// client repeats until it is confirmed should store nothing then.
func (w *Waiter) Stranded() error {
	r := make(chan store.PutStatus, 1)
	if w.Replicated() && !w.Await(w.o.Store.MaxPhyOffset(), func(status store.PutStatus) { r <- status }) {
		select {
		case status := <-r:
			if status == store.SlaveNotAvailable {
				return unconfirmed(status)
			}
		default:
		}
	}
	return nil
}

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
	return refusal.New(codec.RespSystemError, "the change is not confirmed: "+status.String())
}
