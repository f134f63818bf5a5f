package registry

import (
	"cmp"
	"fmt"
	"strings"

	"skylark/broker/internal/tasks"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/discovery"
)

func newNameServers(o Options) *discovery.List {
	var url string
	// The default domain belongs to a third party, so it is not asked.
	if own := o.Config.Own(); o.Config.Broker().FetchNamesrvAddrByAddressServer &&
		own.AddressServerDomain != config.DefaultOwnConfig().AddressServerDomain {
		url = discovery.AddressServerURL(own.AddressServerDomain, own.AddressServerSubGroup)
	}
	if _, err := config.SplitAddrs(o.Config.Broker().NamesrvAddr); err != nil {
		o.Log.Error("namesrvAddr cannot be used, the broker is not registered", "error", err)
	}
	return discovery.New(discovery.Options{Configured: func() string { return o.Config.Broker().NamesrvAddr },
		AddressServer: url, LookupHost: o.LookupHost, Clock: o.Clock, Log: o.Log})
}

// followList looks for new name servers between the periodic registrations.
func (r *Registrar) followList() {
	c := r.o.Config.Broker()
	period := tasks.Millis(c.UpdateNameServerAddrPeriod)
	if c.FetchNamesrvAddrByAddressServer {
		period = min(period, tasks.Millis(c.FetchNamesrvAddrInterval))
	}
	clock.Every(r.o.Clock.NewTicker(period), r.ctx.Done(), r.discover)
}

// Registered returns how many name servers have the broker's routes.
func (r *Registrar) Registered() (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, addr := range r.Servers() {
		if r.accepted[addr] {
			n++
		}
	}
	return n
}

// Ready returns why clients cannot find the broker, or nil. A broker may run without name servers.
func (r *Registrar) Ready() error {
	if addrs := r.Servers(); len(addrs) > 0 && r.Registered() == 0 {
		for _, addr := range addrs {
			if why, taken := r.nameTaken.Load(addr); taken {
				return fmt.Errorf("not registered: %v", why)
			}
		}
		return fmt.Errorf("not registered with any name server of %s", strings.Join(addrs, ";"))
	}
	return r.servers.Missing()
}

// RuntimeInfo adds the addresses in other networks to info.
func (r *Registrar) RuntimeInfo(info map[string]string) {
	if own := r.o.Config.Own(); own.NetworkAddrs != "" || own.MasterAddrs != "" {
		info["networkAddrs"], info["masterAddrs"] = own.NetworkAddrs, own.MasterAddrs
		info["defaultAddr"] = r.o.Self.RouteAddr()
	}
}

// noteListed is called with mu after each successful registration. The routes may have preceded the answer.
func (r *Registrar) noteListed(addr string) {
	now := r.o.Clock.Millis()
	if !r.accepted[addr] && r.o.Listed != nil {
		sent := now - int64(r.o.Config.Broker().RegisterBrokerTimeoutMills)
		r.o.Listed(cmp.Or(r.listedAt[addr], max(sent, r.o.Self.StartMillis)))
	}
	r.listedAt[addr] = now
}
