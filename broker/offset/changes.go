package offset

import (
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/internal/lightname"
	"skylark/internal/tablelog"
)

// changeList lists the pairs that have changed in the current round, each once. It lists nothing until it is started.
type changeList struct {
	round atomic.Int64 // 0 before start, like the mark of a pair that was never listed
	mu    sync.Mutex
	pairs []*queues
	added func()
}

// start begins the first round. added is called for each pair that is listed, with mu held.
func (l *changeList) start(added func()) {
	l.added = added
	l.round.CompareAndSwap(0, 1)
}

// note is called after a change of q. mark holds the round in which this list took q last. Only the first call of a round
// takes a lock.
func (l *changeList) note(q *queues, mark *atomic.Int64) {
	if mark.Load() != l.round.Load() {
		l.add(q, mark)
	}
}

func (l *changeList) add(q *queues, mark *atomic.Int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if round := l.round.Load(); mark.Load() != round {
		l.pairs = append(l.pairs, q)
		l.added() // first, because whoever finds the mark relies on it
		mark.Store(round)
	}
}

// take ends the round and returns its pairs.
func (l *changeList) take() []*queues {
	l.mu.Lock()
	defer l.mu.Unlock()
	pairs := l.pairs
	if len(pairs) > 0 {
		l.pairs = make([]*queues, 0, len(pairs))
		l.round.Add(1)
	}
	return pairs
}

// changed is called after an offset of q was set.
func (m *Manager) changed(q *queues) {
	m.uncollected.note(q, &q.uncollected)
	m.commits.Add(1)
	m.unshared.note(q, &q.unshared)
}

// collect hands the keys of the changed pairs to the next save and to the feed; saving is held.
func (m *Manager) collect() {
	pairs := m.uncollected.take()
	for _, q := range pairs {
		m.unsaved[q.key] = true
	}
	m.feed.Note(keysOf(slices.Values(pairs)))
}

// Changes returns the next page of offsets that changed after a mark.
func (m *Manager) Changes(mark string) tablelog.Page[tablelog.Offsets] {
	m.saving.Lock()
	defer m.saving.Unlock()
	if !tablelog.Continues(mark) { // else busy consumers would keep a reader from ever reaching the last page
		m.collect()
	}
	p := tablelog.Read(&m.feed, mark, m.entry)
	p.Changes.DataVersion = m.version
	return p
}

func (m *Manager) allPairs(yield func(*queues) bool) {
	for _, topics := range m.byGroup.Rows.All() {
		for _, q := range topics.All() {
			if !yield(q) {
				return
			}
		}
	}
}

func keysOf(pairs iter.Seq[*queues]) iter.Seq[string] {
	return func(yield func(string) bool) { pairs(func(q *queues) bool { return yield(q.key) }) }
}

// offsetBytes is about the size of one offset as JSON.
const offsetBytes = 16

func (m *Manager) entry(key string) (tablelog.Offsets, int) {
	topic, group, _ := lightname.SplitKey(key)
	offsets := m.Offsets(group, topic)
	return offsets, offsetBytes * len(offsets)
}
