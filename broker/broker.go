package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"

	"skylark/broker/dedup"
	"skylark/broker/internal/inside"
	"skylark/broker/internal/remoting"
	"skylark/broker/internal/roster"
	"skylark/broker/internal/state"
	"skylark/broker/pop"
	"skylark/broker/replicas"
	"skylark/broker/transaction"
	"skylark/client"
	"skylark/codec/body"
	"skylark/config"
	"skylark/ha"
	"skylark/internal/clock"
	"skylark/internal/latency"
	"skylark/internal/objstore"
	"skylark/internal/shared/servertls"
	"skylark/internal/shared/storeconf"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/store"
	"skylark/store/timer"
)

// Options of a broker.
type Options struct {
	// Config is what the files and flags say; it belongs to the broker from New on.
	Config *config.Set
	// NewEngine makes the event loops.
	NewEngine func(reactor.Options) reactor.Engine
	FS        vfs.FS
	Clock     clock.Clock
	Log       *slog.Logger
	// Dialer connects to name servers; nil = TCP.
	Dialer client.Dialer
	// Listen replaces bindAddress:listenPort and its VIP port (tests: port 0). No slaves are listened for then, unless
	// ListenHA says where.
	Listen   []string
	ListenHA string
	// ListenOn makes the listener for slaves; nil = TCP.
	ListenOn func(addr string) (net.Listener, error)
	// AwaitRegistration makes Start wait until the name servers have responded, or registerBrokerTimeoutMills has passed.
	AwaitRegistration bool
	// OpenBucket connects to the S3 server of tiered storage; with nil, objectStoreEndpoint is refused.
	OpenBucket func(objstore.Remote) (objstore.Bucket, error)
	// TimerWheelSlots is timer.Options.WheelSlots, for simulations.
	TimerWheelSlots int64
	// Proxy, if not nil, opens a gRPC port.
	Proxy *ProxyOptions
	// EmbeddedController promises that the caller runs the controller of Config.EmbeddedController, if there is one.
	EmbeddedController bool
	// Starting may be nil. Its end makes a Start that waits for DNS return its error.
	Starting context.Context
}

// Broker is a running broker.
type Broker struct {
	o     Options
	log   *slog.Logger
	store *store.MessageStore
	tables
	shared
	services
	state      stateLog
	defaults   *storeconf.Defaults
	remoting   *remoting.Server
	tls        *servertls.TLS
	engine     reactor.Engine
	proxy      grpcPort
	registered <-chan struct{}
	closed     sync.Once
	outdated   chan struct{}
	outdate    func() // closes outdated
}

// New loads the configuration files and recovers the store. Nothing is served yet.
func New(o Options) (*Broker, error) { return newBroker(o, inside.Hooks{}) }

func newBroker(o Options, h inside.Hooks) (*Broker, error) {
	o.FS = cmp.Or(o.FS, vfs.OS)
	o.Clock = cmp.Or(o.Clock, clock.System)
	o.Log = cmp.Or(o.Log, slog.Default())
	b := &Broker{o: o, log: o.Log.With("part", "broker"), outdated: make(chan struct{})}
	b.outdate = sync.OnceFunc(func() { close(b.outdated) })
	startMillis := o.Clock.Millis()
	if err := checkDLedger(&o); err != nil {
		return nil, err
	}
	if err := o.Config.Check(o.FS); err != nil {
		return nil, err
	}
	defaults, err := storeconf.ChooseDefaultsOn(h.Hostname, o.FS, o.Config, b.log)
	if err != nil {
		return nil, err
	}
	b.defaults = defaults
	if b.access, err = b.newAccess(); err != nil {
		return nil, err
	}
	crashed, err := store.Aborted(o.FS, o.Config.Store().StorePathRootDir)
	if err != nil {
		return nil, err
	}
	b.state.origin = state.ReadOrigin(o.FS, o.Config.Store().StorePathRootDir, crashed)
	missedReaders := roster.RanWithout(o.FS, o.Config.Store().StorePathRootDir)
	if b.tls, err = servertls.Load(o.Config, o.FS, b.log); err != nil {
		return nil, fmt.Errorf("broker: %w", err)
	}
	if err := b.configureProxy(); err != nil {
		return nil, err
	}
	if err := b.openStore(crashed); err != nil {
		return nil, err
	}
	if err := errors.Join(defaults.Save(), b.access.Open()); err != nil {
		return nil, errors.Join(err, b.store.Close())
	}
	if missedReaders {
		b.stale.ForgetCommits()
		b.stale.Save()
	}
	b.roster.TakeOver(o.Config.Store().StorePathRootDir, missedReaders && b.stale.Accounted())
	if b.store.MaxPhyOffset() == 0 {
		b.stale.NoteNewStore()
	}
	b.buildShared(startMillis)
	if err := b.buildServices(h, crashed); err != nil {
		return nil, errors.Join(err, b.store.Close())
	}
	b.buildRemoting(h)
	return b, nil
}

// Addr returns the address that the broker listens on.
func (b *Broker) Addr() netip.AddrPort { return b.engine.Addrs()[0] }

// AdvertisedAddr is host:port as name servers give it to clients.
func (b *Broker) AdvertisedAddr() string { return b.self.RouteAddr() }

// Store is the broker's message store, for tools that live in the same process.
func (b *Broker) Store() *store.MessageStore { return b.store }

// Parked is the number of pulls that wait for messages.
func (b *Broker) Parked() int { return b.consume.Parked().Parked() }

// Pop returns the state of POP consumption.
func (b *Broker) Pop() *pop.Service { return b.receive.Engine() }

// Timer is the service that keeps messages until their time, nil without timerWheelEnable.
func (b *Broker) Timer() *timer.TimerMessageStore { return b.delivery.Engines().Timer }

// Transactions are the half messages of this broker.
func (b *Broker) Transactions() *transaction.TransactionalMessageService {
	return b.delivery.Engines().Transactions
}

// Latency is the histograms of all requests since the start, for metrics.
func (b *Broker) Latency() *latency.Snapshot { return b.latency.Snapshot() }

// Duplicates returns the windows of duplicate suppression, or nil if it is off.
func (b *Broker) Duplicates() *dedup.Windows { return b.produce.Duplicates() }

// RuntimeInfo returns the figures of GET_BROKER_RUNTIME_INFO.
func (b *Broker) RuntimeInfo() map[string]string { return b.manage.RuntimeInfo() }

// HA returns the master's side of replication. It is nil in controller mode.
func (b *Broker) HA() *ha.HAService { return b.cluster.HA() }

// HAAddr returns where slaves connect, or nil if the broker accepts none.
func (b *Broker) HAAddr() net.Addr { return b.cluster.HAAddr() }

// HAInfo returns the state of replication, as GET_BROKER_HA_STATUS does.
func (b *Broker) HAInfo() *body.HARuntimeInfo { return b.cluster.HAInfo() }

// Replicas returns what the broker knows of its controllers. It is zero outside controller mode and before Start.
func (b *Broker) Replicas() replicas.Status { return b.cluster.Replicas() }

// RequestCodes are the codes this broker serves; docs/reference/requests.md is checked against them.
func (b *Broker) RequestCodes() []int { return b.remoting.Table().Codes() }
