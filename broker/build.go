package broker

import (
	"cmp"
	"errors"
	"log/slog"
	"net"
	"path"

	"skylark/broker/conn"
	"skylark/broker/forward"
	"skylark/broker/internal/admit"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/cluster"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/escape"
	"skylark/broker/internal/inside"
	"skylark/broker/internal/lite"
	"skylark/broker/internal/local"
	"skylark/broker/internal/localproxy"
	"skylark/broker/internal/manage"
	"skylark/broker/internal/mirror"
	"skylark/broker/internal/newqueues"
	"skylark/broker/internal/passedover"
	"skylark/broker/internal/produce"
	"skylark/broker/internal/receive"
	"skylark/broker/internal/registry"
	"skylark/broker/internal/remoting"
	"skylark/broker/internal/retention"
	"skylark/broker/internal/retire"
	"skylark/broker/internal/retries"
	"skylark/broker/internal/static"
	"skylark/broker/internal/tablefile"
	"skylark/broker/internal/tasks"
	"skylark/broker/internal/waiting"
	"skylark/broker/pop"
	"skylark/broker/reply"
	"skylark/broker/transaction"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/latency"
	"skylark/internal/shared/access"
	"skylark/internal/shared/goruntime"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/referral"
	"skylark/reactor"
	"skylark/reactor/rpc"
	"skylark/store"
)

// shared are the parts that several services use.
type shared struct {
	access      *access.Service
	self        *local.State
	tasks       *tasks.Group
	inFlight    *tasks.InFlight
	readers     *tasks.Pool
	passes      *tasks.Pool
	durable     *durable.Waiter
	retries     *retries.Filters
	server      *rpc.Server
	latency     *latency.Recorder
	slow        *latency.SlowRequestService
	storeFailed chan struct{}
}

// services are listed in the order in which they are built. One reaches a later one only through a function in its options.
type services struct {
	registrar    *registry.Registrar
	escape       *escape.Bridge
	staticQueues *static.Service
	clients      *clients.Service
	delivery     *delivery.Service
	mirrors      *mirror.Service
	retire       *retire.Service
	produce      *produce.Service
	receive      *receive.Service
	cluster      *cluster.Node
	consume      *consume.Service
	retention    *retention.Service
	manage       *manage.Service
	newQueues    *newqueues.Service
	lite         *lite.Service
	admit        *admit.Layer
}

// Limits of the pool that serves woken polls from the disk.
const readerGoroutines, readerQueueLength = 8, 1 << 16

// Limits of the pool in which a slave waits for its master.
const passGoroutines, passQueueLength = 8, 256

func (b *Broker) buildShared(startMillis int64) {
	b.self = local.New(b.o.Config, b.store, startMillis)
	b.self.LacksTables = func() bool { return b.cluster.LacksTables() }
	b.tasks, b.inFlight = tasks.NewGroup(b.o.Clock), &tasks.InFlight{}
	b.readers, b.passes = tasks.NewPool(readerGoroutines, readerQueueLength), tasks.NewPool(passGoroutines, passQueueLength)
	b.buildState()
	b.durable = durable.New(durable.Options{
		Clock: b.o.Clock, Config: b.o.Config, InFlight: b.inFlight, Store: b.store, State: b.state.Log,
	})
	b.retries = retries.New(retries.Options{
		Store: b.store, Groups: b.groups, Offsets: b.offsets,
	})
	b.latency = latency.NewRecorder(b.o.Clock, 0)
	b.latency.SetSlowAfter(tasks.Millis(b.o.Config.Own().SlowRequestMillis))
	b.slow = latency.NewSlowRequestService(b.latency, b.log, latency.Context{Line: goruntime.Pressure, Minute: runtimeDeltas()})
	b.server = rpc.NewServer(b.o.Clock, b.log)
	b.server.SetLatency(b.latency)
}

