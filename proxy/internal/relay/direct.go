package relay

import (
	"sync"
	"time"

	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/shared/access"
	"skylark/reactor/rpc"
)

// The event loop relays a request itself if it has all that the request needs: a recent copy of the user, the topic's type
// and a connection. It leaves every other request to the intake queue, also one that fails a check, so that errors and audit
// records come from one place.

// turn remembers what the requests of one read have looked up. Its strings and headers point into that read.
type turn struct {
	now       time.Duration // by uptime
	user      string        // whose copy is recent
	topic     string
	topicType string
	link      *link // that is ready; nil once a request has been queued

	send codec.SendMessageHeader
	pull codec.PullMessageHeader
}

var turns = sync.Pool{New: func() any { return new(turn) }}

func turnOf(r *rpc.Request) *turn {
	t, _ := r.Turn().State.(*turn)
	if t == nil {
		t = turns.Get().(*turn)
		t.now, r.Turn().State = uptime(), t
		r.Turn().AddFinisher(t)
	}
	return t
}

// FinishTurn implements rpc.Finisher.
func (t *turn) FinishTurn(*rpc.Turn) {
	*t = turn{}
	turns.Put(t)
}

// relayDirectly reports whether it has taken care of the request. It does not wait.
func (s *session) relayDirectly(r *request, t *turn, of *rpc.Turn) bool {
	if !r.rule.direct || t.link == nil && !s.intake.idle() || !s.authenticateNow(r, t) || t.parse(r) != nil ||
		!r.caller.Unrestricted() && (r.retry() != nil || r.caller.Request(r.cmd.Code, r.args, r.cmd.Body) != nil) ||
		!s.fitsTypeNow(r, t) {
		return false
	}
	broker, _ := r.destination()
	if broker == "" {
		if broker = s.cluster.SoleBroker(); !s.mayPass(r, broker) {
			return false
		}
	}
	if s.ends.before(r, broker, false) != nil {
		return false
	}
	if t.link == nil || t.link.lane.broker != broker {
		if t.link = s.readyLink(broker); t.link == nil {
			return false
		}
		of.AddFinisher(t.link)
	}
	if err := s.countConnection(r); err != nil {
		r.finish(nil, err)
		return true
	}
	r.notePoll(t.now)
	return t.link.add(r.cmd, &call{ticket: r.ticket, deadline: t.now + r.timeout()}) == nil
}

func (s *session) authenticateNow(r *request, t *turn) bool {
	if !s.cluster.Access.Enforced() {
		return true
	}
	name := access.BorrowField(r.cmd, codec.ExtAccessKey)
	if name != t.user && !s.cluster.HasRecentUser(name) {
		return false
	}
	caller, err := s.cluster.Access.Authenticate(r.cmd, s.conn.RemoteAddr().Addr(), false, s.lastCaller)
	t.user, r.caller, s.lastCaller = name, caller, caller
	return err == nil
}

// parse allocates no header for a send or a pull.
func (t *turn) parse(r *request) (err error) {
	switch {
	case protocol.Is(r.cmd.Code, protocol.Send):
		r.args, err = &t.send, t.send.Decode(r.cmd)
	case protocol.Is(r.cmd.Code, protocol.Pull):
		r.args, err = &t.pull, t.pull.Decode(r.cmd)
	default:
		r.args, err = r.rule.parse(r.cmd)
	}
	return err
}

func (s *session) fitsTypeNow(r *request, t *turn) bool {
	h, _ := r.args.(*codec.SendMessageHeader)
	if h != &t.send || !s.checksType(h) {
		return true
	}
	if string(h.Topic) != t.topic {
		topic := access.Borrow(h.Topic)
		want, known := s.cluster.CachedMessageType(topic)
		if !known {
			return false
		}
		if string(h.Topic) != s.lastTopic {
			s.lastTopic = string(h.Topic) // the next header may reuse the bytes of an escaped name
		}
		t.topic, t.topicType = s.lastTopic, want
	}
	return typeError(h, t.topicType) == nil
}

// readyLink returns the connection to a broker if a request can use it without overtaking another.
func (s *session) readyLink(broker string) *link {
	s.mu.Lock()
	l := s.lanes[broker]
	s.mu.Unlock()
	if l == nil || !l.queue.idle() {
		return nil
	}
	k := l.current.Load()
	if k == nil || k.ended.Load() || k.addr != s.cluster.CachedAddr(broker) || k.congested() {
		return nil
	}
	return k
}
