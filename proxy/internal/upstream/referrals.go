package upstream

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/referral"
)

// While a broker group refers its clients to the source of its mirror, the proxy passes their requests there. It still takes
// users, topics and groups from its own cluster.

// switchWait is how long a request waits for a promotion. Clients wait 3 s for their responses.
const switchWait = 2500 * time.Millisecond

// detour is the referral of a broker name here.
type detour struct {
	*referral.Referral
	target string
}

// detours is by the source's broker name. It is never modified once it is published.
type detours map[string]detour

// followReferrals takes the newest referral of each broker name.
func (c *Cluster) followReferrals(listings map[string]*listing) {
	old, next := *c.detours.Load(), detours{}
	for _, l := range listings {
		for target, ref := range l.referrals {
			for _, d := range []detour{{ref, target}, old[ref.Source]} {
				if best, known := next[ref.Source]; d.Referral != nil && (!known || d.Version > best.Version) {
					next[ref.Source] = d
				}
			}
		}
	}
	if c.detours.Store(&next); !maps.EqualFunc(old, next, func(a, b detour) bool { return a.Version == b.Version }) {
		c.routes.markAllStale()
	}
}

func (ds detours) any(match func(detour) bool) bool {
	for _, d := range ds {
		if match(d) {
			return true
		}
	}
	return false
}

// ownName returns the broker name here for one that clients use.
func (c *Cluster) ownName(name string) string { return cmp.Or((*c.detours.Load())[name].target, name) }

// Locate returns Addr, and the name that the broker there must have. The end of a switch changes both.
func (c *Cluster) Locate(ctx context.Context, name string) (addr, addressee string, err error) {
	for {
		former := c.IsFormerName(name)
		addr, err = c.Addr(ctx, name)
		switch {
		case c.IsFormerName(name) != former: // the switch has ended meanwhile
		case former:
			return addr, c.ownName(name), err
		default:
			return addr, name, err
		}
	}
}

// IsFormerName reports whether a switch has replaced a broker name. A receipt with that name would not count.
func (c *Cluster) IsFormerName(name string) bool {
	return c.ownName(name) != name && !(*c.detours.Load())[name].Active()
}

// Addr returns where the requests for a broker name go: to its master, to a slave while there is none, or to the source of
// its mirror.
func (c *Cluster) Addr(ctx context.Context, name string) (string, error) {
	if addr := c.CachedAddr(name); addr != "" {
		return addr, nil
	}
	for began := time.Now(); ; {
		addr, err := c.ownAddr(ctx, name) // which may load the referrals
		switch d := (*c.detours.Load())[name]; {
		case !d.Active():
			return addr, err
		case d.Stage != referral.Switching, time.Since(began) >= switchWait:
			return d.Addrs[codec.MasterID], nil
		}
		if !clock.Sleep(clock.System, failoverInterval/4, nil, ctx.Done()) {
			return "", ctx.Err()
		}
	}
}

// CachedAddr is Addr without a wait. It returns "" in place of one.
func (c *Cluster) CachedAddr(name string) string {
	switch d := (*c.detours.Load())[name]; {
	case !d.Active():
		return (*c.brokers.Load())[cmp.Or(d.target, name)].addr
	case d.Stage != referral.Switching:
		return d.Addrs[codec.MasterID]
	}
	return ""
}

// dialerFor returns the proxy's own dialer, unless addr is a mirror's source.
func (c *Cluster) dialerFor(ctx context.Context, addr string) (client.Dialer, error) {
	for _, d := range *c.detours.Load() {
		if d.Addrs[codec.MasterID] == addr && addr != (*c.brokers.Load())[d.target].addr {
			return c.dialers.get(ctx, addr+" "+d.target)
		}
	}
	return c.o.Dialer, nil
}

// loadDialer asks a broker how it connects to its source. A name server must not be able to turn TLS off.
func (c *Cluster) loadDialer(key string) (client.Dialer, error) {
	source, target, _ := strings.Cut(key, " ")
	dialer, _, err := askBest(c, []string{target}, func(via *client.Client, _, addr string) (client.Dialer, weight, error) {
		var list insight.MirrorList
		resp, err := via.Do(c.ctx, addr, codec.NewRequest(codec.ReqListMirrors))
		if err == nil {
			err = json.Unmarshal(resp.Body, &list)
		}
		for _, m := range list.Mirrors {
			if m.Referral != nil && m.Referral.Addrs[codec.MasterID] == source {
				dialer, err := c.sourceDialer(m.Transport)
				return dialer, final, err
			}
		}
		return nil, unanswered, cmp.Or(err, fmt.Errorf("%s has no mirror of the broker at %s", target, source))
	})
	return dialer, err
}

func (c *Cluster) sourceDialer(t referral.Transport) (client.Dialer, error) {
	plain := client.NewDialer(client.ServerLinkTimeout)
	switch secure, err := t.Config(); {
	case t.Mutual && c.plain:
		return nil, errors.New("the mirror's source wants a certificate; give the proxy one with the tls.client settings")
	case t.Mutual:
		return c.o.Dialer, nil
	case secure != nil, err != nil:
		return client.TLSDialer(plain, secure), err
	}
	return plain, nil
}
