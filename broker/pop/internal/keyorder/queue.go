// Package keyorder keeps the unfinished messages of one queue for a group that consumes in order by key.
//
// A Queue changes only by Apply, so every replica that applies the same changes has the same one. Its rules are:
//
//   - Every message before Next is either finished or in the Queue.
//   - The delivered messages of a key are its first ones, and all came with one pop.
//   - A message is finished only after the earlier ones of its key. Until then its ack can be taken back.
package keyorder

import (
	"cmp"
	"container/heap"
	"hash/fnv"
	"slices"

	"skylark/codec"
	"skylark/internal/indexheap"
)

// Key is the hash of a message group. Two groups with one hash only wait for each other. It is stored.
type Key uint64

// KeyOf returns the FNV-1a hash of a message group.
func KeyOf(name []byte) Key {
	h := fnv.New64a()
	_, _ = h.Write(name) // never fails
	return Key(h.Sum64())
}

// Pop is what the messages of one delivery have in common.
type Pop struct {
	Time    int64
	attempt Key  // the hash of its id, or 0
	ended   bool // one of its keys was taken back, so the consumer may never have come to the others
}

// AttemptOf returns the hash of an attempt id, or 0 for none.
func AttemptOf(id string) Key {
	if id == "" {
		return 0
	}
	return KeyOf([]byte(id))
}

// maxAttempts bounds the open pops of a queue that a client can repeat.
const maxAttempts = 1 << 13

// Message is an unfinished message. It takes 64 bytes. Callers only read it.
type Message struct {
	Offset codec.QueueOffset
	Key    Key
	// Pop is nil for a message that is held.
	Pop *Pop
	// Visible is when the consumer's time is over, on the caller's clock.
	Visible int64
	// Repeats counts the earlier deliveries, and Failures those that it has failed itself.
	Failures, Repeats int32

	next  *Message // of its key; the last one points to the first, and a finished one to none
	rank  int64    // in a heap, which has the first message of each key
	index int32

	Acked             bool
	suspended, locked bool
	changed           uint8 // isDelayed or isRenewed, after a change of Visible
}

// Delayed reports whether the delivery has had a Delay or Suspend.
func (m *Message) Delayed() bool { return m.changed == isDelayed }

// Queue is not safe for concurrent use.
type Queue struct {
	// Base is the offset from which on the Queue has seen all changes.
	Base, Next codec.QueueOffset
	// Whole means that the Queue began with the first change, so the group stood at Base then. It is not saved.
	Whole bool
	// Last is where the log has the last change.
	Last codec.PhyOffset
	// Origin is a change from which on a new replica learns all unfinished messages. mark replaces it once Floor reaches
	// markAt.
	Origin, mark codec.PhyOffset
	markAt       codec.QueueOffset

	list              []*Message // by offset; some may be finished, but not the first
	size, held, acked int
	keys              keySet // the last message of each
	// ready has the keys that can be delivered, by offset. locked has the others, by the time at which they can.
	ready, locked indexheap.Heap[*Message]
	attempts      map[Key][]codec.QueueOffset
}

// New returns an empty Queue that begins at an offset.
func New(at codec.QueueOffset) *Queue {
	return &Queue{Base: at, Next: at, attempts: map[Key][]codec.QueueOffset{}}
}

// Len counts the unfinished messages.
func (q *Queue) Len() int { return q.size }

// Held counts the messages that wait for a delivery.
func (q *Queue) Held() int { return q.held }

// Open counts the messages that are delivered and not acknowledged.
func (q *Queue) Open() int { return q.size - q.held - q.acked }

// Floor is the first offset that is not finished.
func (q *Queue) Floor() codec.QueueOffset {
	if len(q.list) == 0 {
		return q.Next
	}
	return q.list[0].Offset
}

// FirstUnacked is Floor, but passes over the messages that are acknowledged without being finished.
func (q *Queue) FirstUnacked() codec.QueueOffset {
	for m := range q.All {
		if !m.Acked {
			return m.Offset
		}
	}
	return q.Next
}

// Has reports whether a key has unfinished messages.
func (q *Queue) Has(k Key) bool { return q.keys.get(k) != nil }

// All yields the unfinished messages in order.
func (q *Queue) All(yield func(*Message) bool) {
	for _, m := range q.list {
		if !m.finished() && !yield(m) {
			return
		}
	}
}

// Find returns an unfinished message, or nil.
func (q *Queue) Find(at codec.QueueOffset) *Message {
	i, ok := slices.BinarySearchFunc(q.list, at, func(m *Message, at codec.QueueOffset) int {
		return cmp.Compare(m.Offset, at)
	})
	if !ok || q.list[i].finished() {
		return nil
	}
	return q.list[i]
}

