package local

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"skylark/internal/clock"
	"skylark/internal/networks"
)

const (
	lookupTimeout  = 5 * time.Second
	lookupInterval = 250 * time.Millisecond
	// missingNameWait outlasts the 30 s for which a cluster's DNS caches that a name is missing.
	missingNameWait = time.Minute
	// followTime is how long a started broker looks for its name to arrive at this host.
	followTime = 2 * time.Minute
)

// resolver finds the addresses of advertised names. DNS may lag after a container's start: it lacks the name, or has the
// previous container's address. Only for a pod's own name can that be told from NAT.
type resolver struct {
	lookUp   func(ctx context.Context, network, host string) ([]netip.Addr, error)
	hostname string
	ctx      context.Context       // ends the wait
	log      *slog.Logger          // nil: do not wait
	found    map[string]netip.Addr // so that a name is awaited once
}

func newResolver() *resolver {
	hostname, _ := os.Hostname() // without one, no name is the pod's
	return &resolver{lookUp: net.DefaultResolver.LookupNetIP, hostname: hostname, found: map[string]netip.Addr{},
		ctx: context.Background()}
}

// isPodName recognises hostname.service.namespace.svc, which always belongs to the pod itself.
func (r *resolver) isPodName(host string) bool {
	own, _, _ := strings.Cut(r.hostname, ".")
	labels := strings.Split(host, ".")
	return len(labels) > 3 && labels[0] == own && labels[3] == "svc"
}

// find prefers an address of this host to the name's first one.
func (r *resolver) find(ctx context.Context, host string) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, err := r.lookUp(ctx, "ip", host)
	if err != nil {
		return netip.Addr{}, err
	}
	for _, ip := range ips {
		if networks.IsOwn(ip.Unmap()) {
			return ip.Unmap(), nil
		}
	}
	if own, _ := localAddr(); r.isPodName(host) {
		return own, nil
	}
	if len(ips) == 0 {
		return netip.Addr{}, &net.DNSError{Err: "no address", Name: host}
	}
	return ips[0].Unmap(), nil
}

// await repeats find while DNS lacks the name. FollowName corrects an outdated address.
func (r *resolver) await(host string) (netip.Addr, error) {
	if ip, ok := r.found[host]; ok {
		return ip, nil
	}
	t := clock.System.NewTicker(lookupInterval)
	defer t.Stop()
	for began, first := clock.System.Now(), true; ; first = false {
		ip, err := r.find(r.ctx, host)
		var limit time.Duration
		switch {
		case r.log == nil, strings.HasSuffix(host, ".invalid"), strings.ContainsAny(host, " \t:/#$\"'"): // will never exist
		case err != nil:
			limit = missingNameWait
		}
		if clock.System.Now().Sub(began) >= limit {
			if err == nil {
				r.found[host] = ip
			}
			return ip, err
		}
		if first {
			r.log.Info("waiting for the advertised name to appear in DNS", "name", host, "limit", limit, "error", err)
		}
		select {
		case <-t.C():
		case <-r.ctx.Done():
			return ip, r.ctx.Err()
		}
	}
}

// WaitForNames makes Advertise wait for names that DNS does not have yet, until ctx ends.
func (s *State) WaitForNames(ctx context.Context, log *slog.Logger) {
	s.names.ctx, s.names.log = ctx, log
}

// FollowName corrects StoreHost if the advertised name led elsewhere at the start, and soon leads here.
func (s *State) FollowName(ctx context.Context) {
	host, _, _ := net.SplitHostPort(s.Addr.Text)
	if ip, named := s.names.found[host]; !named || networks.IsOwn(ip) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, followTime)
	defer cancel()
	t := clock.System.NewTicker(time.Second)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C():
		}
		if ip, err := s.names.find(ctx, host); err == nil && networks.IsOwn(ip) {
			s.storeHost.Store(netip.AddrPortFrom(ip, s.Addr.Host.Port()))
			return
		}
	}
}
