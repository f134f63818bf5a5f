// Package passedover counts the messages that a group misses while its members have different filters: one member's filter
// moves the group over a message that only another member wants.
package passedover

import (
	"encoding/json"
	"log/slog"
	"maps"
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

	file            persist.JSONTable[json.RawMessage]
	unshared        tablelog.Dirty[pop.GroupQueue]
	unsharedFilters tablelog.Dirty[groupFilter]

	mu      sync.Mutex
	queues  map[pop.GroupQueue]*tally
	pending map[pendingKey]*tally
	filters map[groupFilter]time.Time // when each was last seen beside another
}

type tally struct {
	count   int64
	offsets []codec.QueueOffset // the first ones, and at least one
	last    codec.QueueOffset
	logEnd  codec.PhyOffset // when the first was counted
	at      time.Time       // when the last was
}

// Watches reports whether Note may have to read. It does not wait.
func (t *Tracker) Watches(group, topic string) bool {
	members, recent := t.variants(group, topic)
	return members != nil || recent != nil
}

// variants returns the filters of a group's heartbeats and those of its recent pops, each only if they differ.
func (t *Tracker) variants(group, topic string) (members, recent []*conn.Subscription) {
	if t == nil {
		return nil, nil
	}
	c := t.Consumers.Get(group)
	if c != nil && c.Broadcasting() {
		return nil, nil
	}
	topic = codec.NormalTopicOf(topic, group)
	return c.Variants(topic), t.Consumers.RecentFilters(group, topic)
}

// Note is told that a member has read the offsets [from, to) with its own filter. It may wait for the disk.
func (t *Tracker) Note(q pop.GroupQueue, own store.MessageFilter, from, to codec.QueueOffset) {
	members, recent := t.variants(q.Group, q.Topic)
	if members == nil && recent == nil {
		return
	}
	s := search{topic: q.Topic, own: own, members: members, recent: recent, from: from, to: to,
		pending: map[*conn.Subscription][]codec.QueueOffset{}}
	before := t.counted(q, 0)
	if s.run(t.Store, q.QueueID); len(s.found) > 0 && t.add(q, s.found) {
		t.warn(q, s.found[0])
	}
	for filter, offsets := range s.pending {
		if !t.suspect(q, filter, offsets) && t.add(q, offsets) { // a false alert is better than a silent loss
			t.warn(q, offsets[0])
		}
	}
	// After a crash, pops go on from the log and not from the saved offsets. The reset must still begin early enough.
	if now := t.counted(q, 0); now != nil && (before == nil || now.First < before.First) {
		t.Save()
	}
}

func (t *Tracker) warn(q pop.GroupQueue, first codec.QueueOffset) {
	t.Log.Warn("a member has passed over messages that another one wants; move the group back to this offset once they agree",
		"group", q.Group, "topic", q.Topic, "queueId", q.QueueID, "offset", int64(first))
}

func (t *Tracker) add(q pop.GroupQueue, offsets []codec.QueueOffset) (first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.update(q, func(c *tally) { c.add(offsets, t.Clock.Now()) })
}

// update changes the tally of a queue, and reports whether it is new. The caller holds mu.
func (t *Tracker) update(q pop.GroupQueue, change func(*tally)) (first bool) {
	c := t.queues[q]
	if first = c == nil || t.expired(q, c); first {
		c = t.newTally()
		if t.drop(t.expired); len(t.queues) >= maxQueues {
			return true
		}
	}
	change(c)
	t.set(q, c)
	return first
}

func (t *Tracker) newTally() *tally { return &tally{last: -1, logEnd: t.Store.MaxPhyOffset()} }

func (c *tally) add(offsets []codec.QueueOffset, now time.Time) {
	for _, at := range offsets {
		i, known := slices.BinarySearch(c.offsets, at)
		unlisted := i == maxOffsets || i == len(c.offsets) && c.count > int64(i)
		if known || unlisted && at <= c.last { // a pull can be repeated
			continue
		}
		if !unlisted {
			c.offsets = slices.Insert(c.offsets[:min(len(c.offsets), maxOffsets-1)], i, at)
		}
		c.count, c.last, c.at = c.count+1, max(c.last, at), now
	}
}

// cut forgets the messages from an offset on, and reports whether any are left.
func (c *tally) cut(to codec.QueueOffset) bool {
	i, _ := slices.BinarySearch(c.offsets, to)
	switch {
	case i == 0:
		return false
	case i < len(c.offsets):
		c.offsets, c.count, c.last = c.offsets[:i], int64(i), c.offsets[i-1]
	case to <= c.last: // the offsets in between are not listed, so the count becomes an upper bound
		c.count, c.last = min(c.count, int64(i)+int64(to-1-c.offsets[i-1])), to-1
	}
	return true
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

// Of returns what a group has passed over in a queue from an offset on, or nil. It leaves out the messages that have
// expired, since a reset to those is refused. It may wait for the disk.
func (t *Tracker) Of(q pop.GroupQueue, from codec.QueueOffset) *insight.PassedOver {
	if t == nil || t.counted(q, from) == nil {
		return nil
	}
	return t.counted(q, max(from, t.Store.MinOffset(q.Topic, q.QueueID)))
}

func (t *Tracker) counted(q pop.GroupQueue, from codec.QueueOffset) *insight.PassedOver {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.queues[q]
	if c == nil || from > c.last || t.expired(q, c) {
		return nil
	}
	i, _ := slices.BinarySearch(c.offsets, from)
	if i == len(c.offsets) {
		return &insight.PassedOver{Count: min(c.count-int64(i), int64(c.last-from)+1), First: from, Estimated: true}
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
	maps.DeleteFunc(t.pending, func(d pendingKey, c *tally) bool { return d.GroupQueue == q && !c.cut(to) })
	if c := t.queues[q]; c != nil && to <= c.last {
		if !c.cut(to) {
			c = nil
		}
		t.set(q, c)
	}
}

// Forget drops the counts of a deleted group.
func (t *Tracker) Forget(group string) {
	if t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.drop(func(q pop.GroupQueue, _ *tally) bool { return q.Group == group })
		maps.DeleteFunc(t.pending, func(d pendingKey, _ *tally) bool { return d.Group == group })
	}
}
