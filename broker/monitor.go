package broker

import "cmp"

// NameServers returns the current addresses of the broker's name servers.
func (b *Broker) NameServers() []string { return b.registrar.Servers() }

// Ready returns why a started broker cannot do the work of its role, or nil.
func (b *Broker) Ready() error { return cmp.Or(b.cluster.Ready(), b.registrar.Ready()) }
