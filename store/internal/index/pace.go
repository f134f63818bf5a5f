package index

import (
	"sync"
	"time"

	"skylark/internal/clock"
	"skylark/store/internal/base"
)

const (
	// indexGather is how long records gather before they are indexed: a batch costs two goroutine switches and a
	// pwrite however small it is, which at a few thousand messages a second is more than all the rest of a message.
	indexGather = 50 * time.Millisecond
	// indexGatherBytes of dispatched log are indexed at once instead.
	indexGatherBytes = 4 << 20
	// indexQueryBytes is the largest backlog that a query waits for.
	indexQueryBytes = 128 << 20
	// indexQueryWait is how long a query waits for the keys of what was dispatched before it.
	indexQueryWait = time.Second
)

// indexPace decides when the index catches up: indexGather after the first record, or at once when a query asks. So a
// query finds whatever could be consumed when it began, and nobody else pays for that.
type indexPace struct {
	hurry chan struct{} // a query waits

	mu      sync.Mutex
	waiting []indexWaiter
}

// indexWaiter is a query that waits until everything before to is indexed.
type indexWaiter struct {
	to   int64
	done chan struct{}
}

func newIndexPace() indexPace { return indexPace{hurry: make(chan struct{}, 1)} }

// gather waits until it is time to index.
func (x *Service) gather() {
	p := &x.pace
	if x.Behind() >= indexGatherBytes || p.asked() {
		return
	}
	clock.Sleep(x.o.Clock, indexGather, p.hurry, x.stop)
}

// asked tells that queries wait.
func (p *indexPace) asked() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waiting) > 0
}

// reached lets go the queries that wait for what lies before position.
func (p *indexPace) reached(position int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	rest := p.waiting[:0]
	for _, w := range p.waiting {
		if w.to <= position {
			close(w.done)
		} else {
			rest = append(rest, w)
		}
	}
	clear(p.waiting[len(rest):])
	p.waiting = rest
}

// CatchUp waits until what is dispatched now is indexed. It does not wait for a disk that is full, for a backlog of more
// than indexQueryBytes, which a start after a crash leaves, or longer than indexQueryWait.
func (x *Service) CatchUp() {
	to := int64(x.limit())
	if behind := x.Behind(); behind == 0 || behind > indexQueryBytes || x.flags.Has(base.FlagIndexFileError) {
		return
	}
	w := indexWaiter{to: to, done: make(chan struct{})}
	x.pace.mu.Lock()
	x.pace.waiting = append(x.pace.waiting, w)
	x.pace.mu.Unlock()
	x.Wake()
	base.Notify(x.pace.hurry)
	if x.position.Load() >= to { // it got there before it could see us
		x.pace.reached(x.position.Load())
		return
	}
	clock.Sleep(x.o.Clock, indexQueryWait, w.done, x.done)
}
