package broker

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"syscall"

	"skylark/broker/internal/localproxy"
	"skylark/config"
	"skylark/internal/shared/netconf"
	"skylark/internal/shared/servertls"
	"skylark/proxy"
)

// ProxyOptions make a broker serve gRPC clients itself, which RocketMQ calls local mode.
type ProxyOptions struct {
	// Config is a set of config.NewProxySet; nil means the defaults. It takes bindAddress, maxConnections, maxMessageSize,
	// proxyProtocolTrustedNetworks and the TLS settings from the broker where it has none of its own.
	Config *config.Set
	// Listen replaces bindAddress:grpcServerPort (tests: port 0).
	Listen string
	// Optional makes a port that is taken a warning.
	Optional bool
	// CreateTopics applies autoCreateTopicEnable to gRPC clients, and lets a topic without a message.type take all types.
	CreateTopics bool
}

// grpcPort is zero if the broker has none.
type grpcPort struct {
	config *config.Set
	tls    *servertls.TLS
	server *proxy.Local
	addr   netip.AddrPort
}

// GRPCAddr returns the address of the gRPC port. It is not valid if the broker has none.
func (b *Broker) GRPCAddr() netip.AddrPort { return b.proxy.addr }

// configureProxy completes and checks the settings of the gRPC port.
func (b *Broker) configureProxy() (err error) {
	if b.o.Proxy == nil {
		return nil
	}
	set := b.o.Proxy.Config
	if set == nil {
		set = config.NewProxySet()
	}
	authorizes := set.Auth().AuthorizationEnabled || set.Proxy().EnableACL
	if authorizes && !b.access.Authorizes() || set.Auth().AuthenticationEnabled && !b.access.Enforced() {
		return errors.New("broker: the proxy's settings turn on access control, but local mode uses the broker's: set " +
			"authenticationEnabled and authorizationEnabled, or aclEnable, in the broker's configuration")
	}
	for _, key := range []string{"bindAddress", "maxConnections", "maxMessageSize"} {
		own, _ := set.Lookup(key)
		if value, _ := b.o.Config.Lookup(key); !set.Given(key) && value != own {
			set.Override(key, value)
		}
	}
	set.InheritTLS(b.o.Config)
	if b.proxy.tls, err = servertls.Load(set, b.o.FS, b.log); err != nil {
		return fmt.Errorf("broker: gRPC: %w", err)
	}
	b.proxy.config = set
	return nil
}

func (b *Broker) startProxy() error {
	o, p := b.o.Proxy, &b.proxy
	if o == nil {
		return nil
	}
	addr := net.JoinHostPort(p.config.Server().BindAddress, strconv.Itoa(p.config.Proxy().GrpcServerPort))
	l, err := net.Listen("tcp", cmp.Or(o.Listen, addr))
	if o.Optional && errors.Is(err, syscall.EADDRINUSE) {
		b.log.Warn("gRPC clients are not served, because the port is taken; choose another with grpcServerPort", "error", err)
		return nil
	} else if err != nil {
		return fmt.Errorf("broker: grpcServerPort: %w", err)
	}
	direct, trust := b.localBackend(), b.o.Config
	if p.config.Own().ProxyProtocolTrustedNetworks != "" {
		trust = p.config
	}
	var maxMessageBytes func() int
	if !p.config.Given("maxMessageSize") {
		maxMessageBytes = func() int { return b.o.Config.Snapshot().Store.MaxMessageSize }
	}
	p.addr = l.Addr().(*net.TCPAddr).AddrPort()
	p.server = proxy.StartLocal(l, proxy.LocalOptions{Config: p.config, Log: b.o.Log, TLS: p.tls, Backend: direct,
		Healthy: direct.Healthy, TrustsProxy: netconf.TrustsProxy(trust), MaxMessageBytes: maxMessageBytes,
		Refers: b.mirrors.Refers, Dialer: b.tls.Dialer(b.o.Dialer), Users: b.access, NameServers: b.registrar.Servers})
	b.log.Info("gRPC port open", "listen", p.addr)
	return nil
}

func (b *Broker) localBackend() *localproxy.Backend {
	return localproxy.New(localproxy.Options{
		Config: b.o.Config, Latency: b.latency, Durable: b.durable, Access: b.access, Topics: b.topics,
		Groups: b.groups, Clients: b.clients, Produce: b.produce, Delivery: b.delivery, Consume: b.consume, Receive: b.receive,
		Admit: b.admit, Self: b.self, Statics: b.statics, Server: b.server, CreateTopics: b.o.Proxy.CreateTopics,
	})
}
