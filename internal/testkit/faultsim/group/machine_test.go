package group

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path"
	"sync/atomic"
	"testing/synctest"
	"time"

	"skylark/broker"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/clock"
	"skylark/internal/metrics"
	"skylark/internal/objstore"
	_ "skylark/internal/testkit/testconf" // keeps the brokers from a developer's name servers
	"skylark/internal/vfs"
	"skylark/namesrv"
	"skylark/reactor"
	"skylark/reactor/mem"
)

// bootIDPath is where Linux lets a process tell a restart of its own from one of the machine.
const bootIDPath = "/proc/sys/kernel/random/boot_id"

// machine has an address, a disk and at most one process. Only the test's own goroutine changes it.
type machine struct {
	rig      *rig
	name     string
	ip       netip.Addr
	port     uint16 // which tells the kind of server; 0 for a client
	observer bool   // no fault or latency reaches its links
	disk     *vfs.MemFS
	dark     bool // it has no power, so it does not even refuse connections; guarded by network.mu
	boots    int
	process  *process    // nil while it is down
	settings string      // in place of the rig's
	lent     atomic.Bool // the stranger listens at its address
}

func (m *machine) String() string { return m.name }

func (m *machine) addr() string { return netip.AddrPortFrom(m.ip, m.port).String() }

func (m *machine) running() bool { return m.process != nil && !m.process.paused }

// process is one life of a server or client. It is also that server's dialer and clock.
type process struct {
	leave func(context.Context) // of a broker

	clock.Clock
	machine *machine
	net     *network
	close   func(context.Context) error
	leads   func() error                       // of a broker
	ready   func() error                       // of a broker
	collect func(*metrics.Scrape) metrics.Node // of a broker
	// The rest is guarded by network.mu.
	paused, dead bool
	tickers      map[*ticker]struct{}
}

func (m *machine) newProcess() *process {
	return &process{Clock: clock.System, machine: m, net: m.rig.net, tickers: map[*ticker]struct{}{}}
}

// AfterFunc holds f back while the process is paused.
func (p *process) AfterFunc(d time.Duration, f func()) clock.Timer {
	return time.AfterFunc(d, func() {
		for {
			p.net.mu.Lock()
			paused, changed := p.paused && !p.dead, p.net.changed
			p.net.mu.Unlock()
			if !paused {
				f()
				return
			}
			<-changed
		}
	})
}

// ticker stands still while its process is paused.
type ticker struct {
	*time.Ticker
	owner  *process
	period time.Duration
}

func (p *process) NewTicker(d time.Duration) clock.Ticker {
	t := &ticker{time.NewTicker(d), p, d}
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	if p.tickers[t] = struct{}{}; p.paused {
		t.Ticker.Stop()
	}
	return t
}

func (t *ticker) C() <-chan time.Time { return t.Ticker.C }

func (t *ticker) Stop() {
	t.owner.net.mu.Lock()
	defer t.owner.net.mu.Unlock()
	delete(t.owner.tickers, t)
	t.Ticker.Stop()
}

// Write takes the log of the process. What it says after its death never happened.
func (p *process) Write(line []byte) (int, error) {
	p.net.mu.Lock()
	dead := p.dead
	p.net.mu.Unlock()
	if !dead {
		p.machine.rig.logged(p.machine, line)
	}
	return len(line), nil
}

func (p *process) logger() *slog.Logger {
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(p, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
}

func (p *process) newEngine(o reactor.Options) reactor.Engine {
	o.Listen, o.Listeners = nil, []net.Listener{p.listen(p.machine.port)}
	return mem.NewOn(nil, o)
}

// start runs the machine's server on what its disk holds.
func (m *machine) start() {
	m.rig.note("start %v", m)
	m.rig.stranger.giveBack(m)
	p := m.newProcess()
	if m.dark || m.boots == 0 {
		m.boots++
	}
	sure(0, vfs.MkdirAllSync(m.disk, path.Dir(bootIDPath)))
	sure(0, vfs.WriteFileAtomic(m.disk, bootIDPath, fmt.Append(nil, m, "-", m.boots), false))
	p.net.change(func() { m.dark = false })
	start := map[uint16]func() error{brokerPort: p.startBroker, controllerPort: p.startController,
		nameServerPort: p.startNameServer}[m.port]
	if err := start(); err != nil {
		m.rig.fatalf("does not start: %v: %v", m, err)
	}
	m.process = p
}

func load(set *config.Set, text string) error {
	file, err := config.Parse(text, "test.conf")
	if err == nil {
		_, err = set.Load(file)
	}
	return err
}

func (p *process) startBroker() error {
	m, set := p.machine, config.NewBrokerSet()
	if err := load(set, m.rig.brokerSettings(m)); err != nil {
		return err
	}
	b, err := broker.New(broker.Options{Config: set, FS: m.disk, Clock: p, Log: p.logger(), Dialer: p,
		NewEngine: p.newEngine, Listen: []string{m.addr()}, ListenHA: fmt.Sprint(m.ip, ":", replicationPort),
		ListenOn:        func(string) (net.Listener, error) { return p.listen(replicationPort), nil },
		TimerWheelSlots: 512, OpenBucket: p.openBucket})
	if err != nil {
		return err
	}
	p.leave, p.close, p.leads, p.ready, p.collect = b.Leave, b.Close, b.Leads, b.Ready, b.Collect
	return b.Start()
}

func (p *process) openBucket(objstore.Remote) (objstore.Bucket, error) {
	return largeBucket{objstore.Dir{FS: p.machine.rig.tier, Clock: p, Root: "/tier"}}, nil
}

const listTime = 2 * time.Second

// largeBucket takes listTime to list.
type largeBucket struct{ objstore.Dir }

func (b largeBucket) List(ctx context.Context, visit func(string, int64)) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(listTime):
		return b.Dir.List(ctx, visit)
	}
}

