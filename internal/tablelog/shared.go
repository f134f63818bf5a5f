package tablelog

import (
	"bytes"
	"iter"
	"maps"
	"slices"
	"sync"
)

// Entries are encoded values by key. Among changes, a nil value is a deletion. Values are never modified.
type Entries map[string][]byte

// Diff returns the changes that turn e into target.
func (e Entries) Diff(target Entries) Entries {
	d := Entries{}
	for key := range e {
		if target[key] == nil {
			d[key] = nil
		}
	}
	for key, v := range target {
		if own := e[key]; v != nil && (own == nil || !bytes.Equal(own, v)) {
			d[key] = v
		}
	}
	return d
}

// Apply sets and deletes the keys of changes.
func (e Entries) Apply(changes Entries) {
	for key, v := range changes {
		if v == nil {
			delete(e, key)
		} else {
			e[key] = v
		}
	}
}

// Shared is a table that the replicas of a group share through state records. Its methods are called one at a time.
// Equal values should have equal encodings.
type Shared interface {
	// Watch begins to track changes. changed is called after a change, at least for the first one since Changes, and
	// before the call that made it returns. It does not wait.
	Watch(changed func())
	// Changes returns the current values of the keys that have changed since the last call.
	Changes() Entries
	// Snapshot returns all entries.
	Snapshot() Entries
	// Apply makes changes that another replica has recorded. They may show in Changes.
	Apply(changes Entries) error
}

// Dirty is the set of keys that a Shared table has changed. It stays empty until Watch. The zero value is ready.
type Dirty[K comparable] struct {
	mu      sync.Mutex
	keys    map[K]struct{}
	changed func()
}

// Watch implements Shared.
func (d *Dirty[K]) Watch(changed func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.keys, d.changed = map[K]struct{}{}, changed
}

// Add notes that a key has changed.
func (d *Dirty[K]) Add(key K) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.changed != nil {
		d.keys[key] = struct{}{}
		d.changed()
	}
}

// Take empties the set and yields what it held.
func (d *Dirty[K]) Take() iter.Seq[K] {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.keys) == 0 {
		return slices.Values([]K(nil))
	}
	keys := d.keys
	d.keys = map[K]struct{}{}
	return maps.Keys(keys)
}

// Small is a Shared table that finds its changes by comparing all entries.
type Small struct {
	// Changed is signalled by the table's owner after each change.
	Changed *Signal
	All     func() Entries
	Set     func(changes Entries) error

	last Entries
}

// Signal tells that a Small table has changed. The zero value is ready.
type Signal struct{ dirty Dirty[struct{}] }

// Raise is called after a change. It does not wait.
func (s *Signal) Raise() { s.dirty.Add(struct{}{}) }

// Watch implements Shared.
func (s *Small) Watch(changed func()) {
	s.Changed.dirty.Watch(changed)
	s.last = s.All()
}

// Changes implements Shared.
func (s *Small) Changes() Entries {
	now := s.All()
	d := s.last.Diff(now)
	s.last = now
	return d
}

// Snapshot implements Shared.
func (s *Small) Snapshot() Entries { return s.All() }

// Apply implements Shared.
func (s *Small) Apply(changes Entries) error {
	defer s.Changed.Raise()
	return s.Set(changes)
}
