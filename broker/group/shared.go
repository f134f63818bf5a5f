package group

import (
	"iter"

	"skylark/internal/tablelog"
)

// Shared returns the table as the replicas of a group share it.
func (m *Manager) Shared() tablelog.Shared { return shared{m} }

type shared struct{ m *Manager }

func (s shared) Watch(changed func())       { s.m.dirty.Watch(changed) }
func (s shared) Changes() tablelog.Entries  { return s.entries(s.m.dirty.Take()) }
func (s shared) Snapshot() tablelog.Entries { return s.entries(s.m.names) }

func (s shared) entries(names iter.Seq[string]) tablelog.Entries {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	e := tablelog.Entries{}
	for name := range names {
		e[name] = nil
		if g, size := s.m.entry(name); size > 0 {
			e[name] = tablelog.JSON(&g)
		}
	}
	e[tablelog.VersionKey] = tablelog.JSON(&s.m.version)
	return e
}

func (s shared) Apply(changes tablelog.Entries) error {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	d, err := tablelog.DeltaOf[tablelog.Group](changes, s.m.version)
	if err != nil {
		return err
	}
	return s.m.follow(d, false)
}
