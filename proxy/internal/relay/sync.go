package relay

import (
	"context"
	"sync"
)

// queue runs functions one after the other, and has a goroutine only while it has work. The memory budget bounds its length.
type queue struct {
	mu      sync.Mutex
	waiting []func()
	running bool
}

func (q *queue) add(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, f)
	if !q.running {
		q.running = true
		go q.run()
	}
}

// idle reports whether all functions have returned.
func (q *queue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.running
}

func (q *queue) run() {
	for {
		q.mu.Lock()
		batch := q.waiting
		q.waiting, q.running = nil, len(batch) > 0
		q.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		for i, f := range batch {
			batch[i] = nil
			f()
		}
	}
}

// counter counts work in progress. Unlike a sync.WaitGroup it may grow during a wait, and the wait has a limit.
type counter struct {
	mu   sync.Mutex
	n    int
	zero context.CancelFunc // ends the wait, of which there is one at most
}

func (c *counter) add(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.n += n; c.n == 0 && c.zero != nil {
		c.zero()
	}
}

func (c *counter) waitForZero(ctx context.Context) {
	c.mu.Lock()
	ctx, c.zero = context.WithCancel(ctx)
	c.mu.Unlock()
	c.add(0)
	<-ctx.Done()
}
