package tasks

import (
	"sync"
)

// Pool runs work that may wait for the disk, on behalf of event loops and the dispatcher. Its goroutines start on demand.
type Pool struct {
	mu      sync.Mutex
	work    sync.Cond
	queue   []func()
	max     int // goroutines
	limit   int // of the queue
	started int
	idle    int
	closed  bool
	wg      sync.WaitGroup
}

// NewPool returns a pool whose queue holds up to limit functions.
func NewPool(goroutines, limit int) *Pool {
	r := &Pool{max: goroutines, limit: limit}
	r.work.L = &r.mu
	return r
}

// Submit queues f. It returns false if the queue is full or the pool is closed.
func (r *Pool) Submit(f func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || len(r.queue) >= r.limit {
		return false
	}
	r.queue = append(r.queue, f)
	if r.idle > 0 {
		r.idle--
		r.work.Signal()
	} else if r.started < r.max {
		r.started++
		r.wg.Go(r.run)
	}
	return true
}

func (r *Pool) run() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for {
		for len(r.queue) == 0 {
			if r.closed {
				return
			}
			r.idle++ // whoever signals takes it off again
			r.work.Wait()
		}
		f := r.queue[0]
		r.queue[0] = nil
		r.queue = r.queue[1:]
		r.mu.Unlock()
		f()
		r.mu.Lock()
	}
}

// Close runs what is queued and stops the goroutines.
func (r *Pool) Close() {
	r.mu.Lock()
	r.closed = true
	r.work.Broadcast()
	r.mu.Unlock()
	r.wg.Wait()
}
