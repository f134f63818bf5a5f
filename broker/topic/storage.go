package topic

import (
	"cmp"

	"skylark/codec"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
)

type delta = tablelog.Delta[tablelog.Topic]

// Load reads topics.json and its journal. Damage of file and backup is ErrDamaged of package persist; system topics stay.
func (m *Manager) Load() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	table, err := tablelog.Open(&m.journal, tablelog.TopicsOf)
	if table == nil {
		return err
	}
	m.table.Grow(table.Len())
	for name, c := range table.Set {
		// Nobody could change a system topic but the options, and these count: Java goes on with what the file says, so that
		// a new defaultTopicQueueNums or autoCreateTopicEnable has no effect.
		if c == nil || m.table.Get(name) != nil && m.o.ValidateSystemTopic && name != codec.BenchmarkTopic {
			continue
		}
		if c.TopicName = name; len(c.Attributes) == 0 {
			c.Attributes = nil // saves a map
		}
		m.set(name, m.make(*c))
	}
	if !m.o.AutoCreateTopicEnable {
		m.set(codec.AutoCreateTopicKey, nil)
	}
	m.version = cmp.Or(table.DataVersion, m.version)
	return err
}

// set enters a topic, or with nil removes it.
func (m *Manager) set(name string, t *Topic) {
	if old := m.table.Get(name); old != nil && !old.System {
		m.usage.add(&old.Config, -1)
	}
	if t != nil && !t.System {
		m.usage.add(&t.Config, 1)
	}
	m.table.Set(name, t)
}

// publish is commit with the next version.
func (m *Manager) publish(d *delta) error {
	d.DataVersion = m.version.Next(m.o.Clock.Millis(), m.version.StateVersion)
	return m.commit(d)
}

// commit writes a change and then puts it in force; mu is held. On an error nothing has changed.
func (m *Manager) commit(d *delta) error {
	if err := m.journal.Save(d, m.Len(), m.writer(d)); err != nil {
		return err
	}
	for _, name := range d.Deleted {
		m.set(name, nil)
	}
	for name, c := range d.Set {
		m.set(name, m.make(*c))
	}
	m.version = d.DataVersion
	m.feed.Note(d.Keys)
	for name := range d.Keys {
		m.dirty.Add(name)
	}
	m.dirty.Add(tablelog.VersionKey)
	return nil
}

// writer writes the table as it is after d.
func (m *Manager) writer(d *delta) tablelog.WriteFunc {
	return func(both bool) error {
		table := m.whole()
		table.Apply(d)
		return persist.SaveChecked(m.journal.FS, m.journal.File, tablelog.WrapTopics(table), both)
	}
}

func (m *Manager) whole() *delta {
	d := &delta{Set: make(map[string]tablelog.Topic, m.Len())}
	for name, t := range m.table.All() {
		d.Set[name] = new(t.Config)
	}
	return d
}

// Persist writes the whole table to topics.json.
func (m *Manager) Persist() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.journal.Compact(m.version, m.writer(&delta{DataVersion: m.version}))
}

// Compact is Persist if topics.json lacks changes, which are then in its journal, or has a flipped bit.
func (m *Manager) Compact() error {
	m.mu.Lock()
	pending := m.journal.Pending() || persist.HasFlippedBit(m.journal.FS, m.journal.File)
	m.mu.Unlock()
	if !pending {
		return nil
	}
	return m.Persist()
}

// Changes returns the next page of topics that changed after a mark.
func (m *Manager) Changes(mark string) tablelog.Page[tablelog.Topic] {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := tablelog.Read(&m.feed, mark, m.entry)
	p.Changes.DataVersion = m.version
	return p
}

// entryBytes is about the size of a topic as JSON, without its name.
const entryBytes = 150

func (m *Manager) entry(name string) (tablelog.Topic, int) {
	if t := m.table.Get(name); t != nil {
		return new(t.Config), entryBytes + len(name)
	}
	return nil, 0
}
