package registry

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skylark/internal/clock"
)

// lookupTimeout bounds one round of DNS queries, and lookupPause is the least time between two rounds.
const lookupTimeout, lookupPause = 2 * time.Second, 500 * time.Millisecond

// nameServers is namesrvAddr with each host name that has several addresses replaced by all of them. Name servers do not
// talk to each other, so a broker must register at every one that a client may reach.
type nameServers struct {
	configured atomic.Pointer[[]string]
	clock      clock.Clock
	lookup     func(ctx context.Context, host string) ([]string, error) // nil: names are left to the dialer

	mu         sync.Mutex
	resolved   map[string][]string
	nextLookup time.Time
}

// list returns the current addresses.
func (n *nameServers) list() (addrs []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, entry := range *n.configured.Load() {
		found := n.resolved[entry]
		if len(found) < 2 {
			found = []string{entry}
		}
		for _, addr := range found {
			if !slices.Contains(addrs, addr) {
				addrs = append(addrs, addr)
			}
		}
	}
	return addrs
}

// refresh resolves the names again and returns the addresses that are new. A name that fails keeps those it had.
func (n *nameServers) refresh(ctx context.Context) (added []string) {
	if n.lookup == nil || !n.due() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	before := n.list()
	var wg sync.WaitGroup
	for _, entry := range *n.configured.Load() {
		wg.Go(func() { n.resolve(ctx, entry) })
	}
	wg.Wait()
	return slices.DeleteFunc(n.list(), func(addr string) bool { return slices.Contains(before, addr) })
}

func (n *nameServers) due() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.clock.Now()
	if now.Before(n.nextLookup) {
		return false
	}
	n.nextLookup = now.Add(lookupPause)
	return true
}

func (n *nameServers) resolve(ctx context.Context, entry string) {
	host, port, err := net.SplitHostPort(entry)
	if err != nil || host == "localhost" { // its two addresses are one server
		return
	}
	hosts, err := n.lookup(ctx, host)
	if err != nil {
		return
	}
	var addrs []string
	for _, h := range hosts {
		addrs = append(addrs, net.JoinHostPort(h, port))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.resolved[entry] = addrs
}
