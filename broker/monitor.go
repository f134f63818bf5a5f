package broker

import (
	"cmp"

	"skylark/broker/internal/collect"
	"skylark/broker/internal/local"
	"skylark/broker/internal/localproxy"
	"skylark/config"
	"skylark/internal/metrics"
	"skylark/internal/shared/insight"
)

// NameServers returns the current addresses of the broker's name servers.
func (b *Broker) NameServers() []string { return b.registrar.Servers() }

// Ready returns why a started broker cannot do the work of its role, or nil.
func (b *Broker) Ready() error { return cmp.Or(b.cluster.Ready(), b.registrar.Ready()) }

// Leads returns why a started broker is not the master that clients should reach, or nil.
func (b *Broker) Leads() error { return b.cluster.Leads() }

// Collect adds the metrics of a started broker, and of its gRPC port, to s.
func (b *Broker) Collect(s *metrics.Scrape) metrics.Node {
	if b.proxy.server != nil {
		b.proxy.server.Collect(s)
	}
	return collect.Broker(s, collect.Options{
		Config: b.o.Config, FS: b.o.FS, Clock: b.o.Clock, Self: b.self, Store: b.store, Stats: b.stats, Latency: b.latency,
		Topics: b.topics, Groups: b.groups, Offsets: b.offsets, Producers: b.producers, Consumers: b.clients.Consumers(),
		Pop: b.receive.Engine(), Delivery: b.delivery, Manage: b.manage, Cluster: b.cluster, Registrar: b.registrar,
		Access: b.access, Queued: b.remoting.Queued(), IsGRPC: localproxy.IsClient,
		Mirrors: b.mirrors.List(&insight.MirrorHeader{}).Mirrors,
	})
}

// Address is an advertised address and the reason why it was chosen.
type Address = local.Address

// Advertised returns what a broker with these settings would advertise to clients and to slaves.
func Advertised(set *config.Set) (main, ha Address, err error) { return local.Addresses(set) }
