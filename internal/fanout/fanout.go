// Package fanout makes a number of calls at the same time and waits for all of them.
package fanout

import (
	"sync"
	"sync/atomic"
)

// Range calls f for the indexes below n, from at most limit goroutines.
func Range(n, limit int, f func(i int)) {
	var taken atomic.Int64
	var wg sync.WaitGroup
	for range min(n, limit) {
		wg.Go(func() {
			for i := int(taken.Add(1)); i <= n; i = int(taken.Add(1)) {
				f(i - 1)
			}
		})
	}
	wg.Wait()
}

// Each is Range over items.
func Each[T any](items []T, limit int, f func(T)) {
	Range(len(items), limit, func(i int) { f(items[i]) })
}

// Map is Each with results, which are in the order of the items.
func Map[T, R any](items []T, limit int, f func(T) R) []R {
	results := make([]R, len(items))
	Range(len(items), limit, func(i int) { results[i] = f(items[i]) })
	return results
}
