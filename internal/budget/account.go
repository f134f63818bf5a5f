package budget

import (
	"container/list"
	"math"
	"sync/atomic"
	"time"
)

const (
	// progressBytes is how much a connection must move to count as making progress. Single bytes do not hide a stall.
	progressBytes = 32 << 10
	// smallBytes is what a connection may hold of each kind even when the budget is exhausted.
	smallBytes = 8 << 10
)

// origin is the zero of Account.movedAt.
var origin = time.Now()

// Conn is the connection behind an account. Neither method may wait.
type Conn interface {
	Close(reason error)
	// ResumeReading tells a connection that was told to wait to call SetInput again.
	ResumeReading()
}

// Account is the memory of one connection. A nil Account has no limit.
type Account struct {
	budget *Budget
	conn   Conn

	buffered, queued atomic.Int64
	parked           atomic.Int64 // negative once closed
	reserved         atomic.Int64 // written under budget.mu
	moved            atomic.Int64 // bytes since movedAt
	movedAt          atomic.Int64 // time since origin
	evicted          atomic.Bool

	// Only the caller of SetInput uses these.
	inputBytes int // its part of buffered
	received   int // of the frame that is arriving

	wanted  int           // length of the reserved or awaited frame; SetInput writes it under budget.mu
	waiting *list.Element // guarded by budget.mu
}

// Open returns the account of a new connection.
func (b *Budget) Open(c Conn) *Account {
	a := &Account{budget: b, conn: c}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.accounts[a] = struct{}{}
	return a
}

// Of returns the account of a connection, or nil if it has none.
func Of(conn any) *Account {
	if c, ok := conn.(interface{ Account() *Account }); ok {
		return c.Account()
	}
	return nil
}

// Close returns the input and the parked requests of a connection that has ended. Output and queued requests count
// until their holders return them. The caller of SetInput calls it once.
func (a *Account) Close() {
	b := a.budget
	a.SetInput(Input{})
	b.parked.Add(-a.parked.Swap(math.MinInt64))
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.accounts, a)
}

// Evicted reports whether the connection is being closed for its memory.
func (a *Account) Evicted() bool { return a != nil && a.evicted.Load() }

// Short reports whether the buffers of all connections exceed their share.
func (a *Account) Short() bool { return a != nil && a.budget.buffered.Load() > a.budget.quarter() }

// Backlogged reports whether memory is Short and this connection has a part in that.
func (a *Account) Backlogged() bool { return a.Short() && a.buffered.Load() > smallBytes }

// Ample reports whether there is room for copies that could be avoided.
func (a *Account) Ample() bool { return a == nil || a.budget.buffered.Load() < a.budget.quarter()/2 }

func (a *Account) markEvicted() {
	if !a.evicted.Swap(true) {
		a.budget.evictions.Add(1)
	}
}

func (a *Account) evict() {
	a.markEvicted()
	a.conn.Close(ErrExhausted)
}

// Buffer adds n bytes to the connection's buffers, or returns them if n is negative. It may be called under the
// connection's lock, so it closes nothing itself: after adding, the caller closes the connection if it is Evicted.
func (a *Account) Buffer(n int) {
	if a == nil || n == 0 {
		return
	}
	if n > 0 && a.buffered.Load() == 0 {
		a.touch()
	}
	held, b := a.buffered.Add(int64(n)), a.budget
	b.buffered.Add(int64(n))
	if n > 0 && !b.grew(&b.buffered) && held > smallBytes {
		a.markEvicted()
	}
}

// Moved records that n bytes were received or written.
func (a *Account) Moved(n int) {
	if a != nil && a.moved.Add(int64(n)) >= progressBytes {
		a.touch()
	}
}

func (a *Account) touch() {
	a.moved.Store(0)
	a.movedAt.Store(int64(time.Since(origin)))
}

// Enqueue takes n bytes for requests that wait to be served, and reports whether there was room.
func (a *Account) Enqueue(n int) bool {
	if a == nil {
		return true
	}
	b := a.budget
	own, all := a.queued.Add(int64(n)), b.queued.Add(int64(n))
	if own > smallBytes && all+b.reserved.Load() > 2*b.quarter() {
		a.queued.Add(-int64(n))
		b.queued.Add(-int64(n))
		return false
	}
	b.reclaimIfNeeded()
	return true
}

// Retain is Enqueue for buffers that the caller can do without. It leaves most of the share to requests.
func (a *Account) Retain(n int) bool {
	return a == nil || a.budget.queued.Load() < a.budget.quarter()/2 && a.Enqueue(n)
}

// Dequeue returns what Enqueue or Retain took.
func (a *Account) Dequeue(n int) {
	if a == nil || n == 0 {
		return
	}
	a.queued.Add(-int64(n))
	b := a.budget
	b.queued.Add(-int64(n))
	if b.contended.Load() {
		b.mu.Lock()
		b.grantAndUnlock(nil)
	}
}

// Park takes n bytes for a long poll, and reports whether there was room. Unpark or Close returns them.
func (a *Account) Park(n int) bool {
	if a == nil {
		return true
	}
	own, b := a.addParked(int64(n)), a.budget
	if own < 0 || !b.grew(&b.parked) && own > smallBytes {
		a.Unpark(n)
		return false
	}
	return true
}

// Unpark returns what Park took.
func (a *Account) Unpark(n int) {
	if a != nil {
		a.addParked(-int64(n))
	}
}

// addParked returns the new sum, or a negative number if the account is closed.
func (a *Account) addParked(n int64) int64 {
	for {
		old := a.parked.Load()
		if old < 0 {
			return old
		}
		if a.parked.CompareAndSwap(old, old+n) {
			a.budget.parked.Add(n)
			return old + n
		}
	}
}