func (m *Message) finished() bool { return m.next == nil }

// isSuspect reports whether a message's next delivery is at least its third, or the last that its group allows.
func (m *Message) isSuspect(retries int32) bool {
	return (m.Repeats > 0 || retries < 2) && m.Pop != nil && !m.suspended
}

// Postpone keeps the key of a message out of Pick for a while, on this replica only.
func (q *Queue) Postpone(at codec.QueueOffset, until int64) {
	if m := q.Find(at); m != nil {
		first := q.unrank(m.Key)
		if first.locked {
			until = max(until, first.rank)
		}
		first.locked, first.rank = true, until
		heap.Push(&q.locked, first)
	}
}

// IsFirst reports whether no earlier message of m's key is unfinished.
func (q *Queue) IsFirst(m *Message) bool { return q.keys.get(m.Key).next == m }

// IsFree reports whether m's key was free at the last call of Expire.
func (q *Queue) IsFree(m *Message) bool { return !q.keys.get(m.Key).next.locked }

// Later returns the next message of m's key, or nil.
func (m *Message) Later() *Message {
	if m.next.Offset <= m.Offset {
		return nil
	}
	return m.next
}

// Expire frees the keys whose time is over. It returns how many keys are free, and how many are not.
func (q *Queue) Expire(now int64) (ready, locked int) {
	for len(q.locked) > 0 && q.locked[0].rank <= now {
		m := heap.Pop(&q.locked).(*Message)
		m.locked, m.rank = false, int64(m.Offset)
		heap.Push(&q.ready, m)
	}
	return len(q.ready), len(q.locked)
}

// Pick lists the n oldest messages of the keys that are free. Any start of that list may be delivered. A key that keeps
// coming back goes alone, because the consumer that it stops would never come to the others. With oneKey, every key does.
func (q *Queue) Pick(n int, now int64, retries int32, oneKey bool) (offsets []codec.QueueOffset, alone bool) {
	if ready, _ := q.Expire(now); ready == 0 {
		return nil, false
	}
	alone = oneKey || q.ready[0].isSuspect(retries)
	candidates := append(make([]*Message, 0, 64), q.ready[0])
	for offsets = make([]codec.QueueOffset, 0, n); len(offsets) < n && len(candidates) > 0; {
		best := 0
		for i, m := range candidates {
			if m.Offset < candidates[best].Offset {
				best = i
			}
		}
		m := candidates[best]
		if !alone && m.isSuspect(retries) && q.IsFirst(m) {
			break
		}
		offsets, candidates = append(offsets, m.Offset), slices.Delete(candidates, best, best+1)
		if later := m.Later(); later != nil {
			candidates = append(candidates, later)
		}
		if i, end := int(m.index), len(q.ready); !alone && i < end && q.ready[i] == m {
			candidates = append(candidates, q.ready[min(2*i+1, end):min(2*i+3, end)]...)
		}
	}
	return offsets, alone
}

// HeldBy lists the unfinished messages that an attempt has taken.
func (q *Queue) HeldBy(attempt string) []codec.QueueOffset {
	return slices.Clone(q.attempts[AttemptOf(attempt)])
}

// Acknowledge returns the change that acknowledges delivered messages.
func (q *Queue) Acknowledge(messages []*Message) Change {
	c := Change{Op: Ack}
	for _, m := range messages {
		if !q.IsFirst(m) {
			c.Offsets = append(c.Offsets, m.Offset)
			continue
		}
		for ; m != nil && (m.Acked || slices.Contains(messages, m)); m = m.Later() {
			c.Finished = append(c.Finished, m.Offset)
		}
	}
	return c
}

// Remove returns the change that finishes messages without an ack, and the acknowledged ones that have waited only for
// those. offsets must ascend.
func (q *Queue) Remove(offsets []codec.QueueOffset) Change {
	c := Change{Op: Deliver, Finished: slices.Clone(offsets)}
	for _, at := range offsets {
		m := q.Find(at)
		if m == nil || !q.IsFirst(m) {
			continue
		}
		for m = m.Later(); m != nil; m = m.Later() {
			if _, listed := slices.BinarySearch(offsets, m.Offset); !listed && !m.Acked {
				break
			} else if !listed {
				c.Finished = append(c.Finished, m.Offset)
			}
		}
	}
	return c
}

// Rank implements indexheap.Item.
func (m *Message) Rank() int64 { return m.rank }

// SetIndex implements indexheap.Item.
func (m *Message) SetIndex(i int) { m.index = int32(i) }
