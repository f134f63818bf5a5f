// Package local holds what a broker knows about itself: its addresses and its current role. Package cluster changes the
// role; the services only read it.
package local

import (
	"cmp"
	"net"
	"net/netip"
	"strconv"
	"sync/atomic"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/shared/resperr"
	"skylark/store"
)

// State is the identity and role of this broker.
type State struct {
	// Addr and HAAddr are for clients and for slaves. They are set while the broker starts; work that begins before it
	// listens must use StoreHost.
	Addr, HAAddr Address
	// StartMillis is when the broker was created.
	StartMillis int64
	// Ready is set once the broker accepts connections.
	Ready atomic.Bool
	// Acting is set while this slave acts as master.
	Acting atomic.Bool
	// Isolated is set while the broker must not appear in routes.
	Isolated atomic.Bool
	// Retiring is set while routes must not lead producers here.
	Retiring atomic.Bool
	// LacksTables is set while the broker is built. See CheckTables.
	LacksTables func() bool

	config    *config.Set
	store     *store.MessageStore
	storeHost atomic.Value // Addr.Host, until FollowName corrects it
	names     *resolver
	route     atomic.Value // replaces Addr.Text in routes
	startPort string       // listenPort at the start
	startIP   string       // brokerIP1 at the start
}

// New returns the state of a broker that is not ready yet.
func New(set *config.Set, st *store.MessageStore, startMillis int64) *State {
	return &State{config: set, store: st, StartMillis: startMillis, names: newResolver()}
}

// Advertise sets Addr and HAAddr for a broker that listens on port.
func (s *State) Advertise(port int) (err error) {
	if s.Addr, err = s.names.advertise(s.config, port); err != nil {
		return err
	}
	s.storeHost.Store(s.Addr.Host)
	s.startIP, s.startPort = s.config.Broker().BrokerIP1, strconv.Itoa(s.config.Server().ListenPort)
	return s.AdvertiseHA(s.config.Store().HaListenPort)
}

// AdvertiseHA sets HAAddr for a broker that accepts slaves on port.
func (s *State) AdvertiseHA(port int) (err error) {
	s.HAAddr, err = s.names.advertiseHA(s.config, s.Addr, port)
	return err
}

// RouteAddr returns the address that name servers give to clients.
func (s *State) RouteAddr() string {
	if addr, ok := s.route.Load().(string); ok {
		return addr
	}
	return s.Addr.Text
}

// Reroute applies changes of brokerIP1 and listenPort to RouteAddr, and reports whether that has changed. Controllers know
// a replica by the address of its start, so there a change waits for the next one.
func (s *State) Reroute() bool {
	c := s.config.Broker()
	if c.EnableControllerMode || s.config.Own().AdvertiseAddr != "" && s.config.Given("advertiseAddr") {
		return false
	}
	host, port, _ := net.SplitHostPort(s.Addr.Text)
	if c.BrokerIP1 != s.startIP {
		own, _ := localAddr()
		host = cmp.Or(c.BrokerIP1, own.String())
	}
	if next, _ := s.config.Lookup("listenPort"); next != s.startPort && next != "0" {
		port = next
	}
	before := s.RouteAddr()
	s.route.Store(net.JoinHostPort(host, port))
	return s.RouteAddr() != before
}

// StoreHost returns the address that stored messages carry.
func (s *State) StoreHost() netip.AddrPort {
	host, _ := s.storeHost.Load().(netip.AddrPort)
	return host
}

// IsSlave reports whether the log is a copy of a master's.
func (s *State) IsSlave() bool { return s.store.Following() }

var errNoTables = resperr.New(codec.RespServiceNotAvailable,
	"this slave has not copied the topics, groups, offsets and users of its master yet")

// CheckTables returns an error that clients retry if an entry that a table lacks may well exist at the master. The
// broker must then neither create the entry, nor assume a default, nor say that there is none. It may wait, and the
// caller must hold no lock of a table.
func (s *State) CheckTables() error {
	if s.LacksTables != nil && s.LacksTables() {
		return errNoTables
	}
	return nil
}

// ServesAsMaster reports whether this broker is the master or acts as one.
func (s *State) ServesAsMaster() bool { return !s.IsSlave() || s.Acting.Load() }

// DeliveryPaused reports whether another replica is responsible for delayed and timed messages.
func (s *State) DeliveryPaused() bool { return !s.ServesAsMaster() }

// Escapes reports whether this slave acts as master and sends what it would append to other brokers.
func (s *State) Escapes() bool {
	return s.IsSlave() && s.Acting.Load() && s.config.Broker().EnableRemoteEscape
}

// Queue returns the full name of a queue on this broker.
func (s *State) Queue(topic string, id int32) body.MessageQueue {
	return body.MessageQueue{BrokerName: s.config.Broker().BrokerName, QueueID: id, Topic: topic}
}

// ExtForwardedConn is the field in which a former master numbers the clients that it forwards on one connection.
const ExtForwardedConn = "forwardedConn"

// ExtForwardedSince and ExtForwardedSinceIfNew are the fields in which it passes on a clients.Start.
const ExtForwardedSince, ExtForwardedSinceIfNew = "forwardedSince", "forwardedSinceIfNew"

// ExtForwardedStored is the field in which it says that a broadcasting consumer has an offset of its own.
const ExtForwardedStored = "forwardedStored"

// ExtForwardedBegins is the field for clients.Member.Begins.
const ExtForwardedBegins = "forwardedBegins"

// ExtForwardedSubscribes is the field for clients.Start.Subscribes.
const ExtForwardedSubscribes = "forwardedSubscribes"
