// Package cowtable has a hash table by name that is read without locks. A change copies one bucket, so it costs the same at
// any size.
package cowtable

import (
	"hash/maphash"
	"iter"
	"sync/atomic"
)

// Table is a map from names to pointers. The zero value is empty. Any number of goroutines may read; changes are made by one
// at a time.
type Table[V any] struct {
	buckets atomic.Pointer[buckets[V]]
	count   atomic.Int64
}

// buckets has a length that is a power of two.
type buckets[V any] []atomic.Pointer[node[V]]

// node never changes once it is in a bucket.
type node[V any] struct {
	name  string
	value *V
	next  *node[V]
}

var seed = maphash.MakeSeed()

func (b buckets[V]) at(hash uint64) *atomic.Pointer[node[V]] { return &b[hash&uint64(len(b)-1)] }

// Get is the value of a name, nil without one. A nil table is empty.
func (t *Table[V]) Get(name string) *V {
	if b := t.load(); b != nil {
		for n := b.at(maphash.String(seed, name)).Load(); n != nil; n = n.next {
			if n.name == name {
				return n.value
			}
		}
	}
	return nil
}

// GetBytes is Get by the bytes of a name. It allocates nothing.
func (t *Table[V]) GetBytes(name []byte) *V {
	if b := t.load(); b != nil {
		for n := b.at(maphash.Bytes(seed, name)).Load(); n != nil; n = n.next {
			if n.name == string(name) {
				return n.value
			}
		}
	}
	return nil
}

func (t *Table[V]) load() buckets[V] {
	if t != nil {
		if b := t.buckets.Load(); b != nil {
			return *b
		}
	}
	return nil
}

// Len is the number of names.
func (t *Table[V]) Len() int { return int(t.count.Load()) }

// Set enters a value, or with nil takes the name away.
func (t *Table[V]) Set(name string, v *V) {
	t.Grow(1)
	bucket := t.load().at(maphash.String(seed, name))
	head, removed := bucket.Load().without(name)
	if v != nil {
		head = &node[V]{name, v, head}
	}
	bucket.Store(head)
	switch {
	case v != nil && !removed:
		t.count.Add(1)
	case v == nil && removed:
		t.count.Add(-1)
	}
}

func (n *node[V]) without(name string) (head *node[V], removed bool) {
	if n == nil {
		return nil, false
	}
	if n.name == name {
		return n.next, true
	}
	if rest, removed := n.next.without(name); removed {
		return &node[V]{n.name, n.value, rest}, true
	}
	return n, false
}

// Grow makes room for n more names. It counts as a change.
func (t *Table[V]) Grow(n int) {
	size := len(t.load())
	need := 2*(t.Len()+n) - 1 // each further node of a chain costs a lookup two cache misses
	if need <= size {
		return
	}
	for size < need {
		size = max(2*size, 1)
	}
	next := make(buckets[V], size)
	for name, v := range t.All() {
		bucket := next.at(maphash.String(seed, name))
		bucket.Store(&node[V]{name, v, bucket.Load()})
	}
	t.buckets.Store(&next)
}

// All yields the values in no order. Changes made meanwhile may or may not be seen.
func (t *Table[V]) All() iter.Seq2[string, *V] {
	return func(yield func(string, *V) bool) {
		b := t.load()
		for i := range b {
			for n := b[i].Load(); n != nil; n = n.next {
				if !yield(n.name, n.value) {
					return
				}
			}
		}
	}
}

// Names yields the names like All.
func (t *Table[V]) Names() iter.Seq[string] {
	return func(yield func(string) bool) { t.All()(func(name string, _ *V) bool { return yield(name) }) }
}

// Nested is a Table with two names for each value.
type Nested[V any] struct{ Rows Table[Table[V]] }

// Get is the value of two names, nil without one.
func (t *Nested[V]) Get(row, name string) *V { return t.Rows.Get(row).Get(name) }

// Set enters a value, or with nil takes it away. Empty rows are removed.
func (t *Nested[V]) Set(row, name string, v *V) {
	r := t.Rows.Get(row)
	if r == nil {
		r = &Table[V]{}
		t.Rows.Set(row, r)
	}
	if r.Set(name, v); r.Len() == 0 {
		t.Rows.Set(row, nil)
	}
}
