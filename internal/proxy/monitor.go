package proxy

// NameServers returns the current addresses of the proxy's name servers.
func (p *Proxy) NameServers() []string { return p.cluster.NameServers() }

// Ready returns why the proxy cannot serve clients, or nil.
func (p *Proxy) Ready() error { return p.cluster.Ready() }
