package keyorder

import (
	"container/heap"
	"math"
	"slices"

	"skylark/codec"
)

// Op says what a Change does to its Offsets. The numbers are stored.
type Op int64

// The operations.
const (
	// Add appends Added, and moves Next on.
	Add Op = iota + 1
	// Deliver gives the messages to a consumer. It ends the earlier delivery of their keys. Its Finished come from
	// Queue.Remove.
	Deliver
	// Ack notes acks that depend on earlier messages.
	Ack
	// Delay sets another invisible time.
	Delay
	// Suspend is Delay after which the next delivery is not counted.
	Suspend
	// Discount is Suspend without a new time.
	Discount
	// Restore is Deliver and Discount for the messages that are held. Only a Queue that began with Restate has any of them.
	Restore
	// Renew is a Delay that the consumer has not asked for.
	Renew
	// RestoreDelayed is Restore for messages that are Delayed.
	RestoreDelayed
)

// Change is one record of the log.
type Change struct {
	Op Op
	// Previous and From are Last and Next of the Queue that the change was made for. Restate sets an earlier From.
	Previous codec.PhyOffset
	From     codec.QueueOffset
	// Finished are removed first.
	Finished, Offsets []codec.QueueOffset
	// The messages are invisible for Millis from Time on, by the wall clock.
	Time, Millis int64
	Attempt      Key // see AttemptOf

	Added []Added
	Next  codec.QueueOffset
}

// Added is a message that was read from the queue. It has counts if it was delivered in the order of its queue before.
type Added struct {
	Offset            codec.QueueOffset
	Key               Key
	Failures, Repeats int32
}

// Apply makes a change that the log has at p, unless q has it. visible is the end of its invisible time. If q is nil or has
// missed a change, the result is a new Queue that knows nothing before the change's From.
func (q *Queue) Apply(c *Change, p codec.PhyOffset, visible int64) *Queue {
	if q != nil && p <= q.Last {
		return q
	}
	if q == nil || q.Last != c.Previous || c.From < q.Base || c.From > q.Next {
		q = New(c.From)
		q.Whole = c.Previous == 0
	}
	if q.Last = p; q.Floor() >= c.From {
		q.mark, q.markAt = p, c.From
	}
	if q.Floor() >= q.markAt {
		q.Origin, q.mark, q.markAt = q.mark, p, c.From
	}
	for _, a := range c.Added {
		q.add(&Message{Offset: a.Offset, Key: a.Key, Failures: a.Failures, Repeats: a.Repeats})
	}
	q.Next = max(q.Next, c.Next)
	for _, at := range c.Finished {
		if m := q.Find(at); m != nil {
			if c.Op == Deliver && m.Pop != nil && !m.Acked { // its consumer may have stopped at it
				m.Pop.ended = true
			}
			q.finish(m)
		}
	}
	var pop *Pop
	if c.Op == Deliver || c.Op == Restore || c.Op == RestoreDelayed {
		pop = &Pop{Time: c.Time, attempt: c.Attempt}
	}
	for _, at := range c.Offsets {
		m := q.Find(at)
		if m == nil {
			continue
		}
		first := q.unrank(m.Key)
		switch c.Op {
		case Deliver:
			if m == first && m.Pop != nil {
				reached := m.changed != 0 || !m.Pop.ended
				m.Pop.ended = true
				q.endDelivery(first, c.Attempt, reached)
			}
			m.Visible = visible
			q.setPop(m, pop)
		case Ack:
			q.setAcked(m, m.Pop != nil) // a new replica may not know the delivery
		case Delay, Suspend:
			m.Visible, m.changed, m.suspended = visible, isDelayed, c.Op == Suspend
		case Renew:
			m.Visible, m.changed, m.suspended = visible, isRenewed, false
		case Discount:
			m.suspended = true
		case Restore, RestoreDelayed:
			if m.Pop == nil {
				q.setPop(m, pop)
				m.Visible, m.suspended, m.changed = visible, true, uint8(bit(c.Op == RestoreDelayed, isDelayed))
			}
		}
		q.rank(first)
	}
	return q
}

// Restate returns changes of up to n messages, from which a new replica learns the unfinished messages as held ones. In a
// Queue that has them, they only move Origin. The caller sets Previous.
func (q *Queue) Restate(n int) (changes []Change) {
	c := Change{Op: Add, From: q.Floor()}
	for m := range q.All {
		if len(c.Added) == n {
			c.Next = m.Offset
			changes, c = append(changes, c), Change{Op: Add, From: m.Offset}
		}
		c.Added = append(c.Added, Added{m.Offset, m.Key, m.Failures, m.Repeats})
	}
	c.Next = q.Next
	return append(changes, c)
}

