package offset

import (
	"cmp"
	"path"

	"skylark/codec/body"
	"skylark/internal/lightname"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
)

type delta = tablelog.Delta[tablelog.Offsets]

func (m *Manager) file() string {
	if m.o.EnableLmq {
		return path.Join(m.o.ConfigDir, tablelog.LightOffsetsFile)
	}
	return m.plainFile()
}

func (m *Manager) plainFile() string { return path.Join(m.o.ConfigDir, tablelog.OffsetsFile) }

// Load reads the offsets. It is called before anything else. With EnableLmq for the first time it reads consumerOffset.json:
// Java's broker forgets it then.
func (m *Manager) Load() error {
	table, err := tablelog.Open(&m.journal, tablelog.OffsetsOf)
	if persist.HasFlippedBit(m.o.FS, m.file()) {
		m.commits.Add(1) // so that the file is written again
	}
	moved := err == nil && table.Set == nil && table.DataVersion == body.DataVersion{} && m.o.EnableLmq
	if moved {
		table, err = tablelog.Open(&tablelog.Journal{FS: m.o.FS, Log: m.o.Log, File: m.plainFile()},
			tablelog.OffsetsOf)
	}
	if table == nil {
		return err
	}
	for key, offsets := range table.Set {
		topic, group, ok := lightname.SplitKey(key)
		if !ok {
			m.o.Log.Warn("consumer offsets of an unreadable key are left out", "file", m.file(), "key", key)
			continue
		}
		q := m.add(group, topic)
		for id, at := range offsets {
			if c := q.make(id); c != nil && at >= 0 {
				c.committed.Store(int64(at))
			} else {
				m.o.Log.Warn("consumer offset is left out", "file", m.file(), "key", key, "queueId", id, "offset", at)
			}
		}
		if moved || m.commits.Load() > 0 { // the file lacks them, or was corrected
			m.unsaved[key] = true
		}
	}
	m.version = cmp.Or(table.DataVersion, m.version)
	return err
}

func (m *Manager) whole(v body.DataVersion) *delta {
	d := &delta{DataVersion: v}
	for key := range keysOf(m.allPairs) {
		if offsets, size := m.entry(key); size > 0 {
			d.Put(key, offsets)
		}
	}
	return d
}

// Save makes the offsets durable if any has changed. Those of a large table go to a journal.
func (m *Manager) Save() error {
	m.saving.Lock()
	defer m.saving.Unlock()
	return m.saveChanges()
}

// Persist is Save after which consumerOffset.json is complete.
func (m *Manager) Persist() error {
	m.saving.Lock()
	defer m.saving.Unlock()
	if err := m.saveChanges(); err != nil || !m.journal.Pending() {
		return err
	}
	return m.journal.Compact(m.version, m.writer(m.version))
}

func (m *Manager) saveChanges() error {
	now := m.commits.Load()
	if now == m.saved {
		return nil
	}
	d := delta{DataVersion: m.version}
	own := now - m.followed.Load()
	if step := max(m.o.VersionStep, 1); own/step > m.savedOwn/step {
		d.DataVersion = m.version.Next(m.o.Clock.Millis(), m.version.StateVersion)
	}
	m.collect()
	m.mu.Lock()
	pairs := m.pairs
	m.mu.Unlock()
	if m.journal.Appends(pairs) {
		for key := range m.unsaved {
			offsets, size := m.entry(key)
			d.Note(key, offsets, size > 0)
		}
		if err := m.durable(); err != nil {
			return err
		}
	}
	if err := m.journal.Save(&d, pairs, m.writer(d.DataVersion)); err != nil {
		return err
	}
	m.version, m.saved, m.savedOwn, m.unsaved = d.DataVersion, now, max(own, m.savedOwn), map[string]bool{}
	return nil
}

func (m *Manager) writer(v body.DataVersion) tablelog.WriteFunc {
	return func(both bool) error {
		drops := m.drops.Load()
		w := tablelog.WrapOffsets(m.whole(v), m.o.EnableLmq)
		if err := m.durable(); err != nil {
			return err
		}
		// After a deletion the backup gets the new offsets too: those of a deleted topic would skip messages of
		// the next one.
		if err := persist.SaveChecked(m.o.FS, m.file(), w, both || drops != m.savedDrops); err != nil {
			return err
		}
		m.savedDrops = drops
		return nil
	}
}

// durable is called between reading offsets and writing them.
func (m *Manager) durable() error {
	if m.o.Durable == nil {
		return nil
	}
	return m.o.Durable()
}