// runtimeDeltas returns a function that reports the activity of the collector and the scheduler since its last call.
func runtimeDeltas() func() []slog.Attr {
	last := goruntime.Read()
	return func() []slog.Attr {
		now := goruntime.Read()
		since := *now
		since.Sub(last)
		last = now
		return append(since.Attrs(), goruntime.Pressure()...)
	}
}

func (b *Broker) buildLite(h inside.Hooks) {
	b.lite = lite.New(lite.Options{
		Config: b.o.Config, Clock: b.o.Clock, Log: b.log, Self: b.self, Store: b.store, Topics: b.topics, Groups: b.groups,
		Offsets: b.offsets, Pop: func() *pop.Service { return b.receive.Engine() }, DrainSends: func() { b.produce.Drain() },
		PushDeletions: func() { b.manage.NoteDeletions() }, MaxDeletions: h.MaxLiteDeletions,
		FS: b.o.FS, File: path.Join(b.o.Config.Store().StorePathRootDir, "config", "liteSubscriptions.json"),
		MayMove: func() error { return b.admit.PopProgress() },
		IsMember: func(group, id string) bool {
			members := b.clients.Consumers().Get(group)
			return members != nil && members.Client(id) != nil
		},
		Evicted: func(via reactor.Conn, h *codec.NotifyUnsubscribeLiteRequestHeader) {
			remoting.NotifyEvicted(b.server, b.clients.Consumers(), via, h)
		},
	})
}

func (b *Broker) buildMirrors() (err error) {
	links := client.Options{Dialer: b.tls.Dialer(b.o.Dialer), LinkTimeout: client.ServerLinkTimeout, Log: b.log}
	b.mirrors, err = mirror.New(mirror.Options{
		Config: b.o.Config, FS: b.o.FS, Clock: b.o.Clock, Log: b.o.Log.With("part", "mirror"), Dialer: b.o.Dialer, Self: b.self,
		Store: b.store, Topics: b.topics, Groups: b.groups, Offsets: b.offsets, Delivery: b.delivery, Access: b.access,
		Registrar: b.registrar, WakePolls: b.wakePolls, Pop: func() *pop.Service { return b.receive.Engine() },
		Gate: forward.Options{Serve: b.server.Serve, Begun: b.inFlight.Add, Done: b.inFlight.Done,
			Client: client.New(links), PopLinks: &links,
			Rewrite: func(cmd *codec.Command, from reactor.Conn) *codec.Command {
				return b.cluster.Forwarded(cmd, from, b.mirrors.Successor())
			}},
		Modes: b.modes, Horizons: b.horizons, Stale: b.stale, Commit: func() error { return b.cluster.Commit() },
		DrainSends:  func() { b.produce.Drain() },
		KeepLite:    b.lite.Keep,
		UnbegunLite: b.lite.Unbegun,
		Retirement:  func() (bool, map[int32][]insight.OffsetRange) { return b.retire.Outcome() },
		Forked:      func(ends map[string]map[int32]codec.QueueOffset) { b.consume.NoteForks(ends) },
		Moved:       func(ends map[string]map[int32]codec.QueueOffset, renamed bool) { b.consume.NoteMoves(ends, renamed) },
		DeleteTopic: func(names ...string) error { return b.manage.DeleteTopic(names...) },
		DeleteGroup: func(name string, withOffsets bool) error { return b.manage.DeleteGroup(name, withOffsets) },
	})
	return err
}

func (b *Broker) wakePolls() {
	b.consume.WakeAll()
	b.receive.WakeWatches()
}

func (b *Broker) buildRetire() (err error) {
	b.retire, err = retire.New(retire.Options{
		Config: b.o.Config, FS: b.o.FS, Clock: b.o.Clock, Log: b.o.Log.With("part", "retire"), Self: b.self, Store: b.store,
		Delivery: b.delivery, Registrar: b.registrar, LocalProxy: b.o.Proxy != nil, NextVersion: b.topics.NextVersion,
		DrainSends: func() { b.produce.Drain() }, Confirm: b.durable.WaitForReplicas,
		UnlessStarting: func(f func()) bool { return b.cluster.UnlessStarting(f) },
	})
	return err
}

