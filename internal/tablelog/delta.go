// Package tablelog stores and transfers the changes of a broker's topics, groups and consumer offsets, so that a change
// costs the same at any size of its table. A Journal keeps changes on disk beside Java's JSON file. A Feed hands them to
// name servers and slaves, and a Mirror collects them on a slave.
package tablelog

import (
	"maps"

	"skylark/codec/body"
)

// SmallTable is the number of entries up to which a table is simply written and registered whole. Java's broker can then
// take over even after a crash.
const SmallTable = 500

// Delta is a change of a table and the version after it. A whole table is the Delta from an empty one. No key is both set
// and deleted.
type Delta[V any] struct {
	DataVersion body.DataVersion `json:"dataVersion"`
	Deleted     []string         `json:"deleted,omitnull"`
	Set         map[string]V     `json:"set,omitnull"`
}

// Len is the number of keys that change.
func (d *Delta[V]) Len() int { return len(d.Set) + len(d.Deleted) }

func (d *Delta[V]) version() body.DataVersion { return d.DataVersion }

// Put sets a key.
func (d *Delta[V]) Put(key string, v V) {
	if d.Set == nil {
		d.Set = map[string]V{}
	}
	d.Set[key] = v
}

// Note sets a key that exists and deletes one that does not.
func (d *Delta[V]) Note(key string, v V, exists bool) {
	if exists {
		d.Put(key, v)
	} else {
		d.Deleted = append(d.Deleted, key)
	}
}

// Keys yields the keys that change.
func (d *Delta[V]) Keys(yield func(string) bool) {
	for _, key := range d.Deleted {
		if !yield(key) {
			return
		}
	}
	maps.Keys(d.Set)(yield)
}

// Apply changes the whole table d.
func (d *Delta[V]) Apply(change *Delta[V]) {
	d.DataVersion = change.DataVersion
	for _, key := range change.Deleted {
		delete(d.Set, key)
	}
	for key, v := range change.Set {
		d.Put(key, v)
	}
}
