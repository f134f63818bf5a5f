package topic

import (
	"iter"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/tablelog"
)

// Shared returns the table as the replicas of a group share it. Topics that follow from the settings are not part of it.
func (m *Manager) Shared() tablelog.Shared { return shared{m} }

type shared struct{ m *Manager }

func (s shared) Watch(changed func())       { s.m.dirty.Watch(changed) }
func (s shared) Changes() tablelog.Entries  { return s.entries(s.m.dirty.Take()) }
func (s shared) Snapshot() tablelog.Entries { return s.entries(s.m.table.Names()) }

func (s shared) entries(names iter.Seq[string]) tablelog.Entries {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	e := tablelog.Entries{tablelog.VersionKey: tablelog.JSON(&s.m.version)}
	for name := range names {
		switch t := s.m.table.Get(name); {
		case name == tablelog.VersionKey || s.configured(name):
		case t == nil:
			e[name] = nil
		default:
			c := t.Config
			if len(c.Attributes) == 0 {
				c.Attributes = nil
			}
			e[name] = tablelog.JSON(&c)
		}
	}
	return e
}

// configured reports whether the settings decide what a topic is like, as in Load.
func (s shared) configured(name string) bool {
	o := s.m.live.Load()
	if name == codec.AutoCreateTopicKey && !o.AutoCreateTopicEnable {
		return true
	}
	return o.ValidateSystemTopic && name != codec.BenchmarkTopic && s.m.IsSystem(name) &&
		slices.ContainsFunc(systemTopics(o), func(c body.TopicConfig) bool { return c.TopicName == name })
}

func (s shared) Apply(changes tablelog.Entries) error {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	d, err := tablelog.DeltaOf[tablelog.Topic](changes, s.m.version)
	if err != nil {
		return err
	}
	maps.DeleteFunc(d.Set, func(name string, _ tablelog.Topic) bool { return s.configured(name) })
	_, err = s.m.follow(d, false)
	return err
}
