package proxy

import (
	"skylark/proxy/internal/cluster"
	"skylark/proxy/internal/upstream"
)

func (p *Proxy) Backend() *cluster.Backend  { return p.backend }
func (p *Proxy) Cluster() *upstream.Cluster { return p.cluster }
