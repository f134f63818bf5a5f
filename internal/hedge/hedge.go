// Package hedge reads from one of several servers without waiting for one that hangs.
package hedge

import (
	"context"
	"time"
)

// delay is how long a server has before the next one is asked too.
const delay = 250 * time.Millisecond

// First returns the first successful result, or else the errors of all servers. It asks the servers in their order,
// each when the previous one has failed or is slow. ask must end when its context does.
func First[V any](ctx context.Context, addrs []string, ask func(ctx context.Context, addr string) (V, error)) (
	value V, failures []error) {
	type result struct {
		value V
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result, len(addrs))
	for next := 0; len(failures) < len(addrs); next++ {
		var slow <-chan time.Time
		if next < len(addrs) {
			slow = time.After(delay)
			go func() {
				value, err := ask(ctx, addrs[next])
				results <- result{value, err}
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
