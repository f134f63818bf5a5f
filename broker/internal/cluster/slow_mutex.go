package cluster

import "sync"

// slowMutex is a mutex that may be held across a network call. Its waiters block on a channel, because in
// testing/synctest no time passes while a goroutine waits for a sync.Mutex.
type slowMutex struct {
	once sync.Once
	held chan struct{}
}

func (m *slowMutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

func (m *slowMutex) Unlock() { <-m.held }