// writable refuses a send to a retired broker or a mirrored topic, and one for which the slaves have no room.
func (b *Broker) writable(topic string) error {
	if err := b.retire.Writable(topic); err != nil {
		return err
	}
	if err := b.cluster.SlavesHaveRoom(topic); err != nil {
		return err
	}
	return b.mirrors.Writable(topic)
}

// recallElsewhere repeats a recall wherever else its message may wait. due is one millisecond into the message's slot.
func (b *Broker) recallElsewhere(topic, id string, due int64, handle func(broker string) string) error {
	return cmp.Or(b.retire.Recall(topic, due, handle),
		b.mirrors.Recall(waiting.TimerKey{Topic: topic, ID: id, Slot: due - 1}, handle))
}

// buildServices connects the services and loads their files.
func (b *Broker) buildServices(h inside.Hooks, crashed bool) error {
	b.buildPeers(h)
	b.delivery = delivery.New(delivery.Options{
		Config: b.o.Config, FS: b.o.FS, Clock: b.o.Clock, Log: b.log, BaseLog: b.o.Log, Self: b.self, Store: b.store,
		Durable: b.durable, Stats: b.stats, Topics: b.topics, Offsets: b.offsets, TimerWheelSlots: b.o.TimerWheelSlots,
		SendDue: b.escape.SendDue, LiveProducers: b.clients.LiveProducers, AskProducer: b.server.Oneway,
		MayAskProducer:  clients.MayPublish,
		EndElsewhere:    func(e *transaction.End) (bool, error) { return b.mirrors.EndTransaction(e) },
		TakenOverBefore: func(topic string) codec.PhyOffset { return b.mirrors.VoidBefore(topic) },
		Passed:          func(level int, topic string, at codec.PhyOffset) bool { return b.retire.Passed(level, topic, at) },
	})
	replies := reply.NewPusher(reply.Options{Find: b.clients.Requester, Call: b.server.CallAsync, StoreHost: b.self.StoreHost,
		Clock: b.o.Clock, Log: b.o.Log.With("part", "reply")})
	b.buildLite(h)
	if err := errors.Join(b.buildMirrors(), b.buildRetire()); err != nil {
		return err
	}
	b.produce = produce.New(produce.Options{
		Config: b.o.Config, Clock: b.o.Clock, Log: b.log, Self: b.self, Tasks: b.tasks, InFlight: b.inFlight,
		Durable: b.durable, Latency: b.latency, Store: b.store, Stats: b.stats, Topics: b.topics, Groups: b.groups,
		Locks: b.locks, Replies: replies, Statics: b.statics, Clients: b.clients, Delivery: b.delivery, Lite: b.lite,
		Limiter: &admit.Rates{Clock: b.o.Clock, Store: b.store}, Writable: b.writable, RecallElsewhere: b.recallElsewhere,
	})
	b.newQueues = newqueues.New(newqueues.Options{Config: b.o.Config, Clock: b.o.Clock, Log: b.log, Self: b.self,
		Tasks: b.tasks, Store: b.store, Topics: b.topics, Statics: b.statics, Offsets: b.offsets, Registrar: b.registrar,
		Groups: b.groups, Writable: b.mirrors.Writable, Roster: b.roster, Stale: b.stale, Access: b.access,
		Consumers: b.clients.Consumers()})
	b.passedOver = &passedover.Tracker{Store: b.store, Consumers: b.clients.Consumers(), Clock: b.o.Clock, Log: b.log}
	b.passedOver.Load(b.o.FS, path.Join(b.o.Config.Store().StorePathRootDir, "config"))
	b.receive = receive.New(receive.Options{
		Config: b.o.Config, FS: b.o.FS, Clock: b.o.Clock, Log: b.log, BaseLog: b.o.Log, Self: b.self, Tasks: b.tasks,
		InFlight: b.inFlight, Readers: b.readers, Store: b.store, Stats: b.stats, Topics: b.topics, Groups: b.groups,
		Offsets: b.offsets, Consumers: b.clients.Consumers(), Subscriptions: b.subscriptions, Clients: b.clients,
		Delivery: b.delivery, Retries: b.retries, Escape: b.escape, Lite: b.lite, Durable: b.durable, PassedOver: b.passedOver,
		Moved:   func() bool { return b.admit.Enter(codec.ReqPopMessage) != nil },
		Crashed: b.state.origin.Crashed, OwedFrom: b.newQueues.OwedFrom, StaticQueues: b.staticQueues, Locks: b.locks,
		HasReplicas: func() bool { return b.state.Logging() }})
	if err := b.buildCluster(h, crashed); err != nil {
		return err
	}
	if err := b.delivery.Load(); err != nil {
		return err
	}
	if err := errors.Join(tablefile.Load(b.log, "orderly pops", b.receive.Engine().Load),
		tablefile.Load(b.log, "message request modes", b.modes.Load),
		tablefile.Load(b.log, "queue locks", b.locks.Load)); err != nil {
		return err
	}
	b.consume = consume.New(consume.Options{
		Config: b.o.Config, Clock: b.o.Clock, Log: b.log, Self: b.self, Tasks: b.tasks, Readers: b.readers, Durable: b.durable,
		Latency: b.latency, Store: b.store, Stats: b.stats, Topics: b.topics, Groups: b.groups, Offsets: b.offsets,
		Filters: b.filters, Modes: b.modes, Consumers: b.clients.Consumers(), Subscriptions: b.subscriptions, Stale: b.stale,
		Cold: b.cold, Clients: b.clients, Delivery: b.delivery, Retries: b.retries, Route: b.registrar.Route,
		Cluster: b.cluster, Statics: b.statics, StaticQueues: b.staticQueues, PassedOver: b.passedOver, Pop: b.receive.Engine(),
		Resets: b.resets, Roster: b.roster, OwedFrom: b.newQueues.OwedFrom, MayOwe: b.newQueues.MayOwe,
		OwedToAll: b.newQueues.OwedToAll,
		Refers:    b.mirrors.Refers, HasReplicas: func() bool { return b.state.Logging() || b.cluster.ExpectsReplica() },
	})
	b.retention = retention.New(retention.Options{
		Clock: b.o.Clock, Log: b.log, Self: b.self, Tasks: b.tasks, Store: b.store,
		Offsets: b.offsets, Pop: b.receive.Engine(), Delivery: b.delivery, UnlessStarting: b.cluster.UnlessStarting,
		Pins: []func(codec.PhyOffset) (int, error){b.mirrors.WaitingBefore},
	})
	b.store.SetRetention(b.holdsLog)
	b.buildManage()
	return nil
}

