package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"skylark/broker/internal/history"
	"skylark/broker/internal/passedover"
	"skylark/broker/internal/tasks"
	"skylark/internal/latency"
	"skylark/internal/shared/netconf"
	"skylark/reactor"
)

// Start starts the store and the services, listens, and registers with the name servers.
func (b *Broker) Start() error {
	b.self.WaitForNames(cmp.Or(b.o.Starting, context.Background()), b.log)
	// Background work stores messages too, so the address comes first. Close saves the tables, so its error waits for them.
	noAddress := b.self.Advertise(b.o.Config.Server().ListenPort)
	if err := errors.Join(b.store.Start(), b.saveSystemTopics()); err != nil {
		return errors.Join(err, b.Close(context.Background()))
	}
	if err := errors.Join(b.openState(), noAddress); err != nil {
		return errors.Join(err, b.Close(context.Background()))
	}
	b.startState()
	b.stats.Start()
	b.slow.Start()
	if err := b.manage.ResumeDeletions(); err != nil {
		b.log.Error("an interrupted deletion of topics is not finished; delete them again", "error", err)
	}
	b.horizons.Start(b.tasks, b.self.IsSlave)
	b.staticQueues.Start()
	b.receive.StandBy()
	if !b.self.IsSlave() {
		b.passedOver.ExpectFilters()
	}
	if err := b.cluster.StartDelivery(); err != nil {
		return errors.Join(err, b.Close(context.Background()))
	}
	if err := errors.Join(b.listen(), b.listenForSlaves()); err != nil {
		return errors.Join(err, b.Close(context.Background()))
	}
	if err := b.startProxy(); err != nil {
		return errors.Join(err, b.Close(context.Background()))
	}
	b.defaults.Confirm(b.log)
	b.warnOfOpenPorts()
	b.tasks.Go(func() { b.self.FollowName(b.registrar.Context()) })
	b.cluster.Start()
	b.savePeriodically(b.tasks, b.o.Config.Broker(), b.log)
	b.tasks.Every(tasks.Millis(b.o.Config.Broker().FlushConsumerOffsetInterval), b.consume.SaveStale)
	b.tasks.Every(passedover.NoteInterval, func() { b.passedOver.NoteFilters(!b.self.IsSlave() && !b.cluster.Standby()) })
	b.tasks.Go(b.consume.KeepRoster)
	b.tasks.Go(b.newQueues.Run)
	b.tasks.Go(b.newQueues.KeepDenials)
	b.clients.Start()
	b.access.Start(b.tasks)
	b.cluster.StartKeyExchange()
	b.consume.Start()
	b.tasks.Every(history.Step, func() { b.manage.RecordActivity(b.slow.Recent().Total[latency.Send].Quantile(0.99)) })
	if !b.o.Config.Broker().EnableControllerMode && !b.self.IsSlave() {
		b.mirrors.Start()
	}
	if b.registered = b.registrar.Start(); b.o.AwaitRegistration {
		<-b.registered
	}
	b.log.Info("broker started", "name", b.o.Config.Broker().BrokerName, "cluster", b.o.Config.Broker().BrokerClusterName,
		"id", b.o.Config.Broker().BrokerId, "listen", fmt.Sprint(b.engine.Addrs()), "advertised", b.self.Addr.Text,
		"because", b.self.Addr.Why, "haAdvertised", b.self.HAAddr.Text, "engine", b.engine.Name(),
		"store", b.o.Config.Store().StorePathRootDir, "flushDiskType", string(b.o.Config.Store().FlushDiskType),
		"sendOK", b.cluster.SendOKMeans(), "namesrv", b.o.Config.Broker().NamesrvAddr, "millis",
		b.o.Clock.Millis()-b.self.StartMillis)
	return nil
}

// Registered is closed when a started broker has made its first attempt to register with the name servers.
func (b *Broker) Registered() <-chan struct{} { return b.registered }

// listen binds the main and the VIP port. If the options name them, it advertises what the system has bound.
func (b *Broker) listen() error {
	srv := b.o.Config.Server()
	listen := b.o.Listen
	if listen == nil {
		listen = []string{net.JoinHostPort(srv.BindAddress, strconv.Itoa(srv.ListenPort))}
		if vip := srv.ListenPort - 2; vip > 0 {
			listen = append(listen, net.JoinHostPort(srv.BindAddress, strconv.Itoa(vip)))
			b.remoting.SetVIPPort(uint16(vip))
		}
	}
	b.produce.Start()
	engine := b.o.NewEngine(b.tls.Listening(netconf.EngineOptions(b.o.Config, b.log, listen...)))
	configured := b.o.Listen == nil
	b.self.Ready.Store(configured) // clients that know the port connect the moment it opens
	if err := engine.Start(b.server); err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	b.engine = engine
	if configured {
		return nil
	}
	addrs := engine.Addrs()
	if len(addrs) > 1 {
		b.remoting.SetVIPPort(addrs[1].Port())
	}
	if err := b.self.Advertise(int(addrs[0].Port())); err != nil {
		return err
	}
	b.self.Ready.Store(true) // from here on connections are taken, and see all of the above
	return nil
}

