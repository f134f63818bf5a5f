package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"skylark/client"
	"skylark/config"
	"skylark/config/update"
	"skylark/controller/replicas"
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

// Options of a controller. Config is required; the rest has defaults.
type Options struct {
	// Config is from config.NewControllerSet, or from config.NewNamesrvSet when it runs beside a name server; loaded.
	Config *config.Set
	// ConfigFile is where UPDATE_CONTROLLER_CONFIG saves, instead of configStorePath.
	ConfigFile string
	FS         vfs.FS       // vfs.OS
	Clock      clock.Clock  // clock.System
	Log        *slog.Logger // slog.Default()
	// NewEngine makes the engine. nil: package std.
	NewEngine func(reactor.Options) reactor.Engine
	// Dialer makes the connections to other controllers and to brokers. nil: net.Dialer.
	Dialer client.Dialer
	// Embedded says that each member runs beside one replica of a broker group, which may bring a log from DLedger.
	Embedded bool
}

func (o *Options) ensureDefaults() {
	o.FS = cmp.Or(o.FS, vfs.OS)
	o.Clock = cmp.Or(o.Clock, clock.System)
	o.Log = cmp.Or(o.Log, slog.Default())
	o.Log = o.Log.With("part", "controller")
	if o.NewEngine == nil {
		o.NewEngine = func(eo reactor.Options) reactor.Engine { return std.New(eo) }
	}
}

// Controller is one member of a group of controllers (Java ControllerManager with DLedgerController).
type Controller struct {
	o       Options
	members membership // as configured
	view    atomic.Pointer[peerView]
	beats   *heartbeats
	server  *rpc.Server
	table   reqtable.Table
	engine  reactor.Engine
	client  *client.Client
	notify  *NotifyService
	loop    *loop
	links   map[uint64]*link // by RaftID; owned by the loop
	ctx     context.Context  // of the links
	cancel  context.CancelFunc
	failed  chan struct{}
	started time.Time
	tally   tally
	appends *latency.Recorder // of proposals; nil in a Stepper

	bootMillis  int64 // on the wall clock
	endingLinks sync.WaitGroup

	// Where messages of Raft and notifications go: to links and notify, or to a Stepper's owner.
	sendRaft   func(m *raftpb.Message)
	sendNotice func(addrs []string, g *replicas.Group)

	// probing lets brokers be asked whether they are gone, when their connection has ended; a Stepper has no sockets.
	probing atomic.Bool
	probes  sync.WaitGroup

	closeOnce sync.Once
	closeErr  error
}

// New makes a controller that does not run yet. It starts nothing and writes no file. Its errors name the keys.
func New(o Options) (*Controller, error) { return newController(o, false) }

// newController is New; inline serves requests where they arrive, without pools.
func newController(o Options, inline bool) (*Controller, error) {
	if o.Config == nil {
		return nil, errors.New("controller: Options.Config is missing")
	}
	o.ensureDefaults()
	if err := o.Config.Check(o.FS); err != nil {
		return nil, err
	}
	members, err := membersOf(o.Config.Controller())
	if err != nil {
		return nil, err
	}
	secure, err := servertls.Load(o.Config, o.FS, o.Log)
	if err != nil {
		return nil, fmt.Errorf("controller: %w", err)
	}
	c := &Controller{o: o, members: members, links: map[uint64]*link{}, failed: make(chan struct{}),
		started: o.Clock.Now(), bootMillis: o.Clock.Millis()}
	c.view.Store(&peerView{members: members.members})
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.beats = newHeartbeats(o.Clock.Now())
	c.server = rpc.NewServer(o.Clock, o.Log)
	if !inline {
		c.server.SetLatency(latency.NewRecorder(o.Clock, 0))
		c.appends = latency.NewRecorder(o.Clock, 0)
	}
	c.server.SetListener(rpc.ConnListener{Closed: func(conn reactor.Conn, _ error) {
		c.connClosed(conn.ID())
	}})
	c.client = client.New(client.Options{Dialer: secure.Dialer(o.Dialer), LinkTimeout: client.ServerLinkTimeout, Log: o.Log,
		WriteTimeout: notifyTimeout, ConnectTimeout: time.Duration(o.Config.Client().ConnectTimeoutMillis) * time.Millisecond})
	c.notify = newNotifyService(c.client, o.Log)
	c.sendNotice, c.sendRaft = c.notify.submit, c.sendByLink
	c.table.Use(secure.MembersOnly(nil))
	c.register(inline)
	eo := secure.Listening(c.engineOptions())
	if err := eo.EnsureDefaults().Validate(); err != nil {
		return nil, fmt.Errorf("controller: %w", err)
	}
	c.engine = o.NewEngine(eo)
	return c, nil
}

