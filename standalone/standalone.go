// Package standalone runs a whole system in one process: a name server and a broker. It is what `skylark standalone`
// and the test system of package skylarktest are made of.
package standalone

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/netip"

	"skylark/broker"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/objstore"
	"skylark/internal/vfs"
	"skylark/namesrv"
	"skylark/reactor"
)

// Options of a system.
type Options struct {
	Namesrv *config.Set
	Broker  *config.Set
	// NamesrvListen and BrokerListen replace the addresses of the configuration (tests: port 0).
	NamesrvListen []string
	BrokerListen  []string
	NewEngine     func(reactor.Options) reactor.Engine
	FS            vfs.FS
	Clock         clock.Clock
	Log           *slog.Logger
	// OpenBucket connects to the S3 server of tiered storage; with nil, objectStoreEndpoint is refused.
	OpenBucket func(objstore.Remote) (objstore.Bucket, error)
	// Proxy, if not nil, opens a gRPC port.
	Proxy *broker.ProxyOptions
	// Starting is broker.Options.Starting.
	Starting context.Context
}

// System is a name server and a broker registered with it.
type System struct {
	namesrv *namesrv.NameServer
	broker  *broker.Broker
}

// Start starts both. The broker is registered when it returns if it was reachable, which in one process it is.
// The name server takes the broker's TLS settings and proxyProtocolTrustedNetworks where it has none of its own.
func Start(o Options) (*System, error) {
	o.FS = cmp.Or(o.FS, vfs.OS)
	if err := o.Broker.Check(o.FS); err != nil {
		return nil, err
	}
	if o.Namesrv != nil {
		o.Namesrv.InheritTLS(o.Broker)
		list := o.Broker.Own().ProxyProtocolTrustedNetworks
		if list != "" && o.Namesrv.Own().ProxyProtocolTrustedNetworks == "" {
			o.Namesrv.Override("proxyProtocolTrustedNetworks", list)
		}
	}
	ns, err := namesrv.New(namesrv.Options{Config: o.Namesrv, FS: o.FS, Clock: o.Clock, Log: o.Log, NewEngine: o.NewEngine,
		Listen: o.NamesrvListen})
	if err != nil {
		return nil, err
	}
	if err := ns.Start(); err != nil {
		return nil, err
	}
	s := &System{namesrv: ns}
	o.Broker.Override("namesrvAddr", local(ns.Addr()).String())
	if s.broker, err = broker.New(broker.Options{OpenBucket: o.OpenBucket, Starting: o.Starting,
		Config: o.Broker, NewEngine: o.NewEngine, FS: o.FS, Clock: o.Clock,
		Log: o.Log, Listen: o.BrokerListen, AwaitRegistration: true, Proxy: o.Proxy}); err == nil {
		err = s.broker.Start()
	}
	if err != nil {
		return nil, errors.Join(err, ns.Close(context.Background()))
	}
	return s, nil
}

// local is how this host reaches a listener that may be bound to all addresses.
func local(a netip.AddrPort) netip.AddrPort {
	if !a.Addr().IsUnspecified() {
		return a
	}
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), a.Port())
}

// NamesrvAddr is host:port for clients on this host.
func (s *System) NamesrvAddr() string { return local(s.namesrv.Addr()).String() }

// BrokerAddr is the broker's address as clients get it.
func (s *System) BrokerAddr() string { return s.broker.AdvertisedAddr() }

// GRPCAddr is the endpoint for gRPC clients on this host, or "" if there is none.
func (s *System) GRPCAddr() string {
	if addr := s.broker.GRPCAddr(); addr.IsValid() {
		return local(addr).String()
	}
	return ""
}

// Broker is the system's broker.
func (s *System) Broker() *broker.Broker { return s.broker }

// NameServer is the system's name server.
func (s *System) NameServer() *namesrv.NameServer { return s.namesrv }

// Close stops the broker, then the name server.
func (s *System) Close(ctx context.Context) error {
	return errors.Join(s.broker.Close(ctx), s.namesrv.Close(ctx))
}
