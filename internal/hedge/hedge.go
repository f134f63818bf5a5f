// Package hedge reads from several servers without waiting for one that hangs.
package hedge

import (
	"context"
	"slices"
	"time"
)

// delay is how long a server has before the next one is asked too.
const delay = 250 * time.Millisecond

type result[V any] struct {
	value V
	err   error
}

// First returns the first successful result, or else the errors of all servers. It asks the servers in their order,
// each when the previous one has failed or is slow. ask must end when its context does.
func First[V any](ctx context.Context, addrs []string, ask func(ctx context.Context, addr string) (V, error)) (
	value V, failures []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result[V], len(addrs))
	for next := 0; len(failures) < len(addrs); next++ {
		var slow <-chan time.Time
		if next < len(addrs) {
			slow = time.After(delay)
			go func() {
				value, err := ask(ctx, addrs[next])
				results <- result[V]{value, err}
			}()
		}
		select {
		case <-slow:
		case r := <-results:
			if r.err == nil {
				return r.value, nil
			}
			failures = append(failures, r.err)
		}
	}
	return value, failures
}

// All asks all servers at once, and returns the successful results in the servers' order, and the errors. After the first
// success it waits for the next as long as the first of waits says, and so on; the last one repeats. Without waits, only ask
// and the context bound it.
func All[V any](ctx context.Context, addrs []string, ask func(ctx context.Context, addr string) (V, error),
	waits ...time.Duration) (values []V, failures []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, done := make([]result[V], len(addrs)), make(chan int, len(addrs))
	for i, addr := range addrs {
		go func() {
			results[i].value, results[i].err = ask(ctx, addr)
			done <- i
		}()
	}
	var late <-chan time.Time
	var answered []int
	for range addrs {
		select {
		case <-late:
			return values, failures
		case i := <-done:
			if err := results[i].err; err != nil {
				failures = append(failures, err)
				continue
			} else if len(waits) > 0 {
				late = time.After(waits[min(len(values), len(waits)-1)])
			}
			at, _ := slices.BinarySearch(answered, i)
			answered, values = slices.Insert(answered, at, i), slices.Insert(values, at, results[i].value)
		}
	}
	return values, failures
}
