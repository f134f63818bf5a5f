package budget

import (
	"cmp"
	"container/list"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
)

// DefaultLimitBytes is the default of connectionBufferMaxBytes.
const DefaultLimitBytes = 192 << 20

// minFrames is how many frames of the largest size a budget has room for, whatever limit was asked for.
const minFrames = 4

// ErrExhausted is the reason for closing a connection to free its memory.
var ErrExhausted = errors.New("the buffers of all connections have reached connectionBufferMaxBytes")

// Process is the budget that all servers of this process share.
var Process = New(DefaultLimitBytes)

// Budget is the memory of a set of connections. Its methods are safe for concurrent use.
type Budget struct {
	limit                              atomic.Int64
	reserved, queued, buffered, parked atomic.Int64
	evictions                          atomic.Int64
	reclaiming                         atomic.Bool // reclaim is running
	contended                          atomic.Bool // evictStalled is scheduled; always set while there are waiters

	mu         sync.Mutex // never held while a connection is called
	accounts   map[*Account]struct{}
	holders    map[*Account]struct{} // those with a reservation
	waiters    list.List             // of *Account, the oldest first
	newestNext bool
}

// New returns an empty budget.
func New(limitBytes int64) *Budget {
	b := &Budget{accounts: map[*Account]struct{}{}, holders: map[*Account]struct{}{}}
	b.limit.Store(limitBytes)
	return b
}

// SetLimit changes the limit and returns the one in force, which is higher if frames of maxFrameBytes need that.
func (b *Budget) SetLimit(limitBytes int64, maxFrameBytes int) int64 {
	limitBytes = max(limitBytes, minFrames*int64(maxFrameBytes))
	b.limit.Store(limitBytes)
	return limitBytes
}

// Limit returns the limit in force.
func (b *Budget) Limit() int64 { return b.limit.Load() }

// Used returns the bytes that all accounts hold.
func (b *Budget) Used() int64 {
	return b.reserved.Load() + b.queued.Load() + b.buffered.Load() + b.parked.Load()
}

// Evictions returns the number of connections that were closed for their memory.
func (b *Budget) Evictions() int64 { return b.evictions.Load() }

func (b *Budget) quarter() int64 { return b.limit.Load() / 4 }

// grew is called when kind, which is buffered or parked, has grown. It reports whether the limit still holds.
func (b *Budget) grew(kind *atomic.Int64) bool {
	quarter := b.quarter()
	if kind.Load() <= quarter {
		return true
	}
	b.reclaimIfNeeded()
	return b.Used() <= 4*quarter
}

func (b *Budget) reclaimIfNeeded() {
	if b.Used() > 3*b.quarter() && b.reclaiming.CompareAndSwap(false, true) {
		go b.reclaim() // the caller may hold the lock of a connection
	}
}

// holding is what one account holds of one kind. The lowest rank is evicted first.
type holding struct {
	account     *Account
	bytes, rank int64
}

// reclaim closes connections until the rest is a little below the mark, so that one scan serves many allocations.
func (b *Budget) reclaim() {
	defer b.reclaiming.Store(false)
	var buffered, parked []holding
	b.mu.Lock()
	for a := range b.accounts {
		if a.evicted.Load() {
			continue
		}
		if n := a.buffered.Load(); n > 0 {
			buffered = append(buffered, holding{a, n, a.movedAt.Load()})
		}
		if n := a.parked.Load(); n > 0 {
			parked = append(parked, holding{a, n, -n})
		}
	}
	b.mu.Unlock()
	quarter := b.quarter()
	excess := b.reserved.Load() + b.queued.Load() + sum(buffered) + sum(parked) - (3*quarter - quarter/8)
	for _, kind := range [][]holding{buffered, parked} {
		slices.SortFunc(kind, func(x, y holding) int { return cmp.Compare(x.rank, y.rank) })
		for held := sum(kind); excess > 0 && held > quarter; kind = kind[1:] {
			kind[0].account.evict()
			held -= kind[0].bytes
			excess -= kind[0].bytes
		}
	}
}

func sum(holdings []holding) (bytes int64) {
	for _, h := range holdings {
		bytes += h.bytes
	}
	return bytes
}
