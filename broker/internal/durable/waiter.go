// Package durable delays responses until what they acknowledge is flushed and replicated as the settings promise.
package durable

import (
	"skylark/broker/internal/tasks"
	"skylark/config"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config   *config.Set
	InFlight *tasks.InFlight
	Store    *store.MessageStore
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