// RestateDeliveries returns the changes that follow those of Restate, and tell which messages consumers have. skew is how
// far the wall clock is ahead of Message.Visible.
func (q *Queue) RestateDeliveries(skew int64) (changes []Change) {
	var acks []Change
	var last *Message
	for m := range q.All {
		if m.Pop == nil {
			continue
		}
		if last == nil || m.Pop != last.Pop || m.Visible != last.Visible || m.Delayed() != last.Delayed() {
			changes = append(changes, Change{Op: Restore, From: q.Next, Time: m.Pop.Time, Millis: m.Visible + skew - m.Pop.Time,
				Attempt: m.Pop.attempt})
		}
		c := &changes[len(changes)-1]
		if m.Delayed() {
			c.Op = RestoreDelayed
		}
		if c.Offsets, last = append(c.Offsets, m.Offset), m; m.Acked {
			acks = append(acks, Change{Op: Ack, From: q.Next, Offsets: []codec.QueueOffset{m.Offset}})
		}
	}
	return append(changes, acks...)
}

func (q *Queue) add(m *Message) {
	if m.Offset < q.Next || m.Offset == math.MaxInt64 {
		return
	}
	q.list, q.Next, q.size, q.held = append(q.list, m), m.Offset+1, q.size+1, q.held+1
	last := q.keys.get(m.Key)
	if q.keys.put(m); last != nil {
		m.next, last.next = last.next, m
		return
	}
	m.next = m
	q.rank(m)
}

func (q *Queue) finish(m *Message) {
	q.unrank(m.Key)
	last := q.keys.get(m.Key)
	before := last
	for before.next != m {
		before = before.next
	}
	switch before.next = m.next; {
	case before == m:
		q.keys.remove(m.Key)
	case last == m:
		q.keys.put(before)
		q.rank(before.next)
	default:
		q.rank(last.next)
	}
	q.setPop(m, nil)
	m.next, q.size, q.held = nil, q.size-1, q.held-1
	for len(q.list) > 0 && q.list[0].finished() {
		q.list[0], q.list = nil, q.list[1:]
	}
	if len(q.list) > q.size+q.size/4+64 {
		q.list = slices.DeleteFunc(q.list, (*Message).finished)
	}
}

// endDelivery takes a key's messages from their consumer, with their acks. Unless the same attempt is repeated, the
// first has failed if the consumer has reached it: it gave the message back, or had no older one open.
func (q *Queue) endDelivery(first *Message, attempt Key, reached bool) {
	for m := first; m != nil && m.Pop != nil; m = m.Later() {
		if !m.suspended && (attempt == 0 || attempt != m.Pop.attempt) {
			if m.Repeats = max(m.Repeats, m.Failures) + 1; m == first && reached {
				m.Failures++
			}
		}
		q.setPop(m, nil)
	}
}

func (q *Queue) setAcked(m *Message, acked bool) {
	q.acked += int(bit(acked, 1) - bit(m.Acked, 1))
	m.Acked = acked
}

func (q *Queue) setPop(m *Message, p *Pop) {
	if old := m.Pop; old != nil {
		q.held++
		rest := slices.DeleteFunc(q.attempts[old.attempt], func(at codec.QueueOffset) bool { return at == m.Offset })
		if len(rest) > 0 {
			q.attempts[old.attempt] = rest
		} else {
			delete(q.attempts, old.attempt)
		}
	}
	q.setAcked(m, false)
	if m.Pop, m.suspended, m.changed = p, false, 0; p == nil {
		return
	}
	q.held--
	// A list must not begin in the middle of a key.
	if list := q.attempts[p.attempt]; p.attempt != 0 && (q.IsFirst(m) && (list != nil || len(q.attempts) < maxAttempts) ||
		slices.Contains(list, q.keys.get(m.Key).next.Offset)) {
		i, _ := slices.BinarySearch(list, m.Offset)
		q.attempts[p.attempt] = slices.Insert(list, i, m.Offset)
	}
}

// unrank takes a key out of its heap, and returns its first message.
func (q *Queue) unrank(k Key) *Message {
	first := q.keys.get(k).next
	if first.locked {
		heap.Remove(&q.locked, int(first.index))
	} else {
		heap.Remove(&q.ready, int(first.index))
	}
	return first
}

// rank puts the first message of a key into its heap. The key is locked until none of its open messages is invisible.
func (q *Queue) rank(first *Message) {
	if first.locked = first.Pop != nil; !first.locked {
		first.rank = int64(first.Offset)
		heap.Push(&q.ready, first)
		return
	}
	first.rank = math.MinInt64
	for m := first; m != nil && m.Pop != nil; m = m.Later() {
		if !m.Acked {
			first.rank = max(first.rank, m.Visible)
		}
	}
	heap.Push(&q.locked, first)
}
