// Package servicetest lets tests run one of the broker's services without a Broker and without a network.
package servicetest

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/coldctr"
	"skylark/broker/conn"
	"skylark/broker/consumerfilter"
	"skylark/broker/group"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/local"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/registry"
	"skylark/broker/internal/retries"
	"skylark/broker/internal/roster"
	"skylark/broker/internal/stale"
	"skylark/broker/internal/tasks"
	"skylark/broker/lock"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/reply"
	"skylark/broker/statictopic"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/latency"
	"skylark/internal/shared/storeconf"
	"skylark/internal/testkit/testconf"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/store"
)

// Env is a real store on a memory file system, the state tables, and the parts that the services share.
type Env struct {
	Config        *config.Set
	FS            *vfs.MemFS
	Clock         clock.Clock
	Log           *slog.Logger
	Self          *local.State
	Tasks         *tasks.Group
	InFlight      *tasks.InFlight
	Readers       *tasks.Pool
	Durable       *durable.Waiter
	Latency       *latency.Recorder
	Store         *store.MessageStore
	Stats         *stats.Manager
	Topics        *topic.Manager
	Statics       *statictopic.Manager
	Groups        *group.Manager
	Offsets       *offset.Manager
	Roster        *roster.Table
	Stale         *stale.Table
	Filters       *consumerfilter.Manager
	Locks         *lock.RebalanceLockManager
	Modes         *pop.ModeManager
	Producers     *conn.ProducerManager
	Requesters    *reply.Requesters
	Subscriptions *conn.SubscriptionCache
	Cold          *coldctr.Control
	Clients       *clients.Service
	Delivery      *delivery.Service
	Retries       *retries.Filters
	// SendDue plays the broker that takes the messages of an acting master. Set it before one is due.
	SendDue func(*codec.Message) error

	t       *testing.T
	arrived atomic.Pointer[func(*store.Arrival)]
}

const baseConf = "storePathRootDir=/s\nbrokerName=a\nbrokerIP1=127.0.0.1\nmappedFileSizeCommitLog=1048576\n" +
	"mappedFileSizeConsumeQueue=20000\nmaxHashSlotNum=100\nmaxIndexNum=400\nmappedFileSizeTimerLog=65536\n"

// Run calls f in a synctest bubble, with an Env that has the settings conf and a topic T of two queues.
func Run(t *testing.T, conf string, f func(*testing.T, *Env)) {
	synctest.Test(t, func(t *testing.T) { f(t, Open(t, vfs.NewMem(), conf)) })
}

// Open returns an Env on fs that is closed when the test ends. The caller runs in a synctest bubble.
func Open(t *testing.T, fs *vfs.MemFS, conf string) *Env {
	e := &Env{t: t, Config: config.NewBrokerSet(), FS: fs, Clock: clock.System, Log: slog.New(slog.DiscardHandler)}
	testconf.Load(t, e.Config, baseConf+conf)
	o := storeconf.Options(e.Config.Store())
	o.FS, o.Clock, o.Log = e.FS, e.Clock, e.Log
	o.Listener.Arrived = func(batch []store.Arrival) {
		for i := range batch {
			if f := e.arrived.Load(); !e.Delivery.Arrived(&batch[i]) && f != nil {
				(*f)(&batch[i])
			}
		}
	}
	var err error
	e.Store, err = store.Open(o)
	require.NoError(t, err)
	e.createTables()
	e.Self = local.New(e.Config, e.Store, e.Clock.Millis())
	require.NoError(t, e.Self.Advertise(10911))
	e.Self.Ready.Store(true)
	e.Tasks, e.InFlight, e.Readers = tasks.NewGroup(e.Clock), &tasks.InFlight{}, tasks.NewPool(1, 16)
	e.Latency = latency.NewRecorder(e.Clock, 0)
	e.Durable = durable.New(durable.Options{Config: e.Config, Clock: e.Clock, InFlight: e.InFlight, Store: e.Store})
	e.Retries = retries.New(retries.Options{Store: e.Store, Groups: e.Groups, Offsets: e.Offsets})
	e.Clients = clients.New(clients.Options{Config: e.Config, Clock: e.Clock, Log: e.Log, Self: e.Self, Tasks: e.Tasks,
		Offsets: e.Offsets, Roster: e.Roster, Stale: e.Stale,
		MaxOffset: e.Store.MaxOffset, Stats: e.Stats, Topics: e.Topics, Groups: e.Groups, Filters: e.Filters, Locks: e.Locks,
		Producers: e.Producers, Requesters: e.Requesters, Notify: notify, DropPolls: func(uint64) {}})
	e.Delivery = delivery.New(delivery.Options{Config: e.Config, FS: e.FS, Clock: e.Clock, Log: e.Log, BaseLog: e.Log,
		Self: e.Self, Store: e.Store, Durable: e.Durable, Stats: e.Stats, Topics: e.Topics, Offsets: e.Offsets,
		LiveProducers: e.Clients.LiveProducers, SendDue: func(m *codec.Message) error { return e.SendDue(m) }})
	require.NoError(t, e.Delivery.Load())
	require.NoError(t, e.Store.Start())
	require.NoError(t, e.Delivery.Promote())
	t.Cleanup(func() {
		e.Tasks.Stop()
		e.Tasks.Wait()
		e.Readers.Close()
		e.Delivery.Engines().Close()
		require.NoError(t, errors.Join(e.Store.Close(), e.Delivery.Engines().SaveTimer()))
	})
	synctest.Wait()
	return e
}