func (c *Controller) engineOptions() reactor.Options {
	return netconf.EngineOptions(c.o.Config, c.o.Log, c.members.listenAddr(c.o.Config.Server().BindAddress))
}

// Start reads the log and begins to serve. An address or a directory in use, and a damaged log, are errors that name them.
func (c *Controller) Start() error {
	n, err := c.openNode()
	if err != nil {
		return err
	}
	c.loop = newLoop(c, n)
	c.updateView(n)
	c.beats = newHeartbeats(c.o.Clock.Now())
	if err := c.engine.Start(c.server); err != nil {
		c.loop = nil
		return errors.Join(fmt.Errorf("controller: %w", err), n.Close())
	}
	c.probing.Store(true)
	go c.loop.run()
	c.o.Log.Info("The Controller Server boot success", "addresses", c.engine.Addrs(), "engine", c.engine.Name(),
		"group", c.members.group, "self", c.members.self.id, "peers", c.peerList(), "dir", c.storeDir())
	return nil
}

// Addr is the address it listens on.
func (c *Controller) Addr() netip.AddrPort {
	if addrs := c.engine.Addrs(); len(addrs) > 0 {
		return addrs[0]
	}
	return netip.AddrPort{}
}

// Failed is closed when the disk has failed or the log turned out damaged: the controller serves no more and should be
// closed; Err tells why.
func (c *Controller) Failed() <-chan struct{} { return c.failed }

// Err is why Failed is closed, else nil.
func (c *Controller) Err() error {
	if c.loop == nil {
		return nil
	}
	if err := c.loop.err.Load(); err != nil {
		return *err
	}
	return nil
}

// Leading tells whether this member leads the group and decides.
func (c *Controller) Leading() bool { return c.loop != nil && c.loop.role.Load().Ready }

// Close hands the leadership on, ends everything and returns when nothing runs any more; the error is ctx's if
// connections could not be closed in its time. It may be called again, and without Start.
func (c *Controller) Close(ctx context.Context) error {
	c.closeOnce.Do(func() { c.closeErr = c.shutdown(ctx) })
	return c.closeErr
}

func (c *Controller) shutdown(ctx context.Context) error {
	c.engine.StopAccepting()
	if c.loop != nil {
		close(c.loop.stop)
		<-c.loop.done
	}
	for _, l := range c.links {
		l.drain(ctx)
	}
	c.probing.Store(false)
	c.cancel()
	err := c.engine.Stop(ctx)
	c.probes.Wait() // the engine tells of no more connections
	c.server.Close()
	c.notify.close()
	_ = c.client.Close() // a closed client has no errors to tell
	for _, l := range c.links {
		l.wg.Wait()
	}
	c.endingLinks.Wait()
	if c.loop != nil {
		err = errors.Join(err, c.loop.node.Close())
	}
	if err != nil {
		return fmt.Errorf("controller: %w", err)
	}
	return nil
}

// settings is the running configuration.
func (c *Controller) settings() *config.ControllerConfig { return c.o.Config.Controller() }

// configFile is where changed settings are saved.
func (c *Controller) configFile() string { return cmp.Or(c.o.ConfigFile, c.settings().ConfigStorePath) }

// changeable are the settings as commands change them.
func (c *Controller) changeable() *update.Settings {
	return &update.Settings{Set: c.o.Config, FS: c.o.FS, Log: c.o.Log, File: c.configFile,
		BlackList: func() string { return c.settings().ConfigBlackList }}
}

// RequestCodes are the codes that are served; docs/reference/requests.md is checked against them.
func (c *Controller) RequestCodes() []int { return c.table.Codes() }
