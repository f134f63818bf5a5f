package proxy

import "skylark/internal/metrics"

// NameServers returns the current addresses of the proxy's name servers.
func (p *Proxy) NameServers() []string { return p.cluster.NameServers() }

// Ready returns why the proxy cannot serve clients, or nil.
func (p *Proxy) Ready() error { return p.cluster.Ready() }

// Collect adds the proxy's metrics to s.
func (p *Proxy) Collect(s *metrics.Scrape) metrics.Node {
	n := p.grpc.Collect(s, "cluster")
	n.Remoting(p.remoting.Latency())
	n.Denials(p.cluster.Access.Audit.Denials())
	n.Gauge("skylark_proxy_brokers", "Broker names that the name servers list.").Add(int64(p.cluster.Brokers()))
	return n
}