func (b *Broker) buildManage() {
	b.manage = manage.New(manage.Options{
		Config: b.o.Config, FS: b.o.FS, Clock: b.o.Clock, Log: b.log, Self: b.self, Durable: b.durable, Store: b.store,
		Stats: b.stats, Topics: b.topics, Statics: b.statics, Groups: b.groups, Offsets: b.offsets, Filters: b.filters,
		Locks: b.locks, Consumers: b.clients.Consumers(), Hold: b.consume.Parked(), Pop: b.receive.Engine(),
		Delivery: b.delivery, Retries: b.retries, Produce: b.produce, Cluster: b.cluster,
		NewStatic:       b.consume.NoteNewStatic,
		ForgetSendBacks: b.consume.ForgetSendBacks, Deleting: b.consume.NoteDeletions, LiteQueues: b.lite.QueuesOf,
		PassedOver: b.passedOver, Roster: b.roster, Stale: b.stale, KeepLite: b.lite.Keep,
		Resets: b.resets, NewQueues: b.newQueues, AwaitsCommit: b.consume.AwaitsCommit,
		RegisterTopics: b.registrar.RegisterTopics, StaticQueues: b.staticQueues, Horizons: b.horizons,
		Passed: b.retire.Passed, Elections: b.cluster.Elections,
		Reporters: []func(map[string]string){b.slow.RuntimeInfo, b.cluster.RuntimeInfo, b.clients.RuntimeInfo,
			b.mirrors.RuntimeInfo, b.registrar.RuntimeInfo, func(info map[string]string) { b.remoting.RuntimeInfo(info) }},
	})
}

