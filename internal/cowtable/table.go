// Package cowtable has a hash table by name that is read without locks. A change copies one bucket, so it costs the same at
// any size.
package cowtable

import (
	"iter"
	"unsafe"
)

// Table is a map from names to pointers. The zero value is empty. Any number of goroutines may read; changes are made by one
// at a time.
type Table[V any] untyped

// Get is the value of a name, nil without one. A nil table is empty.
func (t *Table[V]) Get(name string) *V { return (*V)((*untyped)(t).get(name)) }

// GetBytes is Get by the bytes of a name. It allocates nothing.
func (t *Table[V]) GetBytes(name []byte) *V { return (*V)((*untyped)(t).getBytes(name)) }

// Len is the number of names.
func (t *Table[V]) Len() int { return int(t.count.Load()) }

// Set enters a value, or with nil takes the name away.
func (t *Table[V]) Set(name string, v *V) { (*untyped)(t).set(name, unsafe.Pointer(v)) }

// Grow makes room for n more names. It counts as a change.
func (t *Table[V]) Grow(n int) { (*untyped)(t).grow(n) }

// All yields the values in no order. Changes made meanwhile may or may not be seen.
func (t *Table[V]) All() iter.Seq2[string, *V] {
	return func(yield func(string, *V) bool) {
		(*untyped)(t).all(func(name string, v unsafe.Pointer) bool { return yield(name, (*V)(v)) })
	}
}

// Names yields the names like All.
func (t *Table[V]) Names() iter.Seq[string] { return (*untyped)(t).names }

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
