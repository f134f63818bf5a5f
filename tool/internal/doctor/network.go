package doctor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"skylark/broker"
	"skylark/client"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/fanout"
	"skylark/internal/networks"
	"skylark/internal/ops"
)

const (
	// maxSkew is the difference between two clocks that gets a warning. A broker tells its time in whole seconds.
	maxSkew     = 3 * time.Second
	maxParallel = 32
)

func advertised(set *config.Set) []Finding {
	main, ha, err := broker.Advertised(set)
	if err != nil {
		return []Finding{failure("advertised", err, "correct brokerIP1, brokerIP2, advertiseAddr or haAdvertiseAddr")}
	}
	bound, _ := netip.ParseAddr(set.Server().BindAddress)
	check := func(to string, a broker.Address, keys string) Finding {
		ip := a.Host.Addr()
		return finding("advertised", "%s get %s (%s)", to, a.Text, a.Why).
			when(ip.IsUnspecified(), Fail, "nobody can dial that; set %s", keys).
			when(!networks.IsOwn(ip), Warn, "this host has no such address, which is right only behind NAT; see %s", keys).
			when(bound.IsValid() && !bound.IsUnspecified() && bound != ip, Fail, "the broker listens only on %v", bound).
			when(ip.IsLoopback(), Warn, "other hosts cannot reach it; set %s", keys)
	}
	return []Finding{check("clients", main, "brokerIP1 or advertiseAddr"), check("slaves", ha, "brokerIP2 or haAdvertiseAddr")}
}

// Reach dials the name servers, and then each address that they give to clients. A client's host needs no other check.
func Reach(ctx context.Context, set *config.Set, c *client.Client) []Finding {
	var mu sync.Mutex
	names := map[string]string{}                              // by address
	servers, _ := config.SplitAddrs(set.Broker().NamesrvAddr) // checked when it was loaded
	all := fanout.Map(servers, maxParallel, func(addr string) Finding {
		info, err := client.NewNameServers(c, []string{addr}).ClusterInfo(ctx)
		if err != nil {
			return failure("name server", fmt.Errorf("%s: %w", addr, ops.ExplainLink(err)),
				"check the firewall, and that -n or namesrvAddr has a name server's port")
		}
		mu.Lock()
		defer mu.Unlock()
		for name, b := range info.BrokerAddrTable {
			for _, addr := range cmp.Or(b, &body.BrokerData{}).BrokerAddrs {
				names[addr] = name
			}
		}
		return finding("name server", "%s answers; broker names: %d", addr, len(info.BrokerAddrTable))
	})
	return append(all, fanout.Map(slices.Sorted(maps.Keys(names)), maxParallel, func(addr string) Finding {
		return registered(ctx, c, names[addr], addr)
	})...)
}

func registered(ctx context.Context, c *client.Client, name, addr string) Finding {
	asked := time.Now()
	info, err := c.RuntimeInfo(ctx, addr)
	if _, refused := errors.AsType[*client.ResponseError](err); refused {
		return finding("broker", "%q answers at %s; its clock is not checked: %v", name, addr, err)
	} else if err != nil {
		return failure("broker", fmt.Errorf("%q advertises %s: %w", name, addr, err),
			"clients on this host cannot reach it; check its brokerIP1 or advertiseAddr, and the firewall")
	}
	f := finding("broker", "%q answers at %s", name, addr).
		when(cmp.Or(info["brokerName"], name) != name, Fail, "that address leads to %q", info["brokerName"])
	var boot, d, h, m, s int64
	_, err = fmt.Sscanf(info["bootTimestamp"]+info["runtime"], "%d[ %d days, %d hours, %d minutes, %d", &boot, &d, &h, &m, &s)
	theirs := time.UnixMilli(boot + (((d*24+h)*60+m)*60+s)*1000)
	skew := max(asked.Sub(theirs), time.Until(theirs)).Round(time.Second)
	return f.when(err == nil && skew > maxSkew, Warn, "its clock differs from this host's by %v", skew)
}

// Probe asks a server's /healthz or /readyz, for containers that have no other HTTP client.
func Probe(url string) Finding {
	c := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := c.Get(url)
	if err != nil {
		return failure("probe", err, "")
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1024)) // the status decides
	return finding("probe", "%s: %q", resp.Status, bytes.TrimSpace(text)).when(resp.StatusCode != http.StatusOK, Fail, "")
}