func (p *process) startController() error {
	m, set := p.machine, config.NewControllerSet()
	if err := load(set, m.rig.controllerSettings(m)); err != nil {
		return err
	}
	c, err := controller.New(controller.Options{Config: set, FS: m.disk, Clock: p, Log: p.logger(), Dialer: p,
		NewEngine: p.newEngine})
	if err != nil {
		return err
	}
	p.close = c.Close
	return c.Start()
}

func (p *process) startNameServer() error {
	ns, err := namesrv.New(namesrv.Options{Config: config.NewNamesrvSet(), FS: p.machine.disk, Clock: p, Log: p.logger(),
		Dialer: p, NewEngine: p.newEngine})
	if err != nil {
		return err
	}
	p.close = ns.Close
	return ns.Start()
}

// end takes the process off the network. Goroutines cannot be killed, so it shuts down unseen, on a disk
// that its machine no longer has.
func (m *machine) end(dark bool) {
	p := m.process
	m.process = nil
	m.rig.net.change(func() {
		if m.dark = m.dark || dark; p != nil {
			p.net.disconnect(p)
			p.dead, p.paused = true, false
			for t := range p.tickers {
				t.Reset(t.period)
			}
		}
	})
	if p != nil {
		m.rig.dying.Go(func() { _ = p.close(context.Background()) })
		m.rig.stranger.inherit(m)
	}
}

// leave is what a broker does between SIGTERM and its stop, with a short stopDrainMillis.
func (m *machine) leave() {
	if m.resume(); m.process.leave != nil {
		m.rig.note("%v leaves", m)
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		m.process.leave(ctx)
	}
}

// stop is SIGTERM with stopDrainMillis=0.
func (m *machine) stop() {
	m.resume()
	m.rig.note("stop %v", m)
	if err := m.process.close(context.Background()); err != nil {
		m.rig.failf("does not stop cleanly: %v: %v", m, err)
	}
	m.end(false)
}

// kill is kill -9.
func (m *machine) kill() {
	synctest.Wait()
	m.rig.note("kill %v", m)
	m.disk = m.disk.KillClone()
	m.end(false)
}

// wipe kills the process and gives the machine an empty disk.
func (m *machine) wipe() {
	synctest.Wait()
	m.rig.note("wipe %v", m)
	m.disk = m.rig.newDisk()
	m.end(false)
}

// cutPower stops machines at one instant. Each disk keeps what was synced and a random part of the rest.
func (r *rig) cutPower(machines ...*machine) {
	synctest.Wait()
	r.note("cut the power of %v", machines)
	for _, m := range machines {
		m.disk = m.disk.CrashClone(r.rnd.Uint64())
	}
	r.net.change(func() {
		for _, m := range machines {
			m.dark = true
		}
	})
	for _, m := range machines {
		m.end(true)
	}
}

// pause is SIGSTOP: the process reads nothing, nothing leaves it, and the timers of its Clock wait. Timeouts
// that bypass the Clock still expire, but nobody sees their effects before it goes on.
func (m *machine) pause() {
	synctest.Wait()
	m.rig.note("pause %v", m)
	p := m.process
	p.net.change(func() {
		p.paused = true
		for t := range p.tickers {
			t.Ticker.Stop()
		}
	})
}

// resume is SIGCONT. Every ticker is overdue.
func (m *machine) resume() {
	p := m.process
	if p == nil || !p.paused {
		return
	}
	m.rig.note("resume %v", m)
	p.net.change(func() {
		p.paused = false
		for t := range p.tickers {
			t.Reset(time.Microsecond)
		}
	})
	elapse(time.Microsecond)
	p.net.change(func() {
		for t := range p.tickers {
			t.Reset(t.period)
		}
	})
}

// revive makes the machine's process run, whatever has happened to it.
func (m *machine) revive() {
	if m.resume(); m.process == nil {
		m.start()
	}
}