// slaveListener has the event loops read the slaves' reports.
type slaveListener struct {
	net.Listener
	reactor.StreamReader
}

// listenForSlaves binds the replication port.
func (b *Broker) listenForSlaves() error {
	addr := b.o.ListenHA
	if addr == "" {
		if b.o.Listen != nil {
			return nil
		}
		addr = net.JoinHostPort(b.o.Config.Server().BindAddress, strconv.Itoa(b.o.Config.Store().HaListenPort))
	}
	listen := b.o.ListenOn
	if listen == nil {
		listen = func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
	}
	l, err := listen(addr)
	if err != nil {
		return fmt.Errorf("broker: haListenPort %d: %w", b.o.Config.Store().HaListenPort, err)
	}
	l = b.tls.ReplicationListener(l)
	if loops, ok := b.engine.(reactor.StreamReader); ok {
		l = slaveListener{l, loops}
	}
	b.cluster.Listen(l)
	if b.o.ListenHA == "" {
		return nil
	}
	_, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	n, _ := strconv.Atoi(port) // the system's own number
	return b.self.AdvertiseHA(n)
}

// Leave makes the Close that follows invisible to clients. A master under a controller hands its role over, and forwards
// requests until its clients have new routes, stopDrainMillis is over or ctx ends. Other brokers return at once.
func (b *Broker) Leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, tasks.Millis(b.o.Config.Own().StopDrainMillis))
	defer cancel()
	b.cluster.Leave(ctx, &b.clients.Routed)
}

// drainTimeout bounds how long a stop waits for requests under way.
const drainTimeout = 5 * time.Second

// Close stops the broker without losing anything. It refuses new connections, unregisters, finishes running requests,
// answers long polls, and then closes the delivery engines, the store and the tables. It may be called more than once,
// and without Start.
func (b *Broker) Close(ctx context.Context) (err error) {
	b.closed.Do(func() {
		b.log.Info("broker stops")
		if b.engine != nil {
			b.engine.StopAccepting()
		}
		b.retire.Close()
		b.cluster.StopRoleChanges()
		b.mirrors.Close()
		b.registrar.Close(ctx)
		if b.proxy.server != nil {
			b.proxy.server.Close(ctx)
		}
		b.tasks.Stop()
		deadline := b.o.Clock.Now().Add(drainTimeout)
		if !b.server.Drain(drainTimeout) {
			b.log.Warn("some requests did not finish in time", "limit", drainTimeout)
		}
		b.consume.Parked().Close()
		b.receive.ClosePolls()
		b.cluster.StopHandover()
		if !b.inFlight.Wait(b.o.Clock, deadline.Sub(b.o.Clock.Now())) {
			b.log.Warn("some answers were not ready in time", "limit", drainTimeout)
		}
		err = b.locks.Close() // before the connections end: their owners shall find their queues again
		if b.engine != nil {
			err = errors.Join(err, b.engine.Stop(ctx))
		}
		b.tasks.Wait()
		b.cluster.StopEscape()
		err = errors.Join(err, b.closeServices())
		b.log.Info("broker stopped", "error", err)
	})
	return err
}

// closeServices ends what Start began and New opened. The delay offsets are written when the store has
// flushed what they skip.
func (b *Broker) closeServices() error {
	b.server.Close()
	b.readers.Close()
	b.passes.Close()
	b.staticQueues.Close()
	b.stats.Close()
	b.slow.Close()
	s := b.delivery.Engines()
	s.Transactions.Close()
	s.Schedule.Close()
	b.receive.Engine().Close() // what it puts last goes by way of the timer
	s.Close()
	b.roster.EndBurst()
	err := errors.Join(b.mirrors.SaveLocal(), b.state.close())
	b.cluster.AwaitLastCopies()
	err = errors.Join(err, b.cluster.Close(), b.store.Close())
	err = errors.Join(err, s.Schedule.Save(), s.SaveTimer(), s.Transactions.Save(), b.receive.Engine().Save(),
		b.offsets.Persist(), b.filters.Persist(), b.topics.Compact(), b.groups.Compact())
	b.stale.Save()
	b.roster.Save()
	b.lite.Save()
	b.passedOver.Save()
	return errors.Join(err, b.resets.Save(), b.state.Seal())
}
