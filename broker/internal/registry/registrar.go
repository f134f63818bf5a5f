// Package registry registers a broker with the name servers and looks up routes there.
package registry

import (
	"context"
	"errors"
	"hash/crc32"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/internal/local"
	"skylark/broker/internal/tasks"
	"skylark/broker/statictopic"
	"skylark/broker/topic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/fanout"
	"skylark/internal/networks"
	"skylark/internal/protocol"
	"skylark/internal/shared/discovery"
	"skylark/internal/shared/liveness"
	"skylark/internal/shared/referral"
	"skylark/internal/tablelog"
)

// Options lists everything that the package uses.
type Options struct {
	Config      *config.Set
	Clock       clock.Clock
	Log         *slog.Logger
	Dialer      client.Dialer
	Credentials client.Credentials // sign every request
	Self        *local.State
	Topics      *topic.Manager
	Statics     *statictopic.Manager

	// InheritedName says that brokerName has come with the store from another host; see checkName.
	InheritedName bool
	// NameTaken hears that another broker serves under the inherited name.
	NameTaken func()

	// Refers, if not nil, returns the stage of a mirror that routes to its source, or "".
	Refers func() referral.Stage

	// Listed, if not nil, hears that a name server has the broker, and may have lacked it since a time in ms. It must not wait.
	Listed func(absentSince int64)
	// MasterFound receives the master that a name server reports.
	MasterFound func(masterAddr, haAddr string)
	// Handler serves requests that arrive on outgoing connections.
	Handler func(*client.Conn, *codec.Command) *codec.Command
	// LookupHost resolves host names; nil leaves host names to the dialer.
	LookupHost func(ctx context.Context, host string) ([]string, error)
}

// Registrar registers the broker periodically, and changed topics at once in the caller's goroutine, so that a client
// finds the route right after its response. An unreachable name server is retried every retryInterval and does not delay
// the others.
type Registrar struct {
	o        Options
	client   *client.Client
	servers  *discovery.List
	period   time.Duration
	ctx      context.Context // ends when the registrar stops
	cancel   context.CancelFunc
	done     chan struct{}
	started  bool // guarded by mu
	retries  sync.WaitGroup
	mu       sync.Mutex
	failing  map[string]bool  // name servers whose failure has been logged
	accepted map[string]bool  // name servers that have the registration
	listedAt map[string]int64 // when each last took a registration, in ms
	retrying map[string]int   // the number of retry requests for each name server
	watched  map[*client.Conn]bool
	progress map[string]*progress

	masterNamed atomic.Bool // by any name server, since the start
	nameTaken   sync.Map    // the error of checkName, by name server
	ownAddrs    sync.Map    // the addresses that checkName has seen this broker use
	others      sync.Map    // the names that OtherBrokers has returned

	partials      atomic.Int64 // see partialVersion
	announcements atomic.Int64 // counts the calls of RegisterTopics
}

// Bounds of registerNameServerPeriod (Java), and how long a changed topic may wait for name servers.
const (
	minRegisterPeriod   = 10 * time.Second
	maxRegisterPeriod   = 60 * time.Second
	topicChangedTimeout = 3 * time.Second
	unregisterTimeout   = 3 * time.Second
	// stragglerWait is how long a changed topic waits for the other name servers once one has it. Clients wait 3 s.
	stragglerWait = time.Second
	// retryInterval is how often a name server is retried that was unreachable or lost its connection. A name server
	// drops a broker's routes when that connection ends.
	retryInterval = 250 * time.Millisecond
	// seekInterval is how often a slave registers during its first period, until it learns of its master.
	seekInterval = time.Second
)

