package grpcserver

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/proto"

	"skylark/codec/body"
	"skylark/internal/fanout"
	"skylark/internal/shared/backend"
)

const (
	// clientBytes is charged for each client, besides its settings.
	clientBytes = 1 << 10
	// reconnectGrace is how long a client whose telemetry stream has ended has to show that it is alive.
	reconnectGrace = 10 * time.Second
)

// clientKey includes the user, so that nobody can take over or end the client of another.
type clientKey struct{ user, id string }

type clientTable struct {
	mu    sync.RWMutex
	byKey map[clientKey]*client
}

func (t *clientTable) find(key clientKey) *client {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byKey[key]
}

func (t *clientTable) all() []*client {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.AppendSeq(make([]*client, 0, len(t.byKey)), maps.Values(t.byKey))
}

// client is one producer or consumer. It may use several connections, one after the other or through a load balancer.
type client struct {
	s      *Server
	key    clientKey
	since  time.Time
	leases leaseTable
	stream atomic.Pointer[telemetryStream]
	groups atomic.Pointer[body.HeartbeatData] // nil until it has sent its settings
	// unordered says that it handles its messages in parallel, which SDKs decide at their start.
	unordered atomic.Bool
	left      atomic.Bool // set under the table's lock

	// The table's lock guards these.
	conn    *conn // of its latest request
	charged int   // to conn
	expires time.Time

	registering sync.Mutex
	session     backend.Session
}

// client returns the sender of a request, which it adds if necessary, and notes that it is alive.
func (s *Server) client(c *call) (*client, error) { return s.clientOfSize(c, clientBytes) }

// clientOfSize is client for one that needs at least size bytes.
func (s *Server) clientOfSize(c *call, size int) (*client, error) {
	now := time.Now()
	s.clients.mu.Lock()
	defer s.clients.mu.Unlock()
	cl := s.clients.byKey[c.key]
	if cl == nil {
		cl = &client{s: s, key: c.key, since: now, conn: c.conn, leases: leaseTable{total: &s.leases}}
	}
	if size = max(size, cl.charged); cl.conn != c.conn || size > cl.charged {
		if !c.Account.Park(size) {
			return nil, errNoMemory
		}
		cl.conn.account.Unpark(cl.charged)
		cl.conn, cl.charged, s.clients.byKey[c.key] = c.conn, size, cl
	}
	cl.expires = now.Add(millis(s.cfg.ChannelExpiredTimeout))
	return cl, nil
}

// register tells the brokers of the client's groups, after change has edited a copy of them.
func (cl *client) register(c *call, change func(*body.HeartbeatData)) error {
	cl.registering.Lock()
	defer cl.registering.Unlock()
	if cl.left.Load() {
		return errNoSettings
	}
	hb := cl.groups.Load()
	if change != nil {
		hb = new(*cmp.Or(hb, &body.HeartbeatData{ClientID: cl.key.id}))
		hb.ProducerDataSet = slices.Clone(hb.ProducerDataSet)
		change(hb)
		cl.groups.Store(hb)
	}
	if cl.withdrawIfDeaf() {
		return nil
	}
	if cl.session == nil {
		cl.session = cl.s.o.Backend.Connect(cl)
	}
	return cl.session.Heartbeat(c.ctx, &c.Call, c.language(), hb)
}

// withdrawIfDeaf unregisters a producer that has no stream, and reports whether the client is one. Brokers would count the
// checks that cannot reach it, and give its transactions up. The caller holds registering.
func (cl *client) withdrawIfDeaf() bool {
	hb := cl.groups.Load()
	if cl.stream.Load() != nil || hb == nil || len(hb.ConsumerDataSet) > 0 {
		return false
	}
	cl.closeSession()
	return true
}

func (cl *client) closeSession() {
	if cl.session != nil {
		cl.session.Close()
		cl.session = nil
	}
}

// isMember reports whether a client, which may be nil, has joined a group.
func (cl *client) isMember(group string) bool {
	if cl == nil {
		return false
	}
	hb := cl.groups.Load()
	return hb != nil && slices.ContainsFunc(hb.ConsumerDataSet, func(d *body.ConsumerData) bool { return d.GroupName == group })
}

func (cl *client) streamEnded(t *telemetryStream) {
	cl.s.clients.mu.Lock()
	if cl.stream.CompareAndSwap(t, nil) {
		cl.expires = time.Now().Add(min(reconnectGrace, millis(cl.s.cfg.ChannelExpiredTimeout)))
	}
	cl.s.clients.mu.Unlock()
	cl.registering.Lock()
	defer cl.registering.Unlock()
	cl.withdrawIfDeaf()
}

// remove takes the client out of the table, whose lock the caller holds.
func (cl *client) remove() {
	if !cl.left.Swap(true) {
		delete(cl.s.clients.byKey, cl.key)
		cl.conn.account.Unpark(cl.charged)
	}
}

// leave unregisters the client and releases its messages. They count as failed if it has vanished, because one of them may
// be the cause.
func (cl *client) leave(a attempt) {
	s := cl.s
	s.clients.mu.Lock()
	cl.remove()
	s.clients.mu.Unlock()
	cl.registering.Lock()
	cl.closeSession()
	cl.registering.Unlock()
	s.releaseAll(cl.leases.close(), a)
}

// expireClients ends the clients that have no stream, and are silent or disconnected. Pings find the dead among the others.
func (s *Server) expireClients() {
	var gone []*client
	now := time.Now()
	s.clients.mu.Lock()
	for _, cl := range s.clients.byKey {
		if cl.stream.Load() != nil || s.draining.Err() != nil {
			continue
		}
		if last := now.Add(cl.leases.grace()); cl.conn.closed.Load() && last.Before(cl.expires) {
			cl.expires = last
		}
		if !now.Before(cl.expires) {
			cl.remove()
			gone = append(gone, cl)
		}
	}
	s.clients.mu.Unlock()
	fanout.Each(gone, maxParallel, func(cl *client) { cl.leave(failed) })
}

var errNoSettings = refuse(v2.Code_UNRECOGNIZED_CLIENT_TYPE, "this client has sent no settings on a telemetry stream")

func (s *Server) heartbeat(c *call, req *v2.HeartbeatRequest) (proto.Message, error) {
	known := s.clients.find(c.key)
	if group := req.Group.GetName(); group != "" && req.ClientType != v2.ClientType_PRODUCER &&
		!known.isMember(qualify(req.Group.ResourceNamespace, group)) { // the groups of a member are checked below
		if err := c.mayJoin(group); err != nil {
			return nil, err
		}
	}
	if known == nil {
		return nil, errNoSettings
	}
	cl, err := s.client(c)
	if err != nil {
		return nil, err
	}
	hb := cl.groups.Load()
	if hb == nil {
		return nil, errNoSettings
	}
	for _, consumer := range hb.ConsumerDataSet {
		if err := c.mayJoin(consumer.GroupName); err != nil {
			return nil, err
		}
	}
	err = cl.register(c, nil)
	if t := cl.stream.Load(); err == nil && t != nil && len(hb.ConsumerDataSet) > 0 {
		s.updateRetryPolicy(c, t, hb.ConsumerDataSet[0].GroupName)
	}
	return &v2.HeartbeatResponse{Status: statusOK}, err
}

func (s *Server) terminate(c *call, _ *v2.NotifyClientTerminationRequest) (proto.Message, error) {
	cl := s.clients.find(c.key)
	if cl == nil {
		return nil, errNoSettings
	}
	cl.leave(notTried)
	return &v2.NotifyClientTerminationResponse{Status: statusOK}, nil
}