func (b *Broker) buildCluster(h inside.Hooks, crashed bool) (err error) {
	b.cluster, err = cluster.New(cluster.Options{
		Config: b.o.Config, FS: b.o.FS, Clock: b.o.Clock, Log: b.log, BaseLog: b.o.Log, Self: b.self, Tasks: b.tasks,
		Store: b.store, State: b.state.Log, Registrar: b.registrar, Access: b.access, Crashed: crashed, StoreFailed: b.storeFailed,
		FollowsLogSize: b.defaults.FollowsLogSize(), TakeLogSize: b.takeLogSize,
		Net: cluster.Network{Dialer: b.tls.Dialer(b.o.Dialer), HADialer: b.tls.ReplicationDialer(b.o.Dialer),
			Credentials: b.access.Credentials(), Server: b.server, InFlight: b.inFlight, TopicSyncTimeout: h.TopicSyncTimeout},
		Tables: cluster.Tables{Statics: b.statics, Topics: b.topics, Groups: b.groups, Offsets: b.offsets, Modes: b.modes,
			Roster: b.roster},
		Services: cluster.Services{Delivery: b.delivery, Produce: b.produce, Receive: b.receive, Escape: b.escape,
			RestartConsumers: b.clients.RestartConsumers, DescribeMember: b.clients.DescribeMember, Horizons: b.horizons,
			Elected: func() { b.passedOver.ExpectFilters(); b.newQueues.Elected() },
			Mirrors: b.mirrors, Durable: b.durable, QueuedSends: func() int { return b.remoting.QueuedSends() },
			WakePolls:                b.wakePolls,
			OweAsToAll:               b.newQueues.OweAsToAll,
			AdoptBroadcasters:        b.clients.AdoptBroadcasters,
			NeedsLog:                 func(before store.PhyOffset) bool { return b.retention.Needs(before) },
			InheritDeletions:         func() func() error { return b.manage.InheritDeletions() },
			ForgetDeletedLightQueues: func() bool { return b.manage.ForgetDeletedLightQueues() },
			FollowDeletions:          func(d map[string]store.PhyOffset) (bool, error) { return b.manage.FollowDeletions(d) }},
	})
	return err
}

