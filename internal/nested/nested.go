// Package nested changes maps of maps, in which an inner map exists only while it has entries.
package nested

// Inner returns m[outer], which it makes if there is none. The caller adds an entry.
func Inner[O, K comparable, V any](m map[O]map[K]V, outer O) map[K]V {
	inner := m[outer]
	if inner == nil {
		inner = map[K]V{}
		m[outer] = inner
	}
	return inner
}

// Delete removes m[outer][key], and m[outer] if that leaves it empty.
func Delete[O, K comparable, V any](m map[O]map[K]V, outer O, key K) {
	inner := m[outer]
	if delete(inner, key); len(inner) == 0 {
		delete(m, outer)
	}
}
