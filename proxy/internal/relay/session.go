package relay

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/budget"
	"skylark/internal/linger"
	"skylark/internal/protocol"
	"skylark/internal/shared/access"
	"skylark/internal/shared/resperr"
	"skylark/proxy/internal/upstream"
	"skylark/reactor"
)

// closeGrace is how long the last requests of a closed connection, such as oneway offset commits, have to reach the brokers.
const closeGrace = 3 * time.Second

// session is one client connection.
type session struct {
	server    *Server
	cluster   *upstream.Cluster
	conn      reactor.Conn
	account   *budget.Account
	ctx       context.Context // ends after the connection
	cancel    context.CancelFunc
	active    counter // requests other than long polls
	dismissed sync.Once
	users     access.Connection
	routed    linger.Conn
	ends      endQueries
	held      holdings

	// The event loop keeps these to save allocations.
	lastCaller *access.Caller
	lastTopic  string

	// Requests that wait for name servers or for several brokers leave intake for queues of their own.
	intake, routes, groups, searches queue
	registration                     atomic.Pointer[registration]  // nil before the first heartbeat
	registrant                       atomic.Pointer[access.Caller] // who sent the last heartbeat
	owed                             map[string]*atomic.Int32      // unanswered requests of the groups queue, by broker name

	mu           sync.Mutex
	lanes        map[string]*lane // by broker name
	deniedRoutes []string         // the topics whose routes the client was denied; only appended to
}

func newSession(server *Server, conn reactor.Conn) *session {
	s := &session{server: server, cluster: server.o.Cluster, conn: conn, account: budget.Of(conn), lanes: map[string]*lane{},
		owed: map[string]*atomic.Int32{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// close makes the brokers drop the client and its polls.
func (s *session) close() {
	s.server.routed.Close(&s.routed)
	ctx, cancel := context.WithTimeout(s.ctx, closeGrace)
	defer cancel()
	s.active.waitForZero(ctx)
	s.users.Close()
	s.cancel()
}

func (s *session) serve(r *request) {
	err := s.authenticate(r)
	if err == nil {
		err = s.countConnection(r)
	}
	if err == nil {
		if r.args, err = r.rule.parse(r.cmd); err != nil {
			err = resperr.New(codec.RespInvalidParameter, err.Error())
		} else {
			err = s.authorize(r)
		}
	}
	if err != nil {
		r.finish(nil, err)
		return
	}
	r.rule.serve(s, r)
}

// countConnection applies max.connections.
func (s *session) countConnection(r *request) error {
	if protocol.Is(r.cmd.Code, protocol.Counted) {
		if err := s.users.Admit(r.caller, r.cmd); err != nil {
			return resperr.New(codec.RetryCode(r.cmd), err.Error())
		}
	}
	return nil
}

// relay sends a request to a broker and calls done once. done must not wait.
func (s *session) relay(r *request, broker string, done func(*codec.Command, error)) {
	if _, err := s.cluster.Addr(s.ctx, broker); err != nil { // invented names get no lane
		done(nil, s.unreachable(r, broker, err))
		return
	}
	s.mu.Lock()
	l := s.lanes[broker]
	if l == nil {
		l = &lane{session: s, broker: strings.Clone(broker), links: map[string]*link{}}
		s.lanes[l.broker] = l
	}
	s.mu.Unlock()
	l.queue.add(func() { l.send(r, done) })
}

// usedBrokers returns the names of the brokers that the client has reached.
func (s *session) usedBrokers() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.lanes))
}
