// Package tasks runs the broker's background work and tracks what a shutdown has to wait for.
package tasks

import (
	"sync"
	"time"

	"skylark/internal/clock"
)

// Millis converts a setting in milliseconds to a duration.
func Millis[T int | int64](n T) time.Duration { return time.Duration(n) * time.Millisecond }

// Group is a set of goroutines that stop together.
type Group struct {
	clock clock.Clock
	stop  chan struct{}
	wg    sync.WaitGroup
}

// NewGroup returns an empty group.
func NewGroup(c clock.Clock) *Group { return &Group{clock: c, stop: make(chan struct{})} }

// Go runs f, which must return once Stopping is closed.
func (g *Group) Go(f func()) { g.wg.Go(f) }

// Every calls f at intervals of d until the group stops.
func (g *Group) Every(d time.Duration, f func()) {
	t := g.clock.NewTicker(max(d, time.Millisecond))
	g.Go(func() { clock.Every(t, g.stop, f) })
}

// Stopping returns a channel that Stop closes.
func (g *Group) Stopping() <-chan struct{} { return g.stop }

// Stop tells the goroutines to return. It must be called only once.
func (g *Group) Stop() { close(g.stop) }

// Wait waits until they have returned.
func (g *Group) Wait() { g.wg.Wait() }

// Tick waits for the next tick of t. It returns false if stop is closed first.
func Tick(t clock.Ticker, stop <-chan struct{}) bool {
	select {
	case <-stop:
		return false
	case <-t.C():
		return true
	}
}
