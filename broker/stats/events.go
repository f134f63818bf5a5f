package stats

import (
	"slices"
	"sync/atomic"
)

// Event is something that is counted for the metrics alone, with a value such as a size.
type Event uint8

// Events of a topic, and from DeadLetter on of a group in a topic.
const (
	SentNormal Event = iota // bytes, as the next three
	SentFIFO
	SentDelay
	SentTransaction
	Committed // seconds since the half message was born
	RolledBack
	TimerEnqueued // seconds until it is due
	TimerDequeued
	DeadLetter
	CheckPointWritten
	AckWritten
	CheckPointRead
	AckRead
	Revived
)

const numBounds = 6

var (
	sizeBounds   = [numBounds]int64{1 << 10, 4 << 10, 512 << 10, 1 << 20, 2 << 20, 4 << 20}
	commitBounds = [numBounds]int64{5, 60, 600, 3600, 12 * 3600, 24 * 3600}
	delayBounds  = [numBounds]int64{60, 600, 3600, 12 * 3600, 24 * 3600, 72 * 3600}
)

// Bounds returns the upper bounds of the event's buckets, which are Java's. The caller must not change them.
func (e Event) Bounds() []int64 {
	switch {
	case e <= SentTransaction:
		return sizeBounds[:]
	case e == Committed:
		return commitBounds[:]
	case e == TimerEnqueued:
		return delayBounds[:]
	}
	return nil
}

// Bucket returns the index of the bucket for a value.
func (e Event) Bucket(value int64) (i int) {
	for bounds := e.Bounds(); i < len(bounds) && value > bounds[i]; {
		i++
	}
	return i
}

// Distribution counts one event of a Series.
type Distribution struct {
	Event   Event
	Sum     atomic.Int64
	Buckets [numBounds + 1]atomic.Int64
	next    *Distribution
}

// Series is what the metrics show of a topic, or of a group in a topic. It lasts as long as their statistics.
type Series struct {
	Topic, Group string
	// Messages and Bytes are what the group got. They are nil for a topic.
	Messages, Bytes *Counter
	events          atomic.Pointer[Distribution]
}

// Observe counts one event. A nil Series counts nothing.
func (s *Series) Observe(e Event, value int64) {
	if s != nil {
		s.ObserveMany(e, e.Bucket(value), 1, max(value, 0))
	}
}

// ObserveMany counts n events of one bucket. It allocates only for the first event of a kind.
func (s *Series) ObserveMany(e Event, bucket int, n, sum int64) {
	for {
		head := s.events.Load()
		for d := head; d != nil; d = d.next {
			if d.Event == e {
				d.Buckets[bucket].Add(n)
				d.Sum.Add(sum)
				return
			}
		}
		s.events.CompareAndSwap(head, &Distribution{Event: e, next: head})
	}
}

// Events yields the events that have occurred.
func (s *Series) Events(yield func(*Distribution) bool) {
	for d := s.events.Load(); d != nil && yield(d); {
		d = d.next
	}
}

// Series returns the topic's series.
func (p *TopicPut) Series() *Series {
	p.once.Do(p.init)
	return p.series
}

// Series returns the series of the group in the topic.
func (g *GroupGet) Series() *Series { return &g.series }

// AllSeries yields the series, for the most part in the order of their creation.
func (m *Manager) AllSeries(yield func(*Series) bool) {
	m.mu.Lock()
	items := slices.Clone(m.all)
	m.mu.Unlock()
	for _, it := range items {
		if s := it.series.Load(); s != nil && !yield(s) {
			return
		}
	}
}

// topicSeries finds or makes a topic's series, which hangs on its counter of messages.
func (m *Manager) topicSeries(topic string) *Series {
	m.mu.Lock()
	defer m.mu.Unlock()
	it := m.item(TopicPutNums, topic, topic, "")
	if it.series.Load() == nil {
		it.series.Store(&Series{Topic: topic})
	}
	return it.series.Load()
}
