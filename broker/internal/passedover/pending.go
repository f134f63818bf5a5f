package passedover

import (
	"maps"

	"skylark/broker/conn"
	"skylark/broker/pop"
	"skylark/codec"
)

// maxPending bounds the memory of the pending counts to 8 MiB.
const maxPending = 1024

// pendingKey stands for the skipped messages of a queue that only a filter of a recent pop or of the last master wants. Its
// consumer may have changed its filter or left, so they count only once that filter returns. They are neither saved nor
// replicated.
type pendingKey struct {
	pop.GroupQueue
	filter *conn.Subscription
}

func (t *Tracker) lapsed(d pendingKey, c *tally) bool {
	return t.Clock.Now().Sub(c.at) > conn.ExpiredTimeout || t.expired(d.GroupQueue, c)
}

// suspect keeps some offsets as pending, and reports whether there was room.
func (t *Tracker) suspect(q pop.GroupQueue, filter *conn.Subscription, offsets []codec.QueueOffset) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := pendingKey{q, filter}
	c := t.pending[d]
	if c == nil || t.lapsed(d, c) {
		if maps.DeleteFunc(t.pending, t.lapsed); len(t.pending) >= maxPending {
			return false
		}
		if t.pending == nil {
			t.pending = map[pendingKey]*tally{}
		}
		c = t.newTally()
		t.pending[d] = c
	}
	c.add(offsets, t.Clock.Now())
	topic := codec.NormalTopicOf(q.Topic, q.Group)
	t.Consumers.OnReturn(q.Group, topic, filter, func() {
		for q, first := range t.confirm(q.Group, topic, filter) {
			t.warn(q, first)
		}
	})
	return true
}

// confirm counts what is pending for a filter that is still in use. It returns the first offset of each queue that had
// no count.
func (t *Tracker) confirm(group, topic string, filter *conn.Subscription) map[pop.GroupQueue]codec.QueueOffset {
	t.mu.Lock()
	defer t.mu.Unlock()
	fresh := map[pop.GroupQueue]codec.QueueOffset{}
	for d, skipped := range t.pending {
		if d.filter != filter || d.Group != group || codec.NormalTopicOf(d.Topic, group) != topic {
			continue
		}
		delete(t.pending, d)
		if !t.lapsed(d, skipped) && t.update(d.GroupQueue, func(c *tally) {
			if c.add(skipped.offsets, t.Clock.Now()); skipped.last > c.last { // the rest is not listed
				c.count += min(skipped.count-int64(len(skipped.offsets)), int64(skipped.last-c.last))
				c.last, c.at = skipped.last, t.Clock.Now()
			}
		}) {
			fresh[d.GroupQueue] = skipped.offsets[0]
		}
	}
	return fresh
}
