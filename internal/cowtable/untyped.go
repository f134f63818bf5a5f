package cowtable

import (
	"hash/maphash"
	"sync/atomic"
	"unsafe"
)

// untyped does the work of every Table. Go compiles a generic type anew in each package that can reach it through a field,
// and most of the broker reaches a dozen tables.
type untyped struct {
	buckets atomic.Pointer[buckets]
	count   atomic.Int64
}

// buckets has a length that is a power of two.
type buckets []atomic.Pointer[node]

// node never changes once it is in a bucket.
type node struct {
	name  string
	value unsafe.Pointer
	next  *node
}

var seed = maphash.MakeSeed()

func (b buckets) at(hash uint64) *atomic.Pointer[node] { return &b[hash&uint64(len(b)-1)] }

func (t *untyped) get(name string) unsafe.Pointer {
	if b := t.load(); b != nil {
		for n := b.at(maphash.String(seed, name)).Load(); n != nil; n = n.next {
			if n.name == name {
				return n.value
			}
		}
	}
	return nil
}

func (t *untyped) getBytes(name []byte) unsafe.Pointer {
	if b := t.load(); b != nil {
		for n := b.at(maphash.Bytes(seed, name)).Load(); n != nil; n = n.next {
			if n.name == string(name) {
				return n.value
			}
		}
	}
	return nil
}

func (t *untyped) load() buckets {
	if t != nil {
		if b := t.buckets.Load(); b != nil {
			return *b
		}
	}
	return nil
}

func (t *untyped) set(name string, v unsafe.Pointer) {
	t.grow(1)
	bucket := t.load().at(maphash.String(seed, name))
	head, removed := bucket.Load().without(name)
	if v != nil {
		head = &node{name, v, head}
	}
	bucket.Store(head)
	switch {
	case v != nil && !removed:
		t.count.Add(1)
	case v == nil && removed:
		t.count.Add(-1)
	}
}

func (n *node) without(name string) (head *node, removed bool) {
	if n == nil {
		return nil, false
	}
	if n.name == name {
		return n.next, true
	}
	if rest, removed := n.next.without(name); removed {
		return &node{n.name, n.value, rest}, true
	}
	return n, false
}

func (t *untyped) grow(n int) {
	size := len(t.load())
	need := 2*(int(t.count.Load())+n) - 1 // each further node of a chain costs a lookup two cache misses
	if need <= size {
		return
	}
	for size < need {
		size = max(2*size, 1)
	}
	next := make(buckets, size)
	for name, v := range t.all {
		bucket := next.at(maphash.String(seed, name))
		bucket.Store(&node{name, v, bucket.Load()})
	}
	t.buckets.Store(&next)
}

func (t *untyped) all(yield func(string, unsafe.Pointer) bool) {
	b := t.load()
	for i := range b {
		for n := b[i].Load(); n != nil; n = n.next {
			if !yield(n.name, n.value) {
				return
			}
		}
	}
}

func (t *untyped) names(yield func(string) bool) {
	t.all(func(name string, _ unsafe.Pointer) bool { return yield(name) })
}
