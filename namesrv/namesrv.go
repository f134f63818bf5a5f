package namesrv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"skylark/client"
	"skylark/config"
	"skylark/config/update"
	"skylark/internal/clock"
	"skylark/internal/latency"
	"skylark/internal/shared/netconf"
	"skylark/internal/shared/reqtable"
	"skylark/internal/shared/servertls"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/reactor/rpc"
	"skylark/reactor/std"
)

// Options of a name server. Config is required; the rest has defaults.
type Options struct {
	// Config is from config.NewNamesrvSet, loaded.
	Config *config.Set
	// ConfigFile is where UPDATE_NAMESRV_CONFIG saves, instead of configStorePath.
	ConfigFile string
	FS         vfs.FS       // vfs.OS
	Clock      clock.Clock  // clock.System
	Log        *slog.Logger // slog.Default()
	// NewEngine makes the engine; the caller may add to its options. nil: package std.
	NewEngine func(reactor.Options) reactor.Engine
	// Dialer makes the connections to brokers that are notified. nil: net.Dialer.
	Dialer client.Dialer
	// Listen are host:port addresses, instead of bindAddress and listenPort. Port 0 picks a free one.
	Listen []string
}

func (o *Options) ensureDefaults() {
	o.FS = cmp.Or(o.FS, vfs.OS)
	o.Clock = cmp.Or(o.Clock, clock.System)
	o.Log = cmp.Or(o.Log, slog.Default())
	if o.NewEngine == nil {
		o.NewEngine = func(eo reactor.Options) reactor.Engine { return std.New(eo) }
	}
}

// NameServer serves one set of routes (Java NamesrvController).
type NameServer struct {
	o       Options
	routes  *RouteInfoManager
	kv      *KVConfigManager
	file    *brokerFile
	server  *rpc.Server
	table   reqtable.Table
	engine  reactor.Engine
	expiry  *expiry
	notify  *NotifyService
	peers   peers
	started time.Time

	networks  map[uint16]string // by port
	vacancies *expiry

	changing sync.Mutex // from a change of the routes to the queueing of its notifications

	closeOnce sync.Once
	closeErr  error
}

// New makes a name server that does not run yet. It starts nothing and writes no file.
func New(o Options) (*NameServer, error) {
	if o.Config == nil {
		return nil, errors.New("namesrv: Options.Config is missing")
	}
	o.ensureDefaults()
	if err := o.Config.Check(o.FS); err != nil {
		return nil, err
	}
	secure, err := servertls.Load(o.Config, o.FS, o.Log)
	if err != nil {
		return nil, fmt.Errorf("namesrv: %w", err)
	}
	cfg := o.Config.Namesrv()
	ns := &NameServer{o: o, routes: NewRouteInfoManager(o.Config.Namesrv), networks: networkPorts(o.Config)}
	ns.kv = NewKVConfigManager(o.FS, cfg.KvConfigPath, o.Log)
	ns.server = rpc.NewServer(o.Clock, o.Log)
	ns.server.SetLatency(latency.NewRecorder(o.Clock, 0))
	ns.peers = peers{remove: ns.connectionClosed, conns: map[uint64]reactor.Conn{}}
	ns.server.SetListener(rpc.ConnListener{Opened: ns.peers.opened, Closed: ns.peers.closed})
	ns.expiry = newExpiry(o.Clock, time.Duration(cfg.ScanNotActiveBrokerInterval)*time.Millisecond, ns.expire)
	ns.vacancies = newExpiry(o.Clock, 0, ns.routes.endVacancies)
	ns.notify = NewNotifyService(client.New(client.Options{
		Dialer: secure.Dialer(o.Dialer), LinkTimeout: client.ServerLinkTimeout, Log: o.Log, WriteTimeout: notifyTimeout,
		ConnectTimeout: time.Duration(o.Config.Client().ConnectTimeoutMillis) * time.Millisecond,
	}), o.Log)
	ns.table.Use(secure.MembersOnly(isPublic))
	ns.register(cfg)
	eo := secure.Listening(netconf.EngineOptions(o.Config, o.Log, listenAddrs(&o)...))
	if err := eo.EnsureDefaults().Validate(); err != nil {
		return nil, fmt.Errorf("namesrv: %w", err)
	}
	ns.file = newBrokerFile(&ns.o, ns.routes, listenAddrs(&o)[0])
	ns.engine = o.NewEngine(eo)
	return ns, nil
}

