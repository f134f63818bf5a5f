package consume

import (
	"sync"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
)

// Limits of pulls that are held because their group reads too much cold data (Java ColdDataPullRequestHoldService).
const (
	coldHoldTime     = 3 * time.Second
	coldHoldInterval = time.Second
	maxColdHolds     = 10000
	coldRemark       = "This consumer group is reading cold data. It has been flow control"
)

// coldHold is the queue of delayed pulls, ordered by due time.
type coldHold struct {
	mu    sync.Mutex
	pulls []coldPull
}

type coldPull struct {
	due int64 // ms
	w   *heldPull
}

// limitCold slows down a group that reads too much cold data. A push consumer gets SYSTEM_BUSY and retries. A pull
// consumer is delayed and then gets one message.
func (q *Pull) limitCold() (outcome pullOutcome, done bool) {
	svc := q.svc
	if isSystemGroup(q.group.Name) || !svc.o.Cold.Limited(q.group.Name) ||
		!svc.o.Store.InColdArea(q.topic.Name, q.Header.QueueID, q.Header.QueueOffset) {
		return 0, false
	}
	if cg := svc.o.Consumers.Get(q.group.Name); cg != nil && cg.Pushes() {
		q.refuse(codec.RespSystemBusy, coldRemark, 0)
		return pullAnswered, true
	}
	if !q.afterCold && !q.Oneway {
		q.noteReader() // it is not noted when it wakes
		if outcome, done = q.awaitEntry(); done {
			return outcome, true
		} else if svc.coldHold.add(q) {
			return pullParked, true
		}
		q.refuse(codec.RespSystemBusy, coldRemark, 0)
		return pullAnswered, true
	}
	q.Header.MaxMsgNums = 1
	return 0, false
}

// isSystemGroup reports whether a group is exempt from the limits.
func isSystemGroup(name string) bool {
	return codec.IsPredefinedGroup(name) || codec.IsSystemGroup(name)
}

func (c *coldHold) add(q *Pull) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.pulls) >= maxColdHolds {
		return false
	}
	w := q.keep()
	if !w.charge() {
		w.release()
		return false
	}
	w.cold = true
	c.pulls = append(c.pulls, coldPull{due: clock.Steady(q.svc.o.Clock) + coldHoldTime.Milliseconds(), w: w})
	return true
}

// take removes and returns the pulls that are due.
func (c *coldHold) take(now int64) []coldPull {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := 0
	for n < len(c.pulls) && c.pulls[n].due <= now {
		n++
	}
	due := append([]coldPull(nil), c.pulls[:n]...)
	c.pulls = append(c.pulls[:0], c.pulls[n:]...)
	return due
}

// releaseCold serves the pulls that were held long enough.
func (svc *Service) releaseCold() {
	for _, p := range svc.coldHold.take(clock.Steady(svc.o.Clock)) {
		w := p.w
		if !svc.o.Readers.Submit(func() { w.serve(true) }) {
			w.serve(false)
		}
	}
}
