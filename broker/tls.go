package broker

// warnOfOpenPorts names the ports that access control does not cover, unless mutual TLS does.
func (b *Broker) warnOfOpenPorts() {
	if !b.access.Enforced() || b.tls.RequiresMembers() {
		return
	}
	warn := func(risk, key, addr string) {
		b.log.Warn("access control is on, but without tls.cluster.mode=require "+risk, key, addr)
	}
	if addr := b.HAAddr(); addr != nil {
		warn("the replication port gives all messages to anybody", "haListenPort", addr.String())
	}
	cfg := b.o.Config.Broker()
	if cfg.NamesrvAddr != "" {
		warn("a name server lets anybody register brokers and delete routes", "namesrvAddr", cfg.NamesrvAddr)
	}
	if cfg.EnableControllerMode {
		warn("a controller lets anybody elect masters and send Raft messages", "controllerAddr", cfg.ControllerAddr)
	}
}
