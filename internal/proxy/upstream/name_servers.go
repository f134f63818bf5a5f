package upstream

import (
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"skylark/client"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/discovery"
)

// discoveryInterval is how often the address server and DNS are asked.
const discoveryInterval = 5 * time.Second

// nameServers is the changing list of name servers, and a client for its latest state.
type nameServers struct {
	list *discovery.List

	mu     sync.Mutex
	addrs  []string
	client *client.NameServers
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

func (c *Cluster) currentNameServers() (*client.NameServers, error) {
	n := &c.namesrv
	if err := n.list.Missing(); err != nil {
		return nil, Refusal(err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if addrs := n.list.Addrs(); !slices.Equal(addrs, n.addrs) {
		n.addrs, n.client = addrs, client.NewNameServers(c.own, addrs)
	}
	return n.client, nil
}