// listenAddrs returns the main addresses, and then those of the other networks.
func listenAddrs(o *Options) []string {
	server := o.Config.Server()
	listen := o.Listen
	if len(listen) == 0 {
		listen = []string{net.JoinHostPort(server.BindAddress, strconv.Itoa(server.ListenPort))}
	}
	host, _, _ := net.SplitHostPort(listen[0]) // the engine reports a bad address
	for _, port := range slices.Sorted(maps.Keys(networkPorts(o.Config))) {
		listen = append(slices.Clip(listen), net.JoinHostPort(host, strconv.Itoa(int(port))))
	}
	return listen
}

// Start reads the KV configuration and begins to serve. An address in use or a damaged file is an error that
// names it.
func (ns *NameServer) Start() error {
	if err := ns.kv.Load(); err != nil {
		return err
	}
	ns.file.load()
	ns.started = ns.o.Clock.Now()
	if err := ns.engine.Start(ns.server); err != nil {
		return fmt.Errorf("namesrv: %w", err)
	}
	ns.o.Log.Info("The Name Server boot success", "addresses", ns.engine.Addrs(), "engine", ns.engine.Name())
	return nil
}

// Addr is the first address it listens on.
func (ns *NameServer) Addr() netip.AddrPort {
	if addrs := ns.engine.Addrs(); len(addrs) > 0 {
		return addrs[0]
	}
	return netip.AddrPort{}
}

// Close ends everything and returns when nothing runs any more; the error is ctx's if connections could not
// be closed in its time. It may be called again, and without Start.
func (ns *NameServer) Close(ctx context.Context) error {
	ns.closeOnce.Do(func() { ns.closeErr = ns.shutdown(ctx) })
	return ns.closeErr
}

func (ns *NameServer) shutdown(ctx context.Context) error {
	ns.engine.StopAccepting()
	if server := ns.o.Config.Server(); server.EnableShutdownGracefully {
		wait := time.Duration(server.ShutdownWaitTimeSeconds) * time.Second
		if deadline, ok := ctx.Deadline(); ok {
			wait = min(wait, deadline.Sub(ns.o.Clock.Now()))
		}
		ns.server.Drain(wait)
	}
	err := ns.engine.Stop(ctx)
	ns.server.Close()
	ns.expiry.close()
	ns.vacancies.close()
	ns.peers.wg.Wait()
	ns.file.close()
	ns.notify.Close()
	if err != nil {
		return fmt.Errorf("namesrv: %w", err)
	}
	return nil
}

// settings is the running configuration.
func (ns *NameServer) settings() *config.NamesrvConfig { return ns.o.Config.Namesrv() }

// change runs one change of the routes and does what it calls for.
func (ns *NameServer) change(f func() Effects) {
	ns.changing.Lock()
	eff := f()
	ns.notify.Submit(eff.Changes)
	ns.changing.Unlock()
	ns.file.saveSoon()
	if eff.vacated {
		ns.vacancies.arm(ns.o.Clock.Now())
	}
	for _, conn := range eff.Close {
		if c := ns.peers.get(conn); c != nil {
			c.Close(errSilentBroker)
		}
	}
	ns.notify.Forget(eff.Gone)
	for _, n := range eff.Notes {
		ns.o.Log.Log(context.Background(), n.Level, n.Msg, n.Args...)
	}
}

// errSilentBroker is why the connection of an expired broker is closed.
var errSilentBroker = errors.New("namesrv: the broker was silent for too long")

func (ns *NameServer) connectionClosed(conn uint64) {
	ns.change(func() Effects { return ns.routes.ConnectionClosed(conn) })
}

func (ns *NameServer) expire(now time.Time) (next time.Time) {
	ns.change(func() (eff Effects) {
		next, eff = ns.routes.Expire(now)
		return eff
	})
	return next
}

// changeable are the settings as commands change them.
func (ns *NameServer) changeable() *update.Settings {
	return &update.Settings{Set: ns.o.Config, FS: ns.o.FS, Log: ns.o.Log,
		File:      func() string { return cmp.Or(ns.o.ConfigFile, ns.settings().ConfigStorePath) },
		BlackList: func() string { return ns.settings().ConfigBlackList }}
}

// RequestCodes are the codes that are served; docs/reference/requests.md is checked against them.
func (ns *NameServer) RequestCodes() []int { return ns.table.Codes() }
