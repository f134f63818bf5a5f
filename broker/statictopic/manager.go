// Package statictopic keeps the mappings of static topics (Java TopicQueueMappingManager): which physical queue of this
// broker is which logical queue of a topic. They are in config/topicQueueMapping.json, and in the routes of the topics.
//
// A logical queue is a series of segments, each a physical queue of some broker. mqadmin moves it by adding a segment, whose
// offsets begin behind a gap. The broker of the last segment leads the queue.
package statictopic

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

var (
	// ErrInvalid refuses a mapping that contradicts itself or the one there is.
	ErrInvalid = errors.New("statictopic: invalid mapping")
	// ErrNotServed refused mappings of several brokers.
	//
	// Deprecated: nothing returns it.
	ErrNotServed = errors.New("statictopic: only static topics on this broker alone are served")
)

// MaxTopics bounds the static topics; each takes about 200 bytes and 150 for each queue.
const MaxTopics = 10_000

// Options of the manager; all are set.
type Options struct {
	FS         vfs.FS
	ConfigDir  string
	Clock      clock.Clock
	Log        *slog.Logger
	BrokerName string
}

// Manager keeps topic → mapping. Mappings that it gives away are not changed any more.
type Manager struct {
	o       Options
	mu      sync.Mutex // changes; held while the file is written
	table   map[string]*body.TopicQueueMappingDetail
	version body.DataVersion
	changed tablelog.Signal
	// published is table for readers, and arranged has the topics whose requests must be translated.
	published atomic.Pointer[map[string]*body.TopicQueueMappingDetail]
	arranged  atomic.Pointer[map[string]*Mapping]
}

// New makes an empty manager.
func New(o Options) *Manager {
	m := &Manager{o: o, table: map[string]*body.TopicQueueMappingDetail{}}
	m.published.Store(new(map[string]*body.TopicQueueMappingDetail))
	m.arranged.Store(new(map[string]*Mapping))
	return m
}

func (m *Manager) file() string { return path.Join(m.o.ConfigDir, "topicQueueMapping.json") }

// Load reads topicQueueMapping.json; a missing one is an empty table. Damage of file and backup is ErrDamaged of package
// persist.
func (m *Manager) Load() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var w body.TopicQueueMappingSerializeWrapper
	if _, err := persist.Load(m.o.FS, m.file(), &w, m.o.Log); err != nil {
		return err
	}
	m.publish(w.TopicQueueMappingInfoMap, w.DataVersion)
	return nil
}

// publish puts a table in force; mu is held.
func (m *Manager) publish(table map[string]*body.TopicQueueMappingDetail, version body.DataVersion) {
	kept, arranged := map[string]*body.TopicQueueMappingDetail{}, map[string]*Mapping{}
	for name, d := range table {
		var mapping *Mapping
		if d == nil {
			continue
		} else if kept[name] = d; d == m.table[name] {
			mapping = m.Mappings()[name]
		} else if err := m.validate(d); err != nil {
			m.o.Log.Warn("static topic without its mapping: clients see its physical queues", "topic", name, "error", err)
		} else {
			mapping = arrange(d)
		}
		if mapping != nil {
			arranged[name] = mapping
		}
	}
	m.table, m.version = kept, version
	m.published.Store(&kept)
	m.arranged.Store(&arranged)
	m.changed.Raise()
}

// Mappings returns the topics whose requests must be translated. The map must not be changed.
func (m *Manager) Mappings() map[string]*Mapping { return *m.arranged.Load() }

// Lookup returns one of Mappings, or nil. It neither waits nor allocates.
func (m *Manager) Lookup(topicName []byte) *Mapping {
	if all := m.Mappings(); len(all) > 0 {
		return all[string(topicName)]
	}
	return nil
}

// Update takes over a mapping and writes the file; an error changes nothing. force leaves out the comparison with the
// mapping there is (Java updateTopicQueueMapping).
func (m *Manager) Update(d *body.TopicQueueMappingDetail, force bool) error {
	if err := m.validate(d); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.table[d.Topic]
	switch {
	case old == nil && len(m.table) >= MaxTopics:
		return fmt.Errorf("%w: there are %d static topics, that is the limit", ErrInvalid, len(m.table))
	case old == nil:
		return m.put(d.Topic, d)
	}
	merged, err := merge(d, old, force)
	if err != nil {
		return err
	}
	return m.putValid(merged)
}

func (m *Manager) putValid(d *body.TopicQueueMappingDetail) error {
	if err := m.validate(d); err != nil {
		return err
	}
	return m.put(d.Topic, d)
}

// Amend replaces the segments of a logical queue by what change makes of a copy. The queue's leader must stay.
func (m *Manager) Amend(topicName string, id int32,
	change func([]body.LogicQueueMappingItem) []body.LogicQueueMappingItem) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table[topicName] == nil {
		return nil
	}
	d := clone(m.table[topicName])
	d.HostedQueues[id] = change(slices.Clone(d.HostedQueues[id]))
	return m.putValid(d)
}

// Follow takes over the mappings of a slave's master.
func (m *Manager) Follow(table map[string]*body.TopicQueueMappingDetail, version body.DataVersion) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if version == m.version || len(table)+len(m.table) == 0 {
		m.version = version
		return nil
	}
	return m.save(table, version)
}

// Version changes whenever a mapping does.
func (m *Manager) Version() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return fmt.Sprintf("%d-%d", m.version.Timestamp, m.version.Counter)
}

// put writes the file with a topic's mapping, nil to remove it, and then puts it in force; mu is held.
func (m *Manager) put(topicName string, d *body.TopicQueueMappingDetail) error {
	next := maps.Clone(m.table)
	if next[topicName] = d; d == nil {
		delete(next, topicName)
	}
	return m.save(next, m.version.Next(m.o.Clock.Millis(), m.version.StateVersion))
}

func (m *Manager) save(next map[string]*body.TopicQueueMappingDetail, version body.DataVersion) error {
	w := body.TopicQueueMappingSerializeWrapper{DataVersion: version, TopicQueueMappingInfoMap: next}
	if err := persist.Save(m.o.FS, m.file(), &w); err != nil {
		return err
	}
	m.publish(next, version)
	return nil
}

// Set puts a mapping back as Get gave it; nil removes it.
func (m *Manager) Set(topicName string, d *body.TopicQueueMappingDetail) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if d == nil && m.table[topicName] == nil {
		return nil
	}
	return m.put(topicName, d)
}

// Get is the mapping of a topic, nil if it is not a static one. It does not wait.
func (m *Manager) Get(topicName string) *body.TopicQueueMappingDetail {
	return (*m.published.Load())[topicName]
}

// Details are all mappings, for GET_ALL_TOPIC_CONFIG, with their version.
func (m *Manager) Details() (map[string]*body.TopicQueueMappingDetail, body.DataVersion) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.table), m.version
}

// Info is what the routes of a topic say of its mapping, nil when there is none or it is invalid.
func (m *Manager) Info(topicName string) *body.TopicQueueMappingInfo {
	d := m.Get(topicName)
	if d == nil || m.validate(d) != nil {
		return nil
	}
	info := d.TopicQueueMappingInfo
	info.CurrIDMap = map[int32]int32{}
	for id, items := range d.HostedQueues {
		if head := items[len(items)-1]; head.BrokerName == d.BrokerName {
			info.CurrIDMap[id] = head.QueueID
		}
	}
	return &info
}
