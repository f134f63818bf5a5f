// Package hedge reads from one of several servers without waiting for one that hangs.
package hedge

import (
	"context"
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

// All asks all servers at once. It returns the successful results that come until shortly after the first, and the errors.
func All[V any](ctx context.Context, addrs []string, ask func(ctx context.Context, addr string) (V, error)) (
	values []V, failures []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result[V], len(addrs))
	for _, addr := range addrs {
		go func() {
			value, err := ask(ctx, addr)
			results <- result[V]{value, err}
		}()
	}
	var late <-chan time.Time
	for range addrs {
		select {
		case <-late:
			return values, failures
		case r := <-results:
			if r.err != nil {
				failures = append(failures, r.err)
			} else if values = append(values, r.value); late == nil {
				late = time.After(delay)
			}
		}
	}
	return values, failures
}
