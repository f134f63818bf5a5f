package statictopic

import (
	"skylark/codec/body"
	"skylark/internal/tablelog"
)

// Shared returns the mappings as the replicas of a group share them.
func (m *Manager) Shared() tablelog.Shared {
	return &tablelog.Small{Changed: &m.changed, All: m.entries, Set: m.apply}
}

func (m *Manager) entries() tablelog.Entries {
	table, version := m.Details()
	e := tablelog.Entries{tablelog.VersionKey: tablelog.JSON(&version)}
	for name, d := range table {
		e[name] = tablelog.JSON(d)
	}
	return e
}

func (m *Manager) apply(changes tablelog.Entries) error {
	table, version := m.Details()
	d, err := tablelog.DeltaOf[*body.TopicQueueMappingDetail](changes, version)
	if err != nil {
		return err
	}
	next := tablelog.Delta[*body.TopicQueueMappingDetail]{Set: table}
	next.Apply(d)
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.save(next.Set, next.DataVersion)
}
