package clients

import (
	"errors"
	"sync/atomic"

	"skylark/broker/broadcast"
	"skylark/broker/internal/roster"
	"skylark/broker/stats"
	"skylark/internal/clock"
	"skylark/internal/linger"
	"skylark/internal/shared/access"
	"skylark/internal/shared/acl"
	"skylark/reactor"
)

var (
	// errSilent closes the connection of a client that sent no heartbeat for channelExpiredTimeout.
	errSilent = errors.New("broker: no heartbeat for too long")
	// errGhost closes the connection of a client that goes on sending heartbeats on another one.
	errGhost = errors.New("broker: its client has another connection")
	// errNotReady refuses a connection that comes in while the broker still starts.
	errNotReady = errors.New("broker: not ready yet")
)

// Session is the broker's state for one connection.
type Session struct {
	conn   reactor.Conn
	opened int64 // steady ms
	closed atomic.Bool
	// toMaster is set if the broker was master when the connection was opened.
	toMaster bool
	// Begin holds the start offsets of new broadcasting consumers. It is nil once all have pulled.
	Begin atomic.Pointer[broadcast.Begin]
	// Starts is nil for most connections.
	Starts atomic.Pointer[Starts]
	// ClientID is that of the latest heartbeat, or nil.
	ClientID atomic.Pointer[string]
	// sdk says that a heartbeat, or else a report, has shown the client to be Apache's Java or Go SDK.
	sdk atomic.Bool
	// Unnamed is what it has pulled before a heartbeat named it.
	Unnamed roster.Sender
	// Caller sent the latest request, and Registrant the latest accepted heartbeat. Both are nil without access control.
	Caller, Registrant atomic.Pointer[access.Caller]
	Connection         access.Connection

	reports reports
	routed  linger.Conn
}

// MayPublish reports whether the producer that registered on a connection may publish to a topic.
func MayPublish(c reactor.Conn, topic string) bool {
	s := SessionOf(c)
	return s == nil || s.Registrant.Load().Topic(topic, acl.Pub) == nil
}

// SessionOf returns the session of a connection, or nil if it was not opened here.
func SessionOf(c reactor.Conn) *Session {
	s, _ := c.Context().(*Session)
	return s
}

// Closed reports whether the session of a connection has ended.
func Closed(c reactor.Conn) bool {
	s := SessionOf(c)
	return s != nil && s.closed.Load()
}

// activity counts what happens to connections (Java CHANNEL_ACTIVITY).
type activity struct{ connect, close, idle, exception *stats.Counter }

func newActivity(m *stats.Manager) activity {
	of := func(key string) *stats.Counter { return m.Counter(stats.ChannelActivity, key) }
	return activity{of("CONNECT"), of("CLOSE"), of("IDLE"), of("EXCEPTION")}
}

// Connect starts the session of a new connection.
func (svc *Service) Connect(c reactor.Conn) error {
	if !svc.o.Self.Ready.Load() {
		return errNotReady
	}
	s := &Session{conn: c, opened: clock.Steady(svc.o.Clock), toMaster: !svc.o.Self.IsSlave()}
	s.Begin.Store(&broadcast.Begin{})
	c.SetContext(s)
	svc.activity.connect.Add(1)
	return nil
}

// Disconnect ends a session and removes everything that was registered for it.
func (svc *Service) Disconnect(c reactor.Conn, reason error) {
	if st, ok := c.Context().(*Session); ok {
		st.closed.Store(true) // before the tables are looked at, see ForgetIfClosed
		st.Connection.Close()
		svc.Routed.Close(&st.routed)
	}
	switch {
	case reason == nil, errors.Is(reason, reactor.ErrStopped):
		svc.activity.close.Add(1)
	case errors.Is(reason, reactor.ErrIdle):
		svc.activity.idle.Add(1)
	default:
		svc.activity.exception.Add(1)
	}
	svc.forget(c)
}

func (svc *Service) forget(c reactor.Conn) {
	svc.o.DropPolls(c.ID())
	svc.o.Producers.ConnClosed(c)
	svc.releaseLocks(c)
	svc.members.ConnClosed(c, svc.wantsNotice)
	svc.o.Requesters.Drop(c.ID())
}

// closeGhost ends a connection that its client does not use any more (conn.GhostBeats).
func (svc *Service) closeGhost(c reactor.Conn) {
	c.Close(errGhost)
	svc.forget(c)
}

// ForgetIfClosed must be called after something is registered for a connection off its event loop. The connection may
// have closed since the request arrived, and nothing else would remove the entry.
func (svc *Service) ForgetIfClosed(c reactor.Conn) {
	if Closed(c) {
		svc.forget(c)
	}
}

// NoteRouted records a request that a client has sent here because its routes name this broker as the master.
func (svc *Service) NoteRouted(c reactor.Conn, millis int64) {
	if s := SessionOf(c); s != nil {
		svc.Routed.Use(&s.routed, millis)
	}
}
