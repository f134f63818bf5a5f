package namesrv

import "sync"

// stepsPerHold is how many topics a change handles before it lets queries in.
const stepsPerHold = 512

// routeLock is a read-write lock whose writer can let readers in, but no other writer. Routes are therefore answered while a
// broker with many topics comes or goes.
type routeLock struct {
	sync.RWMutex
	writer sync.Mutex
	steps  int
}

func (l *routeLock) Lock() {
	l.writer.Lock()
	l.RWMutex.Lock()
	l.steps = 0
}

func (l *routeLock) Unlock() {
	l.RWMutex.Unlock()
	l.writer.Unlock()
}

// step is called by the writer for each topic, where the tables are fit to be read.
func (l *routeLock) step() {
	if l.steps++; l.steps%stepsPerHold == 0 {
		l.RWMutex.Unlock() // admits the readers that wait
		l.RWMutex.Lock()
	}
}
