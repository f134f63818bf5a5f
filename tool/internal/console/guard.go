package console

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"skylark/client"
	"skylark/internal/ops"
)

// admit keeps out other sites' pages, and other hosts unless they have to log in.
func (c *Console) admit(r *http.Request) error {
	// Another site can point its own name at this address, but it cannot be called localhost or have an IP address as its name.
	host := (&url.URL{Host: r.Host}).Hostname()
	if _, err := netip.ParseAddr(host); err != nil && !strings.EqualFold(host, "localhost") && !c.isListed(host) {
		return refuse(http.StatusForbidden, "the host name %q is not in consoleAllowedHosts (or --allow-hosts)", host)
	}
	origin, site := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site")
	foreign := origin != "" && origin != "http://"+r.Host && origin != "https://"+r.Host
	if foreign || strings.HasPrefix(r.URL.Path, apiPrefix) && (site == "cross-site" || site == "same-site") {
		return refuse(http.StatusForbidden, "the request comes from another site, or a proxy has changed its Host")
	}
	if c.o.AllowRemote || isLocal(r) {
		return nil
	}
	if protection, _ := c.protection(r.Context()); protection != ops.Protected {
		return refuse(http.StatusForbidden, "the console serves only its own host until every broker is known to have access "+
			"control; use an SSH tunnel, or consoleAllowRemote=true (or --allow-remote)")
	}
	return nil
}

func (c *Console) isListed(host string) bool {
	return slices.ContainsFunc(c.o.Hosts, func(name string) bool { return strings.EqualFold(name, host) })
}

func peerOf(r *http.Request) netip.Addr {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr) // the zero address is not local
	return peer.Addr().Unmap()
}

// isLocal is false for a request that a proxy on this host has forwarded.
func isLocal(r *http.Request) bool {
	return peerOf(r).IsLoopback() && r.Header.Get("X-Forwarded-For")+r.Header.Get("Forwarded")+r.Header.Get("X-Real-Ip") == ""
}

// How long the result of a probe holds. A protected broker records each probe as a denial.
const (
	openFor      = 5 * time.Second
	protectedFor = time.Hour
)

// accessCache remembers whether the brokers have access control. A stale answer opens nothing: each login checks again,
// and the brokers check every request.
type accessCache struct {
	mu         sync.Mutex
	protection ops.Protection
	err        error
	until      time.Time
}

func (c *Console) protection(ctx context.Context) (ops.Protection, error) {
	a := &c.access
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Now().Before(a.until) {
		return a.protection, a.err
	}
	ctx = context.WithoutCancel(ctx) // others wait for the answer too
	a.protection, a.err = ops.NewSession(c.target(c.client, client.Credentials{})).Protection(ctx)
	if a.until = time.Now().Add(openFor); a.protection == ops.Protected {
		a.until = time.Now().Add(protectedFor)
	}
	return a.protection, a.err
}

// forget makes the next request probe again.
func (a *accessCache) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.until = time.Time{}
}
