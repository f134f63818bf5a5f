package topic

import (
	"skylark/codec/body"
	"skylark/internal/tablelog"
)

// Follow takes over a master's table with its version (Java SlaveSynchronize.syncTopicConfig): topics that the master does
// not have go, but for the system topics of this broker. An equal version changes nothing. keep leaves those topics alone:
// the master is one that came back with an old table.
func (m *Manager) Follow(w *body.TopicConfigAndMappingSerializeWrapper, keep bool) (changed bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.version == w.DataVersion {
		return false, nil
	}
	d := delta{DataVersion: w.DataVersion, Set: w.TopicConfigTable}
	for name := range m.table.Names() {
		if d.Set[name] == nil {
			d.Deleted = append(d.Deleted, name)
		}
	}
	return m.follow(&d, keep)
}

// FollowChanges is Follow for a part of the master's table.
func (m *Manager) FollowChanges(master *tablelog.Delta[tablelog.Topic], keep bool) (changed bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.follow(master, keep)
}

func (m *Manager) follow(master *delta, keep bool) (changed bool, err error) {
	d := delta{DataVersion: master.DataVersion}
	if keep && m.version.Compare(d.DataVersion) > 0 {
		d.DataVersion = m.version
	}
	for _, name := range master.Deleted {
		if t := m.table.Get(name); t != nil && !t.System && !keep {
			d.Deleted = append(d.Deleted, name)
		}
	}
	for name, c := range master.Set {
		if c == nil {
			continue
		}
		next := *c
		next.TopicName = name
		if have := m.table.Get(name); have == nil || !Equal(&have.Config, &next) {
			d.Put(name, &next)
		}
	}
	if d.Len() > 0 || d.DataVersion != m.version {
		err = m.commit(&d)
	}
	return err == nil && d.Len() > 0, err
}
