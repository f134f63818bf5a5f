package resets

import (
	"slices"

	"skylark/broker/pop"
	"skylark/codec"
)

// A queue of a static topic has its reset under the physical queue that takes new messages, on the broker that leads it.

// Earlier is added to the logical offsets from before the queue's last move, which puts them below the physical ones.
const Earlier codec.QueueOffset = -1 << 62

// Back has the logical offsets of a reset that takes a group to before its queue's last move.
type Back struct {
	// From is the group's last commit, or To if that is unknown.
	From, To codec.QueueOffset
}

// widen adds the earlier segments to the old offsets of a group that has committed nothing beyond the first physical one.
func (b *Back) widen(old span, first codec.QueueOffset, last *reset) span {
	if old.From > first {
		return old
	}
	if old.From = min(old.From, b.From+Earlier); old.To > first {
		return old
	}
	if old.To = old.From; last != nil && last.Logical != nil { // else the consumer's next pull shows how far it has fetched
		old.To = max(old.From, last.Old.To, last.ledFrom)
	}
	return old
}

// LeadsBack reports whether a reset of a queue concerns a client in its earlier segments too.
func (t *Table) LeadsBack(q pop.GroupQueue, c Client) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc([]string{"", c.ID, latecomers}, func(id string) bool {
		r := t.pending[reader{q, id}]
		return r != nil && r.Logical != nil
	})
}

// Advance shortens the way back of a reset that no consumer has heard of, since pops have moved the group on.
func (t *Table) Advance(q pop.GroupQueue, to codec.QueueOffset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.held(q); r != nil && !r.Heard && r.Logical != nil && to > r.target() {
		t.shorten(reader{GroupQueue: q}, r, to)
	}
}

// shorten has a reset lead back only to an offset, or not into the earlier segments at all. The caller holds mu.
func (t *Table) shorten(who reader, r *reset, to codec.QueueOffset) {
	shorter := *r
	if shorter.Logical = nil; to < 0 {
		shorter.Logical = new(to - Earlier)
	}
	t.set(who, &shorter)
}

// HandOn calls pass for each group that is owed a reset in a queue that this broker no longer leads. After that, the reset
// concerns only the physical queue.
func (t *Table) HandOn(topic string, queueID int32, pass func(group string) error) error {
	byGroup := map[string][]reader{}
	for who := range t.readers() {
		if who.Topic == topic && who.QueueID == queueID {
			byGroup[who.Group] = append(byGroup[who.Group], who)
		}
	}
	for group, readers := range byGroup {
		if slices.ContainsFunc(readers, t.isOwed) {
			if err := pass(group); err != nil {
				return err
			}
		}
		t.mu.Lock()
		for _, who := range readers {
			if r := t.pending[who]; r != nil {
				t.shorten(who, r, r.At)
			}
		}
		t.mu.Unlock()
	}
	return nil
}

// isOwed reports whether a known reader has not heard of its reset.
func (t *Table) isOwed(who reader) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.pending[who]
	return r != nil && who.clientID != latecomers && !r.Heard && t.counts(who, r)
}
