package proxy

import (
	"context"
	"log/slog"
	"net"
	"net/netip"

	"skylark/client"
	"skylark/config"
	"skylark/internal/metrics"
	"skylark/internal/shared/access"
	"skylark/internal/shared/backend"
	"skylark/internal/shared/servertls"
	"skylark/proxy/internal/grpcserver"
	"skylark/proxy/internal/upstream"
)

// LocalOptions are the parts of a broker that its own gRPC port uses. Other programs set broker.Options.Proxy instead.
type LocalOptions struct {
	Config      *config.Set // from config.NewProxySet
	Log         *slog.Logger
	TLS         *servertls.TLS
	TrustsProxy func(netip.Addr) bool
	Backend     backend.Backend
	Healthy     func() bool
	// MaxMessageBytes, if not nil, replaces maxMessageSize with a limit that may change.
	MaxMessageBytes func() int

	// Refers is true while a mirror routes to its source. The port then works as in cluster mode, with the fields below.
	Refers      func() bool
	Dialer      client.Dialer
	Users       *access.Service
	NameServers func() []string
}

// Local is the gRPC port of a broker.
type Local struct {
	server  *grpcserver.Server
	backend *referring
}

// StartLocal serves gRPC clients on l.
func StartLocal(l net.Listener, o LocalOptions) *Local {
	p := &Local{backend: &referring{Backend: o.Backend, refers: o.Refers, view: func() *upstream.Cluster {
		return upstream.NewInBroker(upstream.Options{Config: o.Config, Dialer: o.Dialer, Log: o.Log}, o.Users, o.NameServers)
	}}}
	p.server = grpcserver.New(grpcserver.Options{Backend: p.backend, Scout: p.backend, Config: o.Config, TLS: o.TLS, Log: o.Log,
		Healthy: o.Healthy, TrustsProxy: o.TrustsProxy, MaxMessageBytes: o.MaxMessageBytes})
	p.server.Start(l)
	return p
}

// Collect adds the port's metrics to s.
func (p *Local) Collect(s *metrics.Scrape) { p.server.Collect(s, "local") }

// Close drains the port until ctx ends.
func (p *Local) Close(ctx context.Context) {
	p.server.Close(ctx)
	p.backend.Close()
}