func (e *Env) createTables() {
	const dir = "/s/config"
	require.NoError(e.t, e.FS.MkdirAll(dir))
	c := e.Config.Broker()
	e.Stats = stats.New(stats.Options{Clock: e.Clock, Cluster: c.BrokerClusterName})
	e.Topics = topic.New(topic.Options{FS: e.FS, ConfigDir: dir, Clock: e.Clock, Log: e.Log, Stats: e.Stats,
		ClusterName: c.BrokerClusterName, BrokerName: c.BrokerName, TimerWheelEnable: true, ReviveQueueNum: c.ReviveQueueNum})
	e.Statics = statictopic.New(statictopic.Options{FS: e.FS, ConfigDir: dir, Clock: e.Clock, Log: e.Log})
	e.Groups = group.New(group.Options{FS: e.FS, ConfigDir: dir, Clock: e.Clock, Log: e.Log, AutoCreateSubscriptionGroup: true})
	e.Roster = roster.Open(e.FS, dir, e.Log)
	e.Stale = stale.Open(e.FS, dir, e.Log, func(name string) bool { return e.Topics.Get(name) != nil })
	e.Offsets = offset.New(offset.Options{FS: e.FS, ConfigDir: dir, Clock: e.Clock, Log: e.Log})
	e.Locks = lock.New(lock.Options{Clock: e.Clock, Log: e.Log, MaxLive: time.Minute})
	e.Modes, e.Producers = pop.NewModeManager(e.FS, dir, e.Log), conn.NewProducerManager(e.Clock)
	e.Requesters, e.Subscriptions, e.Cold = reply.NewRequesters(), conn.NewSubscriptionCache(), coldctr.New(c, false, e.Clock)
	var err error
	e.Filters, err = consumerfilter.New(consumerfilter.Options{FS: e.FS, ConfigDir: dir, Clock: e.Clock, Log: e.Log,
		ErrorPercent: 20, Expected: 32})
	require.NoError(e.t, err)
	require.NoError(e.t, e.Topics.Update(body.TopicConfig{TopicName: "T", ReadQueueNums: 2, WriteQueueNums: 2,
		Perm: codec.PermRead | codec.PermWrite, TopicFilterType: body.SingleTag}))
}

// OnArrival passes new messages to f.
func (e *Env) OnArrival(f func(*store.Arrival)) { e.arrived.Store(&f) }

// Put stores a message in queue 0 of T and waits until it can be consumed.
func (e *Env) Put(text string) store.PutResult {
	put := e.Store.Append(&codec.Message{Topic: "T", Body: []byte(text), BornHost: Remote, StoreHost: e.Self.StoreHost()})
	require.Equal(e.t, store.PutOK, put.Status)
	e.Count("T", 0)
	return put
}

// Count returns the number of messages in a queue, once all are dispatched.
func (e *Env) Count(topic string, queueID int32) int {
	e.Store.Dispatch()
	synctest.Wait()
	return int(e.Store.MaxOffset(topic, queueID))
}

// Remote is the address of every Conn.
var Remote = netip.MustParseAddrPort("127.0.0.1:4711")

// Conn identifies a client. It panics if a service writes to it.
type Conn struct {
	reactor.Conn
	// Rebalances lists the groups for which the client was told to rebalance.
	Rebalances []string
	mu         sync.Mutex
	id         uint64
	session    any
}

var connIDs atomic.Uint64

// Connect returns a new client.
func (e *Env) Connect() *Conn {
	c := &Conn{id: connIDs.Add(1)}
	require.NoError(e.t, e.Clients.Connect(c))
	return c
}

func notify(c reactor.Conn, group string) error {
	to := c.(*Conn)
	to.mu.Lock()
	defer to.mu.Unlock()
	to.Rebalances = append(to.Rebalances, group)
	return nil
}

// Notified reports whether Rebalances has an entry, while a service may still add one.
func (c *Conn) Notified() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.Rebalances) > 0
}

// ID implements reactor.Conn.
func (c *Conn) ID() uint64 { return c.id }

// RemoteAddr implements reactor.Conn.
func (c *Conn) RemoteAddr() netip.AddrPort { return Remote }

// Context implements reactor.Conn.
func (c *Conn) Context() any { return c.session }

// SetContext implements reactor.Conn.
func (c *Conn) SetContext(v any) { c.session = v }

// Registrar returns a registrar whose connections stay in memory. serve plays the server at every address.
func (e *Env) Registrar(serve func(addr string, req, resp *codec.Command)) *registry.Registrar {
	dial := func(_ context.Context, _, addr string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		client.NewConn(theirs, client.Options{Handler: func(_ *client.Conn, req *codec.Command) *codec.Command {
			resp := codec.NewResponse(req, codec.RespSuccess, "")
			serve(addr, req.Clone(), resp)
			return resp
		}})
		return ours, nil
	}
	return e.RegistrarOn(client.DialerFunc(dial))
}

// RegistrarOn returns a registrar that connects through dialer.
func (e *Env) RegistrarOn(dialer client.Dialer) *registry.Registrar {
	r := registry.New(registry.Options{Config: e.Config, Clock: e.Clock, Log: e.Log, Dialer: dialer,
		Self: e.Self, Topics: e.Topics, Statics: e.Statics, MasterFound: func(_, _ string) {}})
	e.t.Cleanup(func() { _ = r.Client().Close() })
	return r
}

// Refused fails the test unless err has the given response code.
func Refused(t *testing.T, code int, err error) {
	t.Helper()
	got, remark := refusal.Of(err)
	require.Equal(t, codec.ResponseCodeName(code), codec.ResponseCodeName(got), remark)
}

// Bodies returns the bodies of consecutive records.
func Bodies(t *testing.T, records []byte) (bodies []string) {
	for len(records) > 0 {
		rec, err := codec.ParseRecord(records, true)
		require.NoError(t, err)
		bodies, records = append(bodies, string(rec.Body)), records[rec.TotalSize:]
	}
	return bodies
}
