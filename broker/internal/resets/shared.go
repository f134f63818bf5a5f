package resets

import (
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"slices"

	"skylark/internal/clock"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
)

// Save forgets the resets that are over, and writes the others if they have changed.
func (t *Table) Save() error {
	for who := range t.readers() {
		t.mu.Lock()
		// A slave can get a reset just before its offset.
		if r := t.pending[who]; r != nil && (t.expired(who, r) || !r.inherited && !t.counts(who, r)) {
			t.set(who, nil)
		}
		t.mu.Unlock()
	}
	return t.file.Save(func() map[string][]byte { return t.Snapshot() }, persist.Main)
}

// Watch implements tablelog.Shared.
func (t *Table) Watch(changed func()) { t.unshared.Watch(changed) }

// Changes implements tablelog.Shared.
func (t *Table) Changes() tablelog.Entries { return t.entries(t.unshared.Take()) }

// Snapshot implements tablelog.Shared.
func (t *Table) Snapshot() tablelog.Entries {
	e := tablelog.Entries{}
	e.Apply(t.entries(t.readers())) // drops those that were removed meanwhile
	return e
}

func (t *Table) readers() iter.Seq[reader] {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Values(slices.Collect(maps.Keys(t.pending)))
}

// entries encodes outside the lock, which event loops take.
func (t *Table) entries(readers iter.Seq[reader]) tablelog.Entries {
	e := tablelog.Entries{}
	for who := range readers {
		t.mu.Lock()
		r := t.pending[who]
		t.mu.Unlock()
		e[who.key()] = r.encode()
	}
	return e
}

// Apply implements tablelog.Shared.
func (t *Table) Apply(changes tablelog.Entries) error {
	for key, value := range changes {
		var who reader
		var r *reset
		_, err := fmt.Sscanf(key, keyFormat, &who.Topic, &who.Group, &who.QueueID, &who.clientID)
		if err == nil && value != nil {
			r = &reset{since: clock.Steady(t.clock), inherited: true}
			err = json.Unmarshal(value, r)
			r.ledFrom = r.target()
		}
		if err != nil {
			return fmt.Errorf("resets: the entry %s: %w", key, err)
		}
		t.mu.Lock()
		t.set(who, r)
		t.mu.Unlock()
	}
	return nil
}