// New returns a Registrar that has not registered yet.
func New(o Options) *Registrar {
	r := &Registrar{o: o, done: make(chan struct{}), progress: map[string]*progress{},
		servers: newNameServers(o), accepted: map[string]bool{}, listedAt: map[string]int64{},
		period:  min(max(tasks.Millis(o.Config.Broker().RegisterNameServerPeriod), minRegisterPeriod), maxRegisterPeriod),
		failing: map[string]bool{}, retrying: map[string]int{}, watched: map[*client.Conn]bool{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.client = client.New(client.Options{Dialer: o.Dialer, LinkTimeout: client.ServerLinkTimeout, Log: o.Log,
		Silent: r.retry, Handler: o.Handler, Credentials: o.Credentials})
	return r
}

// Refresh applies a change of namesrvAddr or of what is registered. Name servers that do not answer soon are retried later.
func (r *Registrar) Refresh() {
	ctx, cancel := context.WithTimeout(r.ctx, refreshTimeout)
	defer cancel()
	r.servers.Refresh(ctx)
	r.registerAt(ctx, r.servers.Addrs()...)
}

// refreshTimeout is shorter than the time that admin tools wait for a response.
const refreshTimeout = time.Second

// Client returns the client for calls to other servers. Close closes it.
func (r *Registrar) Client() *client.Client { return r.client }

// GroupClient is Client for calls to the other replicas of this broker's group.
func (r *Registrar) GroupClient() *client.Client { return r.client.For(r.o.Config.Broker().BrokerName) }

// Context returns a context that Close cancels.
func (r *Registrar) Context() context.Context { return r.ctx }

// Servers returns the current addresses of the name servers.
func (r *Registrar) Servers() []string { return r.servers.Addrs() }

// Start begins the periodic registration. The channel is closed when the first round has ended.
func (r *Registrar) Start() <-chan struct{} {
	first := make(chan struct{})
	endFirst := sync.OnceFunc(func() { close(first) })
	r.mu.Lock()
	r.started = true
	r.retries.Go(r.followList)
	r.mu.Unlock()
	go func() {
		defer close(r.done)
		t := r.o.Clock.NewTicker(r.period)
		defer t.Stop()
		seek := sync.OnceFunc(r.seekMaster)
		for {
			r.servers.Refresh(r.ctx)
			r.Renew()
			endFirst()
			seek()
			if !tasks.Tick(t, r.ctx.Done()) {
				return
			}
		}
	}()
	return first
}

// seekMaster spares a slave that starts before its master the wait for its second registration. Only the answer to one
// names the master.
func (r *Registrar) seekMaster() {
	if c := r.o.Config.Broker(); c.EnableControllerMode || c.BrokerId == 0 {
		return
	}
	t := r.o.Clock.NewTicker(seekInterval)
	defer t.Stop()
	for end := r.o.Clock.Now().Add(r.period - seekInterval); !r.masterNamed.Load() && r.o.Clock.Now().Before(end); r.Renew() {
		if !tasks.Tick(t, r.ctx.Done()) {
			return
		}
	}
}

// RegisterAll sends the whole table to every name server.
func (r *Registrar) RegisterAll() { r.registerAt(r.ctx, r.servers.Addrs()...) }

func (r *Registrar) registerAt(ctx context.Context, servers ...string) {
	for _, addr := range servers {
		r.progressAt(addr).stale.Store(true)
	}
	r.renew(ctx, servers)
}

// Renew is the periodic registration.
func (r *Registrar) Renew() { r.renew(r.ctx, r.servers.Addrs()) }

func (r *Registrar) renew(ctx context.Context, servers []string) {
	r.atEach(servers, func(addr string) error {
		before := r.announcements.Load()
		if err := r.renewAt(ctx, addr); err != nil || r.announcements.Load() == before {
			return err
		}
		return r.renewAt(ctx, addr) // the change may have arrived first, and been undone
	})
}

// renewAt sends a small table whole, and of a large one what the name server lacks.
func (r *Registrar) renewAt(ctx context.Context, addr string) error {
	if r.o.Topics.Len() > tablelog.SmallTable {
		return r.registerPages(ctx, addr)
	}
	return r.registerTable(ctx, addr, r.o.Topics.Wrapper(), extent{})
}

// RegisterTopics registers topics that were created or changed.
func (r *Registrar) RegisterTopics(changed []*topic.Topic) {
	r.announcements.Add(1)
	whole, cancel := context.WithTimeout(r.ctx, topicChangedTimeout)
	defer cancel()
	for topics := range slices.Chunk(changed, maxWholeTopics) {
		w := body.TopicConfigAndMappingSerializeWrapper{DataVersion: r.partialVersion(),
			TopicConfigTable: map[string]*body.TopicConfig{}}
		for _, t := range topics {
			w.TopicConfigTable[t.Name] = new(t.Config)
		}
		ctx, giveUp := context.WithCancel(whole)
		r.atEach(r.servers.Addrs(), func(addr string) error {
			err := r.registerTable(ctx, addr, w, extent{partial: true, urgent: true})
			if err == nil {
				time.AfterFunc(stragglerWait, giveUp)
			}
			if _, refused := errors.AsType[*client.ResponseError](err); refused {
				r.retry(addr) // a name server takes no single topic before the table, which may be on its way without it
			}
			return err
		})
		giveUp()
	}
}

// partialVersion returns the version for a registration of some topics. Name servers, Java's too, ignore mappings and
// changes to known topics if the version equals the previous one. So only a whole table may carry the table's version.
// Any other registration gets a negative counter of its own.
func (r *Registrar) partialVersion() body.DataVersion {
	v := r.o.Topics.DataVersion()
	v.Counter = -r.partials.Add(1)
	return v
}

// addMappings adds the queue mappings of static topics.
func (r *Registrar) addMappings(w *body.TopicConfigAndMappingSerializeWrapper) {
	_, w.MappingDataVersion = r.o.Statics.Details()
	w.TopicQueueMappingInfoMap = map[string]*body.TopicQueueMappingInfo{}
	for name := range w.TopicConfigTable {
		if info := r.o.Statics.Info(name); info != nil {
			w.TopicQueueMappingInfoMap[name] = info
		}
	}
}

// atEach registers at several name servers at once.
func (r *Registrar) atEach(servers []string, register func(addr string) error) {
	if r.o.Self.Isolated.Load() {
		return
	}
	fanout.Each(servers, len(servers), func(addr string) { r.result(addr, register(addr)) })
}

// extent says how a registration relates to the broker's table. The zero value is the whole table.
type extent struct {
	partial bool
	deleted []string
	urgent  bool // a client waits, so the name server's ordered topics are not applied
}

func (r *Registrar) registerTable(ctx context.Context, addr string, w body.TopicConfigAndMappingSerializeWrapper, e extent,
) error {
	c := r.o.Config.Broker()
	ctx, cancel := context.WithTimeout(ctx, tasks.Millis(c.RegisterBrokerTimeoutMills))
	defer cancel()
	if err := r.checkName(ctx, addr); err != nil {
		return err
	}
	r.addMappings(&w)
	perm := int32(c.BrokerPermission)
	if r.o.Self.Retiring.Load() {
		perm &^= codec.PermWrite
	}
	if perm != codec.PermRead|codec.PermWrite {
		restrict(&w, perm)
	}
	data, err := body.Encode(&body.RegisterBrokerBody{FilterServerList: []string{}, TopicConfigSerializeWrapper: w})
	if err != nil {
		return err
	}
	return r.register(ctx, addr, data, e)
}

// retry starts to retry the registration at one name server until it succeeds. It does not wait.
func (r *Registrar) retry(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.started || r.ctx.Err() != nil || !slices.Contains(r.servers.Addrs(), addr) {
		return
	}
	delete(r.accepted, addr)
	r.retrying[addr]++
	if r.retrying[addr] == 1 {
		r.retries.Go(func() { r.retryLoop(addr) })
	}
}

func (r *Registrar) retryLoop(addr string) {
	t := r.o.Clock.NewTicker(retryInterval)
	defer t.Stop()
	for tasks.Tick(t, r.ctx.Done()) {
		r.retries.Go(r.discover)
		r.mu.Lock()
		n := r.retrying[addr]
		gone := !slices.Contains(r.servers.Addrs(), addr)
		if gone {
			delete(r.retrying, addr)
			delete(r.failing, addr)
			delete(r.accepted, addr)
			delete(r.listedAt, addr)
		}
		r.mu.Unlock()
		if gone {
			return
		}
		if r.o.Self.Isolated.Load() { // the broker registers when it comes online
			continue
		}
		if _, err := r.client.Conn(r.ctx, addr); err != nil {
			continue // before a table of many topics is encoded
		}
		r.registerAt(r.ctx, addr)
		r.mu.Lock()
		done := r.retrying[addr] == n
		if done {
			delete(r.retrying, addr)
		}
		r.mu.Unlock()
		if done {
			return
		}
	}
}

// discover registers at addresses that a name has gained.
func (r *Registrar) discover() {
	for _, addr := range r.servers.Refresh(r.ctx) {
		r.retry(addr)
	}
}

// watch registers again when the connection of a registration ends: the name server has then restarted, or dropped us.
func (r *Registrar) watch(addr string, conn *client.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.started || r.ctx.Err() != nil || r.watched[conn] {
		return
	}
	r.watched[conn] = true
	r.retries.Go(func() {
		select {
		case <-r.ctx.Done():
		case <-conn.Done():
			r.retry(addr)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.watched, conn)
	})
}

// restrict removes the permissions that brokerPermission does not grant.
func restrict(w *body.TopicConfigAndMappingSerializeWrapper, perm int32) {
	w.TopicConfigTable = maps.Clone(w.TopicConfigTable)
	for name, c := range w.TopicConfigTable {
		d := *c
		d.Perm &= perm | codec.PermInherit
		w.TopicConfigTable[name] = &d
	}
}

func (r *Registrar) register(ctx context.Context, addr string, data []byte, e extent) error {
	c := r.o.Config.Broker()
	acting := c.EnableSlaveActingMaster
	h := codec.RegisterBrokerRequestHeader{BrokerName: c.BrokerName, BrokerAddr: r.o.Self.RouteAddr(),
		ClusterName: c.BrokerClusterName, HAServerAddr: r.o.Self.HAAddr.Text, BrokerID: r.o.Config.Broker().BrokerId,
		EnableActingMaster: &acting, BodyCRC32: int32(crc32.ChecksumIEEE(data) & math.MaxInt32)}
	if acting {
		h.HeartbeatTimeoutMillis = &c.BrokerNotActiveTimeoutMillis
	}
	req := protocol.NewRequest(codec.ReqRegisterBroker, &h)
	req.SetInt(liveness.StartMillis, r.o.Self.StartMillis)
	req.SetBool(liveness.Staying, !r.o.Self.Retiring.Load())
	if r.o.Refers != nil && r.o.Refers() != "" {
		req.Set(referral.Field, string(r.o.Refers()))
	}
	req.Body = data
	if own := r.o.Config.Own(); own.NetworkAddrs != "" || own.MasterAddrs != "" {
		req.Set(networks.ExtAddrs, own.NetworkAddrs)
		req.Set(networks.ExtMasterAddrs, own.MasterAddrs)
	}
	if e.partial || r.o.Self.CheckTables() != nil { // a name server may delete the topics that a whole table lacks
		req.Set(codec.ExtPartialTopics, "true")
		req.Set(codec.ExtDeletedTopics, strings.Join(e.deleted, ","))
	}
	conn, err := r.client.Conn(ctx, addr)
	if err != nil {
		return err
	}
	r.watch(addr, conn)
	answer, err := r.client.Do(ctx, addr, req)
	if errors.Is(err, client.ErrClosed) && ctx.Err() == nil { // the link was dead, and may be back
		answer, err = r.client.Do(ctx, addr, req)
	}
	if err != nil {
		return err
	}
	var rh codec.RegisterBrokerResponseHeader
	if err := codec.DecodeHeader(answer, &rh); err == nil {
		if r.o.MasterFound(rh.MasterAddr, rh.HAServerAddr); rh.MasterAddr != "" {
			r.masterNamed.Store(true)
		}
	}
	if e.urgent || len(answer.Body) == 0 {
		return nil
	}
	var order body.KVTable
	if err := body.Decode(answer.Body, &order); err != nil {
		return err
	}
	return r.o.Topics.UpdateOrderConfig(order.Table)
}

// result logs the first failure of a name server and its recovery, and schedules a retry unless the name server refused.
func (r *Registrar) result(addr string, err error) {
	if _, refused := errors.AsType[*client.ResponseError](err); err != nil && !refused {
		r.retry(addr)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.noteListed(addr)
	}
	r.accepted[addr] = err == nil
	switch {
	case err != nil && !r.failing[addr]:
		r.failing[addr] = true
		r.o.Log.Warn("not registered", "namesrv", addr, "error", err)
	case err == nil && r.failing[addr]:
		delete(r.failing, addr)
		r.o.Log.Info("registered again", "namesrv", addr)
	}
}

// Close takes the broker out of the routes.
func (r *Registrar) Close(ctx context.Context) {
	r.cancel()
	r.mu.Lock() // no retry starts after this
	started := r.started
	r.mu.Unlock()
	if !started {
		return
	}
	r.retries.Wait()
	<-r.done
	ctx, cancel := context.WithTimeout(ctx, unregisterTimeout)
	defer cancel()
	servers := r.servers.Addrs()
	fanout.Each(servers, len(servers), func(addr string) {
		if _, taken := r.nameTaken.Load(addr); taken {
			return // the routes are another broker's
		}
		c := r.o.Config.Broker()
		req := protocol.NewRequest(codec.ReqUnregisterBroker, &codec.UnregisterBrokerRequestHeader{BrokerName: c.BrokerName,
			BrokerAddr: r.o.Self.RouteAddr(), ClusterName: c.BrokerClusterName, BrokerID: r.o.Config.Broker().BrokerId})
		if _, err := r.client.Do(ctx, addr, req); err != nil {
			r.o.Log.Warn("not unregistered", "namesrv", addr, "error", err)
		}
	})
	_ = r.client.Close()
}
