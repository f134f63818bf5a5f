// Package passedover counts the messages that a group misses while its members have different filters: one member's filter
// moves the group over a message that only another member wants.
package passedover

import (
	"encoding/json"
	"log/slog"
	"slices"
	"sync"
	"time"

	"skylark/broker/conn"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/persist"
	"skylark/internal/shared/insight"
	"skylark/internal/tablelog"
	"skylark/store"
)

const (
	// keptFor is how long a queue is reported after its last such message, unless the group is reset.
	keptFor = 24 * time.Hour
	// maxQueues and maxOffsets bound the memory to 32 MiB. Further offsets are only counted, and further queues only logged.
	maxQueues, maxOffsets = 4096, 1024
)

// Tracker keeps the counts, as a tablelog.Shared. Its exported fields must be set; a nil Tracker counts nothing.
type Tracker struct {
	Store     *store.MessageStore
	Consumers *conn.ConsumerManager
	Clock     clock.Clock
	Log       *slog.Logger

	file     persist.JSONTable[json.RawMessage]
	unshared tablelog.Dirty[pop.GroupQueue]

	mu     sync.Mutex
	queues map[pop.GroupQueue]*tally
}

type tally struct {
	count   int64
	offsets []codec.QueueOffset // the first ones, and at least one
	last    codec.QueueOffset
	logEnd  codec.PhyOffset // when the first was counted
	at      time.Time       // when the last was
}

// Watches reports whether Note may have to read. It does not wait.
func (t *Tracker) Watches(group, topic string) bool { return t.variants(group, topic) != nil }

func (t *Tracker) variants(group, topic string) []*conn.Subscription {
	if t == nil {
		return nil
	}
	if members := t.Consumers.Get(group); members != nil && !members.Broadcasting() {
		return members.Variants(codec.NormalTopicOf(topic, group))
	}
	return nil
}

// Note is told that a member has read the offsets [from, to) with its own filter. It may wait for the disk.
func (t *Tracker) Note(q pop.GroupQueue, own store.MessageFilter, from, to codec.QueueOffset) {
	others := t.variants(q.Group, q.Topic)
	if others == nil {
		return
	}
	s := search{topic: q.Topic, own: own, others: others, from: from, to: to}
	if s.run(t.Store, q.QueueID); len(s.found) > 0 && t.add(q, s.found) {
		t.Log.Warn("a member has passed over messages that another one wants; move the group back to this offset once they agree",
			"group", q.Group, "topic", q.Topic, "queueId", q.QueueID, "offset", int64(s.found[0]))
	}
}

func (t *Tracker) add(q pop.GroupQueue, offsets []codec.QueueOffset) (first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.queues[q]
	if first = c == nil || t.expired(q, c); first {
		c = &tally{last: -1, logEnd: t.Store.MaxPhyOffset()}
		if t.drop(t.expired); len(t.queues) >= maxQueues {
			return true
		}
	}
	for _, at := range offsets {
		i, known := slices.BinarySearch(c.offsets, at)
		unlisted := i == maxOffsets || i == len(c.offsets) && c.count > int64(i)
		if known || unlisted && at <= c.last { // a pull can be repeated
			continue
		}
		if !unlisted {
			c.offsets = slices.Insert(c.offsets[:min(len(c.offsets), maxOffsets-1)], i, at)
		}
		c.count, c.last, c.at = c.count+1, max(c.last, at), t.Clock.Now()
	}
	t.set(q, c)
	return first
}

// drop removes some tallies. The caller holds mu.
func (t *Tracker) drop(match func(pop.GroupQueue, *tally) bool) {
	for q, c := range t.queues {
		if match(q, c) {
			t.set(q, nil)
		}
	}
}

func (t *Tracker) expired(q pop.GroupQueue, c *tally) bool {
	return t.Clock.Now().Sub(c.at) > keptFor || c.logEnd <= t.Store.DeletedBefore(q.Topic)
}

// Of returns what a group has passed over in a queue from an offset on, or nil.
func (t *Tracker) Of(q pop.GroupQueue, from codec.QueueOffset) *insight.PassedOver {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.queues[q]
	if c == nil || from > c.last || t.expired(q, c) {
		return nil
	}
	i, _ := slices.BinarySearch(c.offsets, from)
	if i == len(c.offsets) {
		return &insight.PassedOver{Count: c.count - int64(i), First: from, Estimated: true}
	}
	return &insight.PassedOver{Count: c.count - int64(i), First: c.offsets[i]}
}

// Reset forgets the messages that a group reads again from an offset on.
func (t *Tracker) Reset(q pop.GroupQueue, to codec.QueueOffset) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.queues[q]
	if c == nil {
		return
	}
	if i, _ := slices.BinarySearch(c.offsets, to); i == 0 {
		t.set(q, nil)
	} else if i < len(c.offsets) {
		c.offsets, c.count, c.last = c.offsets[:i], int64(i), c.offsets[i-1]
		t.set(q, c)
	} else if to <= c.last { // the offsets in between are not listed, so the count becomes an upper bound
		c.count, c.last = min(c.count, int64(i)+int64(to-1-c.offsets[i-1])), to-1
		t.set(q, c)
	}
}

// Forget drops the counts of a deleted group.
func (t *Tracker) Forget(group string) {
	if t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.drop(func(q pop.GroupQueue, _ *tally) bool { return q.Group == group })
	}
}
