// Package short lets a test choose its form under `go test -short`, which `make test` runs. CI also runs the full forms.
package short

import "testing"

// Pick returns quick under -short, and otherwise full. The flags must have been parsed.
func Pick[T any](quick, full T) T {
	if testing.Short() {
		return quick
	}
	return full
}

// Skip leaves out a test that has no short form.
func Skip(t testing.TB, why string) {
	t.Helper()
	if testing.Short() {
		t.Skip(why)
	}
}
