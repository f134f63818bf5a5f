package group

import (
	"fmt"
	"time"

	"skylark/codec"
)

const (
	orderedTopic = "ordered"
	orderedCount = 100
	// lockTime is how long a client goes on consuming after its last renewal.
	lockTime = 30 * time.Second
)

var orderlyPops = popper{group: "orderly", topic: orderedTopic, invisible: 12 * time.Second, orderly: true}

// orderlyConsumer takes one message at a time from a queue, and tries to get a second one while it holds the
// first.
type orderlyConsumer struct {
	*world
	*session
	held *heldMessage
	// The next message is at least done, by the acks that succeeded, and at most perhapsDone, by all acks.
	done, perhapsDone codec.QueueOffset
}

func (c *orderlyConsumer) step() {
	if c.held != nil && c.session.rnd.IntN(3) == 0 {
		c.acknowledge()
	} else {
		c.popNext()
	}
}

func (c *orderlyConsumer) popNext() {
	began := time.Now()
	for _, d := range c.deliveries(c.call(orderlyPops.pop(1), "orderly pop")) {
		c.session.note("got offset %d", d.at.offset)
		switch {
		case c.held != nil && time.Now().Before(c.held.until):
			c.failf("two orderly holders: offset %d is popped while %d is held", d.at.offset, c.held.at.offset)
		case d.at.offset < c.done:
			c.failf("orderly ack undone: offset %d comes again", d.at.offset)
		case d.at.offset > c.perhapsDone:
			c.failf("orderly message skipped: offset %d comes before %d", d.at.offset, c.perhapsDone)
		}
		c.done, c.held = d.at.offset, &heldMessage{d, began.Add(orderlyPops.invisible)}
	}
}

func (c *orderlyConsumer) acknowledge() {
	h := c.held
	c.held, c.perhapsDone = nil, max(c.perhapsDone, h.at.offset+1)
	answer := c.call(orderlyPops.ack(h.receipt), fmt.Sprint("orderly ack ", h.at.offset))
	switch {
	case succeeded(answer):
		c.done = h.at.offset + 1
	case answer != nil && answer.Code == codec.RespNoMessage && time.Now().Before(h.until):
		c.failf("orderly receipt refused: offset %d: %s", h.at.offset, outcome(answer))
	}
}

// finish leaves no message open, since that would keep its log file.
func (c *orderlyConsumer) finish() {
	c.await("the orderly consumer has nothing open", func() bool {
		if c.popNext(); c.held == nil {
			return c.perhapsDone == orderedCount
		}
		c.acknowledge()
		return c.done == c.perhapsDone
	})
}

// locker takes, renews and releases the locks of some queues. Each attempt to take one uses a new client id,
// so a late request of an earlier client releases nothing.
type locker struct {
	*world
	*session
	locks   [3]queueLock
	counter int
}

type queueLock struct {
	group  string
	holder string    // "" if none is known
	until  time.Time // the holder may rely on its lock
	// inDoubt means that a request has failed, so somebody may hold the queue without knowing.
	inDoubt bool
}

func (l *locker) step() {
	q := &l.locks[l.session.rnd.IntN(len(l.locks))]
	if q.group == "" || q.holder == "" && q.inDoubt {
		l.counter++
		*q = queueLock{group: fmt.Sprint("lockers-", l.counter)}
	}
	switch n := l.session.rnd.IntN(4); {
	case q.holder != "" && n == 0:
		holder := q.holder
		q.holder = ""
		answer := l.call(lockQueue(codec.ReqUnlockBatchMQ, q.group, holder, queue),
			"unlock "+q.group+" by "+holder)
		q.inDoubt = q.inDoubt || !succeeded(answer)
	case q.holder != "" && n == 1:
		l.take(q, q.holder)
	default:
		l.takeAsRival(q)
	}
}

func (l *locker) takeAsRival(q *queueLock) bool {
	l.counter++
	return l.take(q, fmt.Sprint("client-", l.counter))
}

func (l *locker) take(q *queueLock, clientID string) bool {
	began := time.Now()
	answer := l.call(lockQueue(codec.ReqLockBatchMQ, q.group, clientID, queue), "lock "+q.group+" by "+clientID)
	if !granted(answer) {
		// A refusal may also mean that the grant was not confirmed.
		q.inDoubt = q.inDoubt || !succeeded(answer) || q.holder == "" || q.holder == clientID
		return false
	}
	l.session.note("%s holds %s", clientID, q.group)
	if q.holder != "" && q.holder != clientID && time.Now().Before(q.until) {
		l.failf("two lock holders: %s and %s in %s", q.holder, clientID, q.group)
	}
	q.holder, q.until = clientID, began.Add(lockTime)
	return true
}

// audit has a rival ask for each queue. It must get those that were released, and none that is held.
func (l *locker) audit() {
	for i := range l.locks {
		if q := &l.locks[i]; q.group != "" {
			if free := q.holder == "" && !q.inDoubt; !l.takeAsRival(q) && free {
				l.failf("unlock undone: %s is still locked", q.group)
			}
		}
	}
}
