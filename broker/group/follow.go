package group

import (
	"maps"
	"reflect"
	"slices"

	"skylark/codec/body"
	"skylark/internal/tablelog"
)

// Follow takes over a master's table with its version (Java SlaveSynchronize.syncSubscriptionGroupConfig): groups that the
// master does not have go, but for the system's. An equal version changes nothing. keep leaves those groups alone: the
// master is one that came back with an old table.
func (m *Manager) Follow(w *body.SubscriptionGroupWrapper, keep bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.version == w.DataVersion {
		return nil
	}
	d := tablelog.GroupsOf(w)
	for name := range m.names {
		if _, ok := d.Set[name]; !ok {
			d.Deleted = append(d.Deleted, name)
		}
	}
	return m.follow(d, keep)
}

// FollowChanges is Follow for a part of the master's table.
func (m *Manager) FollowChanges(master *tablelog.Delta[tablelog.Group], keep bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.follow(master, keep)
}

func (m *Manager) follow(master *delta, keep bool) error {
	d := delta{DataVersion: master.DataVersion}
	if keep && m.version.Compare(d.DataVersion) > 0 {
		d.DataVersion = m.version
	}
	for _, name := range master.Deleted {
		if _, size := m.entry(name); size > 0 && !keep && !slices.Contains(systemGroups, name) {
			d.Deleted = append(d.Deleted, name)
		}
	}
	for name, e := range master.Set {
		have, _ := m.entry(name)
		if keep && e.Forbidden == nil {
			e.Forbidden = have.Forbidden
		}
		if !reflect.DeepEqual(have.Config, e.Config) || !maps.Equal(have.Forbidden, e.Forbidden) {
			d.Put(name, e)
		}
	}
	if d.Len() == 0 && d.DataVersion == m.version {
		return nil
	}
	return m.commit(&d)
}
