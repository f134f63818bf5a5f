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
	// From is the group's last commit, or negative if that is unknown.
	From, To codec.QueueOffset
}

// widen adds the earlier segments to the old offsets of a group that has committed nothing beyond the first physical one.
func (b *Back) widen(old span, first codec.QueueOffset, last *reset) span {
	if old.From > first {
		return old
	}
	if b.From < 0 { // it can be anywhere in them, even beyond what the consumer has fetched, if the queue moved during a replay
		return span{min(old.From, b.To+Earlier), max(old.To, first)}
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

// Advance shortens the way back of a reset that no consumer has heard of, since pops have moved the group on. One that they
// have passed is removed, or it would count again when a commit in an earlier segment takes the group back to its offset.
func (t *Table) Advance(q pop.GroupQueue, to codec.QueueOffset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.held(q); r == nil && t.pending[reader{GroupQueue: q}] != nil {
		t.set(reader{GroupQueue: q}, nil)
	} else if r != nil && !r.Heard && r.Logical != nil && to > r.target() {
		shorter := *r
		if shorter.Logical = nil; to < 0 {
			shorter.Logical = new(to - Earlier)
		}
		t.set(reader{GroupQueue: q}, &shorter)
	}
}

// End takes the mark of a clustering group's reset and removes its entry, which would count again after a restart. It
// reports whether there was one.
func (t *Table) End(q pop.GroupQueue) (ended bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.offsets.TakeReset(q.Topic, q.Group, q.QueueID)
	if ended = t.pending[reader{GroupQueue: q}] != nil; ended {
		t.set(reader{GroupQueue: q}, nil)
	}
	return ended
}

// Owed returns the groups that are owed a reset in a queue.
func (t *Table) Owed(topic string, queueID int32) (groups []string) {
	for who := range t.readers() {
		if who.Topic == topic && who.QueueID == queueID && t.isOwed(who) {
			groups = append(groups, who.Group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// HandOn forgets a group's reset in a queue once pass has given it to the broker of the next segment.
func (t *Table) HandOn(q pop.GroupQueue, pass func() error) error {
	version := t.Version()
	if err := pass(); err != nil {
		return err
	}
	for who := range t.readers() {
		t.mu.Lock()
		if r := t.pending[who]; who.GroupQueue == q && r != nil && r.version <= version { // else it is a newer reset
			t.set(who, nil)
		}
		t.mu.Unlock()
	}
	return t.Save()
}

// isOwed reports whether a known reader has not heard of its reset, or is a lite pull consumer that may not have polled.
func (t *Table) isOwed(who reader) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.pending[who]
	return r != nil && who.clientID != latecomers && (!r.Heard || r.Lite != nil) && t.counts(who, r)
}
