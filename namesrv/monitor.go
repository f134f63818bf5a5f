package namesrv

import (
	"errors"
	"time"

	"skylark/config"
	"skylark/internal/metrics"
)

// Ready returns why a started name server gives no routes, or nil.
func (ns *NameServer) Ready() error {
	if ns.awaitsBrokers(ns.settings()) {
		return errors.New("the name server waits for brokers to register (waitSecondsForService)")
	}
	return nil
}

func (ns *NameServer) awaitsBrokers(cfg *config.NamesrvConfig) bool {
	return cfg.NeedWaitForService && ns.o.Clock.Now().Sub(ns.started) < time.Duration(cfg.WaitSecondsForService)*time.Second
}

// Collect adds the name server's metrics to s.
func (ns *NameServer) Collect(s *metrics.Scrape) metrics.Node {
	n := s.Node("nameserver", metrics.Hostname())
	n.Remoting(ns.server.Latency())
	queued := n.Watermarks()
	for _, p := range ns.server.Pools() {
		queued.Add(int64(p.Size()), p.Name())
	}
	ns.routes.collect(n, ns.networks)
	return n
}

func (m *RouteInfoManager) collect(n metrics.Node, networks map[uint16]string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n.Gauge("skylark_namesrv_topics", "Topics that have a route.").Add(int64(len(m.topicQueueTable)))
	n.Gauge("skylark_namesrv_brokers", "Registered brokers.").Add(int64(len(m.brokerLiveTable)))
	missing := n.Gauge("skylark_namesrv_brokers_without_address", "Brokers whose networkAddrs lack a network.", "network")
	for _, network := range networks {
		missing.Add(0, network)
		for _, l := range m.brokerLiveTable {
			missing.Flag(l.reach.own[network] == "", network)
		}
	}
	masters := n.Gauge("skylark_namesrv_has_master", "1 if the broker name has a registered master.", "cluster", "broker_set")
	drained := n.Gauge("skylark_namesrv_drained", "1 while wipeWritePerm holds for the broker name.", "cluster", "broker_set")
	for name, b := range m.brokerAddrTable {
		drained.Flag(m.drains[name] != nil, b.data.Cluster, name)
		masters.Flag(b.data.MasterAddr() != "", b.data.Cluster, name)
	}
}
