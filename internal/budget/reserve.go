package budget

import "time"

const (
	// largeFrameBytes is the length above which a frame needs a reservation. It asks for one after progressBytes of it
	// have arrived, so a length field alone reserves nothing.
	largeFrameBytes = 256 << 10
	// stallTimeout is how long the holder of a reservation may make no progress while others wait. It is above TCP's first
	// two retransmissions and well below the 3 s that a producer waits.
	stallTimeout       = 750 * time.Millisecond
	stallCheckInterval = 50 * time.Millisecond
)

// Input describes the input buffer of a connection, in bytes.
type Input struct {
	Capacity int
	Length   int
	Frame    int // full length of the first frame if that is incomplete, else 0
}

// SetInput records the input buffer after a read. If it returns true, the connection should not be read until
// Conn.ResumeReading is called. The caller holds no lock of the connection, and closes it if it is Evicted.
func (a *Account) SetInput(in Input) (wait bool) {
	if in.Capacity == 0 && a.inputBytes == 0 && a.wanted == 0 {
		return false
	}
	wanted := 0
	if in.Frame > largeFrameBytes && in.Length >= progressBytes {
		wanted = in.Frame
	}
	nextFrame := in.Length < a.received
	if nextFrame {
		a.touch()
	} else {
		a.Moved(in.Length - a.received)
	}
	a.received = in.Length
	if wanted != a.wanted || wanted > 0 && nextFrame {
		a.reserve(wanted)
	}
	reserved := int(a.reserved.Load())
	uncovered := max(in.Capacity-reserved, 0)
	a.Buffer(uncovered - a.inputBytes)
	a.inputBytes = uncovered
	return reserved < wanted
}

// reserve gives up the account's reservation or its place in line, and asks for n bytes unless n is 0.
func (a *Account) reserve(n int) {
	b := a.budget
	b.mu.Lock()
	b.reserved.Add(-a.reserved.Swap(0))
	delete(b.holders, a)
	if a.waiting != nil {
		b.waiters.Remove(a.waiting)
		a.waiting = nil
	}
	switch a.wanted = n; {
	case n == 0:
	case b.waiters.Len() == 0 && b.fits(n):
		b.grant(a)
	default:
		a.waiting = b.waiters.PushBack(a)
		if !b.contended.Swap(true) {
			b.scheduleStallCheck(time.Since(origin))
		}
	}
	b.grantAndUnlock(a)
}

// fits reports whether n more bytes can be reserved. One frame always can.
func (b *Budget) fits(n int) bool {
	return len(b.holders) == 0 || b.reserved.Load()+b.queued.Load()+int64(n) <= b.limit.Load()/3
}

func (b *Budget) grant(a *Account) {
	a.touch()
	a.reserved.Store(int64(a.wanted))
	b.reserved.Add(int64(a.wanted))
	b.holders[a] = struct{}{}
	b.reclaimIfNeeded()
}

// grantAndUnlock serves waiters while there is room, and resumes all of them but caller. It takes the oldest and the
// newest in turn: nobody starves, and a new sender does not wait for a long line of stalled ones to time out.
func (b *Budget) grantAndUnlock(caller *Account) {
	var granted []*Account
	for b.waiters.Len() > 0 {
		next := b.waiters.Front()
		if b.newestNext {
			next = b.waiters.Back()
		}
		a := next.Value.(*Account)
		if !b.fits(a.wanted) {
			break
		}
		b.waiters.Remove(next)
		a.waiting, b.newestNext = nil, !b.newestNext
		b.grant(a)
		if a != caller {
			granted = append(granted, a)
		}
	}
	b.mu.Unlock()
	for _, a := range granted {
		a.conn.ResumeReading()
	}
}

func (b *Budget) scheduleStallCheck(now time.Duration) {
	time.AfterFunc(stallCheckInterval, func() { b.evictStalled(now + stallCheckInterval) })
}

// evictStalled closes the holders of reservations that make no progress. It repeats while there are waiters.
// If it runs later than it was due, the process was paused and read nothing, so that time does not count against a sender.
func (b *Budget) evictStalled(due time.Duration) {
	b.mu.Lock()
	if b.waiters.Len() == 0 {
		b.contended.Store(false)
		b.mu.Unlock()
		return
	}
	var stalled []*Account
	now := time.Since(origin)
	for a := range b.holders {
		movedAt := a.movedAt.Load()
		a.movedAt.CompareAndSwap(movedAt, min(movedAt+int64(now-due), int64(now)))
		if now-time.Duration(a.movedAt.Load()) >= stallTimeout {
			stalled = append(stalled, a)
		}
	}
	b.grantAndUnlock(nil)
	for _, a := range stalled {
		a.evict()
	}
	b.scheduleStallCheck(now)
}
