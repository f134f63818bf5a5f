package offset

import (
	"slices"
	"sync"
	"sync/atomic"

	"skylark/internal/tablelog"
)

// changes lists the pairs that have changed in the current round.
type changes struct {
	round atomic.Int64
	mu    sync.Mutex
	keys  []string
}

// changed is called after an offset of q was set. Only the first call of a round takes a lock.
func (m *Manager) changed(q *queues) {
	if c := &m.changes; q.listed.Load() != c.round.Load()+1 {
		c.mu.Lock()
		c.keys = append(c.keys, q.key)
		q.listed.Store(c.round.Load() + 1)
		c.mu.Unlock()
	}
	m.commits.Add(1)
	m.unshared.note(q)
}

// collect ends the round and hands its keys to the next save and to the feed; saving is held.
func (m *Manager) collect() {
	c := &m.changes
	c.mu.Lock()
	keys := c.keys
	c.keys = make([]string, 0, len(keys))
	c.round.Add(1)
	c.mu.Unlock()
	for _, key := range keys {
		m.unsaved[key] = true
	}
	m.feed.Note(slices.Values(keys))
}

// Changes returns the next page of offsets that changed after a mark.
func (m *Manager) Changes(mark string) tablelog.Page[tablelog.Offsets] {
	m.saving.Lock()
	defer m.saving.Unlock()
	if !tablelog.Continues(mark) { // else busy consumers would keep a reader from ever reaching the last page
		m.collect()
	}
	p := m.feed.Read(mark)
	p.Changes.DataVersion = m.version
	return p
}

func (m *Manager) keys(yield func(string) bool) {
	for _, topics := range m.byGroup.Rows.All() {
		for _, q := range topics.All() {
			if !yield(q.key) {
				return
			}
		}
	}
}

// offsetBytes is about the size of one offset as JSON.
const offsetBytes = 16

func (m *Manager) entry(key string) (tablelog.Offsets, int) {
	topic, group, _ := parseKey(key)
	offsets := m.Offsets(group, topic)
	return offsets, offsetBytes * len(offsets)
}