// buildPeers builds the parts that deal with name servers, other brokers and client connections.
func (b *Broker) buildPeers(h inside.Hooks) {
	if h.LookupHost == nil && b.o.Dialer == nil {
		h.LookupHost = net.DefaultResolver.LookupHost
	}
	b.registrar = registry.New(registry.Options{
		Config: b.o.Config, Clock: b.o.Clock, Log: b.log, Dialer: b.tls.Dialer(b.o.Dialer), Self: b.self, Topics: b.topics,
		Statics: b.statics, LookupHost: h.LookupHost, Credentials: b.access.Credentials(),
		InheritedName: b.defaults.NameIsInherited(), NameTaken: b.takeHostName,
		Refers:      func() referral.Stage { return b.mirrors.Stage() },
		Listed:      func(since int64) { b.newQueues.Returned(since) },
		MasterFound: func(addr, haAddr string) { b.cluster.MasterFound(addr, haAddr) },
		Handler:     func(c *client.Conn, req *codec.Command) *codec.Command { return b.cluster.ServeMaster(c, req) },
	})
	b.escape = escape.New(escape.Options{
		Config: b.o.Config, Clock: b.o.Clock, Registrar: b.registrar,
	})
	b.staticQueues = static.New(static.Options{
		Config: b.o.Config, Clock: b.o.Clock, Log: b.log, Self: b.self, Tasks: b.tasks, Store: b.store, Statics: b.statics,
		Groups: b.groups, Offsets: b.offsets, Resets: b.resets, Stale: b.stale, Registrar: b.registrar,
	})
	notify := remoting.RebalanceNotifier(b.server)
	b.clients = clients.New(clients.Options{
		Config: b.o.Config, Clock: b.o.Clock, Log: b.log, Self: b.self, Tasks: b.tasks, Stats: b.stats,
		Topics: b.topics, Groups: b.groups, Filters: b.filters, Locks: b.locks, Producers: b.producers,
		Requesters: b.requesters, Offsets: b.offsets, Roster: b.roster, MaxOffset: b.store.MaxOffset,
		Stale: b.stale, GreetBroadcaster: b.resets.Greet,
		OweTopic:   func(r insight.Reader, since int64) { b.newQueues.OweTopic(r, since) },
		OweBacklog: func(r insight.Reader) bool { return b.newQueues.OweBacklog(r) },
		OwedToAll:  func(topic string) int64 { return b.newQueues.OwedToAll(topic) },
		Notify: func(c reactor.Conn, group string) error {
			if localproxy.IsClient(c) { // gRPC consumers do not rebalance
				return nil
			}
			return notify(c, group)
		},
		AskSubscriptions: remoting.SubscriptionAsker(b.server, b.readers),
		WakePulls: func(c reactor.Conn, group string, subs []*conn.Subscription) {
			b.consume.WakeOutdated(c, group, subs)
		},
		DropPolls: func(connID uint64) {
			b.consume.Parked().Drop(connID)
			b.receive.Drop(connID)
			b.cluster.Gate().DropPops(connID)
			b.mirrors.DropPops(connID)
		},
	})
}

func (b *Broker) buildRemoting(h inside.Hooks) {
	if h.PageCacheBusy == nil {
		h.PageCacheBusy = b.store.PageCacheBusy
	}
	b.admit = admit.New(admit.Options{Config: b.o.Config, Self: b.self, Gate: b.cluster.Gate(), Retries: b.retries,
		Record: b.manage.QueuedRecord, ActsAsMaster: b.receive.Engine().Acting, Standby: b.cluster.RefuseInStandby,
		DeletedBefore: b.store.DeletedBefore, HasExpired: b.consume.HasExpired, LogStart: b.store.MinPhyOffset,
		Leads: b.cluster.Leads, Stalled: func() bool { return h.PageCacheBusy() || b.store.TransientStorePoolDeficient() }})
	b.remoting = remoting.New(remoting.Options{
		Config: b.o.Config, Log: b.log, Self: b.self, InFlight: b.inFlight, Durable: b.durable, Topics: b.topics,
		Groups: b.groups, Offsets: b.offsets, Cold: b.cold, Clients: b.clients, Delivery: b.delivery, Produce: b.produce,
		Consume: b.consume, Receive: b.receive, Manage: b.manage, Cluster: b.cluster, Server: b.server,
		Settings: b.remoteSettings(), Statics: b.statics, StaticQueues: b.staticQueues, Mirrors: b.mirrors, Passes: b.passes,
		Interceptors: h.Interceptors, Access: b.access, Admit: b.admit, PageCacheBusy: h.PageCacheBusy, Retire: b.retire,
		IsOtherBroker: b.registrar.IsOtherBroker,
	})
}

// arrived tells the services of messages that can be consumed now.
func (b *Broker) arrived(batch []store.Arrival) {
	b.produce.Dispatched()
	for i := range batch {
		switch a := &batch[i]; {
		case a.Topic == codec.StateTopic:
			b.state.arrived(a, b.self.IsSlave())
		case b.delivery.Arrived(a):
			b.consume.Arrived(a) // a mirror may wait for it
		default:
			b.consume.Arrived(a)
			b.receive.Arrived(a)
		}
	}
}
