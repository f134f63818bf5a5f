package group

import (
	"cmp"
	"maps"

	"skylark/internal/persist"
	"skylark/internal/tablelog"
)

type delta = tablelog.Delta[tablelog.Group]

// Load reads subscriptionGroup.json and its journal.
func (m *Manager) Load() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	table, err := tablelog.Open(&m.journal, tablelog.GroupsOf)
	if table != nil {
		m.groups.Grow(table.Len())
		m.apply(table)
		m.version = cmp.Or(table.DataVersion, m.version)
	}
	return err
}

// set replaces all that is known of a group.
func (m *Manager) set(name string, e tablelog.Group) {
	if len(e.Forbidden) > 0 {
		m.forbidden.Set(name, &e.Forbidden)
	} else if m.forbidden.Get(name) != nil {
		m.forbidden.Set(name, nil)
	}
	var g *Group
	if e.Config != nil {
		g = &Group{Name: name, Config: *e.Config}
		g.Config.GroupName = name
	}
	m.passLimit(m.groups.Get(name), g)
	m.groups.Set(name, g)
}

func (m *Manager) apply(d *delta) {
	for name := range d.Keys {
		m.set(name, d.Set[name])
		m.dirty.Add(name)
	}
	m.dirty.Add(tablelog.VersionKey)
	m.feed.Note(d.Keys)
}

// publish is commit with the next version.
func (m *Manager) publish(d *delta) error {
	d.DataVersion = m.version.Next(m.o.Clock.Millis(), m.version.StateVersion)
	return m.commit(d)
}

// commit writes a change and then puts it in force; mu is held.
func (m *Manager) commit(d *delta) error {
	all := &delta{Set: maps.Clone(m.unsaved.Set), Deleted: d.Deleted}
	all.Apply(d)
	if err := m.journal.Save(all, m.groups.Len(), m.writer(d)); err != nil {
		return err
	}
	m.version, m.unsaved = d.DataVersion, &delta{}
	m.apply(d)
	return nil
}

// writer writes the table as it is after d.
func (m *Manager) writer(d *delta) tablelog.WriteFunc {
	return func(both bool) error {
		table := m.whole()
		table.Apply(d)
		return persist.SaveChecked(m.journal.FS, m.journal.File, tablelog.WrapGroups(table), both)
	}
}

// Compact writes subscriptionGroup.json if it lacks changes, which are then in its journal, or has a
// flipped bit.
func (m *Manager) Compact() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.journal.Pending() && !persist.HasFlippedBit(m.journal.FS, m.journal.File) {
		return nil
	}
	return m.journal.Compact(m.version, m.writer(&delta{DataVersion: m.version}))
}

// Changes returns the next page of groups that changed after a mark.
func (m *Manager) Changes(mark string) tablelog.Page[tablelog.Group] {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := tablelog.Read(m.feed, mark, m.entry)
	p.Changes.DataVersion = m.version
	return p
}

func (m *Manager) whole() *delta {
	d := &delta{DataVersion: m.version}
	for name := range m.names {
		e, _ := m.entry(name)
		d.Put(name, e)
	}
	return d
}

// names yields the names of the entries. A group of light queues has one only for its forbidden topics.
func (m *Manager) names(yield func(string) bool) {
	for name := range m.forbidden.Names() {
		if m.groups.Get(name) == nil && !yield(name) {
			return
		}
	}
	m.groups.Names()(yield)
}

// Rough sizes as JSON.
const configBytes, forbiddenBytes = 400, 64

func (m *Manager) entry(name string) (e tablelog.Group, size int) {
	if g := m.groups.Get(name); g != nil {
		e.Config, size = new(g.Config), configBytes+len(name)
	}
	if f := m.forbidden.Get(name); f != nil {
		e.Forbidden = *f
	}
	return e, size + forbiddenBytes*len(e.Forbidden)
}
