package tasks

import "sync"

// SlowMutex is a mutex that may be held across a network call. Its waiters block on a channel, because in
// testing/synctest no time passes while a goroutine waits for a sync.Mutex.
type SlowMutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until the mutex is free, and takes it.
func (m *SlowMutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock frees it.
func (m *SlowMutex) Unlock() { <-m.held }
