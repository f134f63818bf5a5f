package upstream

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/hedge"
	"skylark/internal/shared/discovery"
)

// discoveryInterval is how often the address server and DNS are asked.
const discoveryInterval = 5 * time.Second

var errNoNameServer = errors.New("no name server answers")

// nameServers is the changing list of name servers, and what each of them knows.
type nameServers struct {
	list *discovery.List

	ranked atomic.Pointer[[]string] // whom to ask for routes, in order; nil while none answers

	mu      sync.Mutex
	sources map[string]*source
}

func (c *Cluster) configureNameServers() error {
	p := c.o.Config.Proxy()
	configured := p.NamesrvAddr
	if p.NamesrvDomain != "" {
		configured = ""
	} else if addrs, err := config.SplitAddrs(configured); len(addrs) == 0 {
		return errors.Join(errors.New("cluster mode needs name servers: set namesrvAddr, -n, NAMESRV_ADDR or namesrvDomain"), err)
	}
	c.namesrv.list = discovery.New(discovery.Options{Configured: func() string { return configured },
		AddressServer: discovery.AddressServerURL(p.NamesrvDomain, p.NamesrvDomainSubgroup),
		LookupHost:    net.DefaultResolver.LookupHost, Clock: clock.System, Log: c.o.Log})
	return nil
}

func (c *Cluster) watchNameServers() {
	refresh := func() { c.namesrv.list.Refresh(c.ctx) }
	if c.namesrv.list.Missing() != nil {
		refresh()
	}
	c.Every(discoveryInterval, refresh)
}

// NameServers returns the current addresses.
func (c *Cluster) NameServers() []string { return c.namesrv.list.Addrs() }

// answering returns the name servers that answer, the best first. If those are fewer than least, it returns all.
func (c *Cluster) answering(least int) []string {
	if ranked := c.namesrv.ranked.Load(); ranked != nil && len(*ranked) >= least {
		return *ranked
	}
	return c.NameServers()
}

// AskNameServers returns the first successful response to a query. If there is none, a refusal counts more than a failure to
// reach a name server.
func (c *Cluster) AskNameServers(req *codec.Command) (*codec.Command, error) {
	if err := c.namesrv.list.Missing(); err != nil {
		return nil, Refusal(err)
	}
	resp, failures := hedge.First(c.ctx, c.answering(1), func(ctx context.Context, addr string) (*codec.Command, error) {
		return c.own.Do(ctx, addr, req.Clone())
	})
	if resp != nil {
		return resp, nil
	}
	return nil, Refusal(cmp.Or(errors.Join(failures...), errNoNameServer))
}
