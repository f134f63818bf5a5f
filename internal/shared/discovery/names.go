package discovery

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
)

// origins maps each ip:port that Resolve has returned to its host:port. Like DNS it belongs to the process, because the
// addresses are passed on as text: the console dials those that the broker has looked up.
var origins = struct {
	sync.Mutex
	entries map[string]string
}{entries: map[string]string{}}

// Resolve returns the sorted addresses of a host:port, and remembers where they came from.
func Resolve(ctx context.Context, lookup func(context.Context, string) ([]string, error), entry string) ([]string, error) {
	host, port, err := net.SplitHostPort(entry)
	if err != nil {
		return nil, err
	}
	hosts, err := lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	var addrs []string
	for _, h := range slices.Sorted(slices.Values(hosts)) {
		addrs = append(addrs, net.JoinHostPort(h, port))
	}
	origins.Lock()
	defer origins.Unlock()
	maps.DeleteFunc(origins.entries, func(_, origin string) bool { return origin == entry })
	for _, addr := range addrs {
		origins.entries[addr] = entry
	}
	return addrs, nil
}

// HostName returns the name that Resolve has turned into addr, or "". A certificate is checked against that name.
func HostName(addr string) string {
	origins.Lock()
	defer origins.Unlock()
	host, _, _ := net.SplitHostPort(origins.entries[addr])
	return host
}
