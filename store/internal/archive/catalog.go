package archive

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"skylark/store/internal/base"
)

// span is the part [From, To) of a segment's offsets that no higher generation hides.
type span struct {
	base.Range
	*segment
}

// layout is the segments of one queue.
type layout struct {
	all     []*segment // by generation
	spans   []span     // by offset
	deleted int64      // segments that end here in the log, or before, belong to a deleted topic and have no span
}

// byGeneration puts missing segments first, so that they hide no other.
func byGeneration(a, b *segment) int {
	switch {
	case a.missing == b.missing:
		return cmp.Or(cmp.Compare(a.generation, b.generation), cmp.Compare(a.next, b.next))
	case a.missing:
		return -1
	}
	return 1
}

// search is the index of the first span that ends behind an offset.
func (l *layout) search(offset int64) int {
	return sort.Search(len(l.spans), func(i int) bool { return l.spans[i].To > offset })
}

// overlay puts a segment on top of the spans.
func (l *layout) overlay(s *segment) {
	if s.endPhy <= l.deleted {
		return
	}
	i, j := l.search(s.first), l.search(s.next)
	with := make([]span, 0, 2)
	if i < len(l.spans) && l.spans[i].From < s.first {
		with = append(with, span{base.Range{From: l.spans[i].From, To: s.first}, l.spans[i].segment})
	}
	if j < len(l.spans) {
		l.spans[j].From = max(l.spans[j].From, s.next)
	}
	l.spans = slices.Replace(l.spans, i, j, append(with, span{base.Range{From: s.first, To: s.next}, s})...)
}

func (l *layout) rebuild() {
	slices.SortFunc(l.all, byGeneration)
	l.spans = l.spans[:0]
	for _, s := range l.all {
		l.overlay(s)
	}
}

// catalog is what the bucket is known to hold. Its lock is never held across I/O.
type catalog struct {
	deletedBefore func(topic string) int64
	filled        atomic.Bool // it has had a segment

	mu         sync.Mutex
	queues     map[base.QueueKey]*layout
	generation int64 // the highest
}

// layout returns nil for a queue without segments. The caller holds mu.
func (c *catalog) layout(k base.QueueKey) *layout {
	l := c.queues[k]
	if deleted := c.deletedBefore(k.Topic); l != nil && l.deleted != deleted {
		l.deleted = deleted
		l.rebuild()
	}
	return l
}

// replace takes the result of a listing.
func (c *catalog) replace(segments []*segment) {
	queues, generation := map[base.QueueKey]*layout{}, int64(0)
	for _, s := range segments {
		if queues[s.QueueKey] == nil {
			queues[s.QueueKey] = &layout{}
		}
		l := queues[s.QueueKey]
		l.all, generation = append(l.all, s), max(generation, s.generation)
	}
	for _, l := range queues {
		l.rebuild()
		c.filled.Store(true)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queues, c.generation = queues, max(c.generation, generation)
}

func (c *catalog) nextGeneration(atLeast int64) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.generation = max(c.generation+1, atLeast)
	return c.generation
}

// add enters segments of one queue.
func (c *catalog) add(segments ...*segment) {
	if len(segments) == 0 {
		return
	}
	c.filled.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	s := segments[0]
	if c.queues[s.QueueKey] == nil {
		c.queues[s.QueueKey] = &layout{}
	}
	l := c.layout(s.QueueKey)
	if n := len(l.all); len(segments) == 1 && (n == 0 || byGeneration(l.all[n-1], s) < 0) {
		l.all = append(l.all, s)
		l.overlay(s)
		return
	}
	l.all = append(slices.DeleteFunc(l.all, func(old *segment) bool { return *old == *s }), segments...)
	l.rebuild()
}

// take removes and returns the segments of a queue that drop selects.
func (c *catalog) take(k base.QueueKey, drop func(s *segment, visible bool) bool) (taken []*segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, changed := c.layout(k), false
	if l == nil {
		return nil
	}
	l.all = slices.DeleteFunc(l.all, func(s *segment) bool {
		visible := false
		for i := l.search(s.first); i < len(l.spans) && l.spans[i].From < s.next && !visible; i++ {
			visible = l.spans[i].segment == s
		}
		if !drop(s, visible) {
			return false
		}
		taken, changed = append(taken, s), changed || visible
		return true
	})
	if changed {
		l.rebuild()
	}
	if len(l.all) == 0 {
		delete(c.queues, k)
	}
	return taken
}

// from returns the first span that ends behind an offset.
func (c *catalog) from(k base.QueueKey, offset int64) (span, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.layout(k); l != nil {
		if i := l.search(offset); i < len(l.spans) {
			return l.spans[i], true
		}
	}
	return span{}, false
}

// spans returns those of a queue, cut off at an offset.
func (c *catalog) spans(k base.QueueKey, end int64) []span {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.layout(k)
	if l == nil {
		return nil
	}
	i := l.search(end)
	spans := slices.Clone(l.spans[:i])
	if i < len(l.spans) && l.spans[i].From < end {
		spans = append(spans, l.spans[i])
		spans[i].To = end
	}
	return spans
}

// everySpan returns the spans of all queues, in order.
func (c *catalog) everySpan() (spans []span) {
	for _, k := range slices.SortedFunc(slices.Values(c.keys()), compareKeys) {
		spans = append(spans, c.spans(k, math.MaxInt64)...)
	}
	return spans
}

// gapFrom is the first offset from one on that no span has.
func (c *catalog) gapFrom(k base.QueueKey, offset int64) int64 {
	for {
		sp, ok := c.from(k, offset)
		if !ok || sp.From > offset {
			return offset
		}
		offset = sp.To
	}
}

// holes returns the parts of r that no span has. The segments that ignore selects do not count; it may be nil.
func (c *catalog) holes(k base.QueueKey, r base.Range, ignore func(*segment) bool) (holes []base.Range) {
	for r.From < r.To {
		sp, ok := c.from(k, r.From)
		end := min(sp.To, r.To)
		switch {
		case !ok:
			return append(holes, r)
		case sp.From > r.From:
			end = min(sp.From, r.To)
			fallthrough
		case ignore != nil && ignore(sp.segment):
			holes = append(holes, base.Range{From: r.From, To: end})
		}
		r.From = end
	}
	return holes
}

// find returns the visible segment that has the name of s, or nil.
func (c *catalog) find(s *segment) *segment {
	for sp, ok := c.from(s.QueueKey, s.first); ok && sp.From < s.next; sp, ok = c.from(s.QueueKey, sp.To) {
		if sp.name() == s.name() {
			return sp.segment
		}
	}
	return nil
}

// copiesOf returns the segments that should have the same bytes as s, hidden or not.
func (c *catalog) copiesOf(s *segment) []*segment {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.layout(s.QueueKey); l != nil {
		return slices.DeleteFunc(slices.Clone(l.all), func(other *segment) bool { return !other.sameContent(s) })
	}
	return nil
}

func (c *catalog) keys() []base.QueueKey {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.queues))
}

// oldest is the least log offset of all segments.
func (c *catalog) oldest() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	oldest := int64(math.MaxInt64)
	for _, l := range c.queues {
		for _, s := range l.all {
			oldest = min(oldest, s.firstPhy)
		}
	}
	return oldest
}
