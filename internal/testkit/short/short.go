// Package short lets a test choose its form under `go test -short`, which `make test` runs. `make race` runs the full forms.
package short

import (
	"iter"
	"maps"
	"slices"
	"testing"
)

// Pick returns quick under -short, and otherwise full. The flags must have been parsed.
func Pick[T any](quick, full T) T {
	if testing.Short() {
		return quick
	}
	return full
}

// Turn thins out the inner loop of a cross product. It returns all values, but under -short only the one whose turn it is in
// round i of the outer loop. That loop needs at least as many rounds as there are values, so that each is visited.
func Turn[T any](i int, values ...T) []T {
	return Pick(values[i%len(values):][:1], values)
}

// Named is Turn for the entries of a map, which take their turns in the order of their names.
func Named[T any](i int, values map[string]T) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for _, name := range Turn(i, slices.Sorted(maps.Keys(values))...) {
			if !yield(name, values[name]) {
				return
			}
		}
	}
}

// Round returns the place of a name among the sorted names of a map. It numbers the rounds of a loop over that map for Turn,
// in the same way in every run.
func Round[T any](name string, of map[string]T) int {
	return slices.Index(slices.Sorted(maps.Keys(of)), name)
}

// Skip leaves out a test that has no short form. CI runs the full forms of each package whose test files call it.
func Skip(t testing.TB, why string) {
	t.Helper()
	if testing.Short() {
		t.Skip(why)
	}
}
