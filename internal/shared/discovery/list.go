// Package discovery keeps the list of name servers current, from the settings, an address server and DNS.
package discovery

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/fanout"
)

// lookupTimeout bounds one round of DNS queries, and lookupPause is the least time between two rounds.
const lookupTimeout, lookupPause = 2 * time.Second, 500 * time.Millisecond

// Options of a List.
type Options struct {
	// Configured returns the current value of namesrvAddr.
	Configured func() string
	// AddressServer is a URL that is asked while Configured is empty, or "".
	AddressServer string
	// LookupHost resolves host names; nil leaves them to the dialer.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	Clock      clock.Clock
	Log        *slog.Logger
}

// List is the name servers, with each host name that has several addresses replaced by all of them. Name servers do not
// talk to each other, so a broker must register at every one that a client may reach.
type List struct {
	o Options

	mu         sync.Mutex
	fetched    []string // the address server's last good answer
	fetchErr   error
	resolved   map[string][]string
	nextLookup time.Time
}

// New returns a List that has asked nobody yet.
func New(o Options) *List { return &List{o: o, resolved: map[string][]string{}} }

// entries returns the list before names are resolved.
func (n *List) entries() []string {
	if configured, _ := config.SplitAddrs(n.o.Configured()); len(configured) > 0 { // checked when it was set
		return configured
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.fetched
}

// Addrs returns the current addresses.
func (n *List) Addrs() (addrs []string) {
	entries := n.entries()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, entry := range entries {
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

// Refresh asks the address server and DNS, and returns the new addresses. A source that fails keeps its last answer.
func (n *List) Refresh(ctx context.Context) (added []string) {
	if !n.due() {
		return nil
	}
	before := n.Addrs()
	n.askAddressServer(ctx)
	entries := n.entries()
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	fanout.Each(entries, len(entries), func(entry string) { n.resolve(ctx, entry) })
	n.mu.Lock()
	maps.DeleteFunc(n.resolved, func(entry string, _ []string) bool { return !slices.Contains(entries, entry) })
	n.mu.Unlock()
	return slices.DeleteFunc(n.Addrs(), func(addr string) bool { return slices.Contains(before, addr) })
}

func (n *List) due() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.o.Clock.Now()
	if now.Before(n.nextLookup) {
		return false
	}
	n.nextLookup = now.Add(lookupPause)
	return true
}

func (n *List) resolve(ctx context.Context, entry string) {
	host, _, err := net.SplitHostPort(entry)
	if err != nil || n.o.LookupHost == nil || host == "localhost" { // its two addresses are one server
		return
	}
	addrs, err := Resolve(ctx, n.o.LookupHost, entry)
	if err != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.resolved[entry] = addrs
}
