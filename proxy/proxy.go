// Package proxy serves RocketMQ's gRPC protocol. A Proxy stands in front of any brokers and also has a remoting port
// (cluster mode); a Local is part of a broker (local mode). Neither keeps durable state. See docs/manual/proxy.md.
package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"time"

	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/linger"
	"skylark/internal/shared/netconf"
	"skylark/internal/shared/servertls"
	"skylark/internal/vfs"
	"skylark/proxy/internal/cluster"
	"skylark/proxy/internal/grpcserver"
	"skylark/proxy/internal/relay"
	"skylark/proxy/internal/upstream"
	"skylark/reactor"
)

// Options lists everything that the package uses.
type Options struct {
	Config    *config.Set // from config.NewProxySet
	NewEngine func(reactor.Options) reactor.Engine
	Log       *slog.Logger
}

// Proxy is a running proxy.
type Proxy struct {
	config   *config.Set
	cluster  *upstream.Cluster
	backend  *cluster.Backend
	grpc     *grpcserver.Server
	remoting *relay.Server
	listener net.Listener
	peers    []string
}

// Start binds both ports and serves them. The name servers and brokers need not be running yet.
func Start(o Options) (*Proxy, error) {
	settings, log := o.Config.Proxy(), o.Log.With("part", "proxy")
	secure, err := servertls.Load(o.Config, vfs.OS, log)
	if err != nil {
		return nil, err
	}
	p := &Proxy{config: o.Config}
	if p.peers, err = config.SplitAddrs(settings.ProxyPeerAddrs); err != nil {
		return nil, fmt.Errorf("proxyPeerAddrs: %w", err)
	}
	if p.cluster, err = upstream.New(upstream.Options{Config: o.Config, Dialer: secure.Dialer(nil), Log: o.Log}); err != nil {
		return nil, err
	}
	addr := func(port int) string { return net.JoinHostPort(o.Config.Server().BindAddress, strconv.Itoa(port)) }
	if p.listener, err = net.Listen("tcp", addr(settings.GrpcServerPort)); err != nil {
		p.cluster.Close()
		return nil, fmt.Errorf("grpcServerPort: %w", err)
	}
	network := secure.Listening(netconf.EngineOptions(o.Config, log, addr(settings.RemotingListenPort)))
	p.remoting, err = relay.Start(relay.Options{Config: settings, Cluster: p.cluster, Engine: o.NewEngine(network), Log: log})
	if err != nil {
		p.cluster.Close()
		return nil, errors.Join(fmt.Errorf("remotingListenPort: %w", err), p.listener.Close())
	}
	p.backend = cluster.New(p.cluster)
	p.grpc = grpcserver.New(grpcserver.Options{Backend: p.backend, Scout: p.backend, Config: o.Config, TLS: secure, Log: o.Log,
		TrustsProxy: network.TrustsProxy})
	p.grpc.Start(p.listener)
	log.Info("proxy started in cluster mode", "grpc", p.GRPCAddr(), "remoting", p.RemotingAddr(),
		"namesrv", settings.NamesrvAddr)
	return p, nil
}

// GRPCAddr returns the address that the gRPC service is bound to.
func (p *Proxy) GRPCAddr() string { return p.listener.Addr().String() }

// RemotingAddr returns the address that the remoting port is bound to.
func (p *Proxy) RemotingAddr() string { return p.remoting.Addr().String() }

// Leave serves on until the clients can do without this proxy, stopDrainMillis is over or ctx ends.
// It returns at once without proxyPeerAddrs.
func (p *Proxy) Leave(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, time.Duration(p.config.Own().StopDrainMillis)*time.Millisecond)
	defer stop()
	balanced, cancel := context.WithTimeout(ctx, relay.BalancerDelay)
	defer cancel()
	p.remoting.Leave(ctx, p.peers)
	// Close tells gRPC clients to connect anew, which must not lead them here again.
	linger.While(balanced, clock.System, func() bool { return relay.IsBalancer(p.peers) && p.grpc.HasClients() })
}

// Close drains both ports at once, and then leaves the brokers.
func (p *Proxy) Close(ctx context.Context) error {
	defer p.cluster.Close()
	defer p.backend.Close()
	remoting := make(chan error, 1)
	go func() { remoting <- p.remoting.Close(ctx) }()
	p.grpc.Close(ctx)
	return <-remoting
}
