package group

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

// callTimeout is longer than an election, so that a paused master's late answers are seen.
const callTimeout = 6 * time.Second

// session is one client. Like a real one, it stays with the master that it knows until a request fails.
type session struct {
	rig        *rig
	name       string
	rnd        *rand.Rand
	client     *client.Client
	process    *process
	master     *machine
	controller int                 // the one to ask first
	checks     chan *codec.Command // the brokers' questions about transactions
	// acknowledged gets a value after each success along the route, if somebody waits for one.
	acknowledged chan struct{}
	// report describes a consumer to a broker that asks. It may be nil.
	report func() *body.ConsumerRunningInfo
	// reportDelay is that of an overloaded machine.
	reportDelay time.Duration
}

func (r *rig) newSession(on *machine, name string) *session {
	return r.newSessionAs(on, name, r.credentials())
}

func (r *rig) newSessionAs(on *machine, name string, user client.Credentials) *session {
	return r.newSeededSession(on, name, user, r.rnd.Uint64())
}

func (r *rig) newSeededSession(on *machine, name string, user client.Credentials, seed uint64) *session {
	s := &session{rig: r, name: name, rnd: rand.New(rand.NewPCG(seed, 0)), checks: make(chan *codec.Command, 256)}
	s.process = on.newProcess()
	s.client = client.New(client.Options{Dialer: s.process, Credentials: user, BufferBytes: 2048,
		Serialize: codec.SerializeROCKETMQ, Log: slog.New(slog.DiscardHandler), Handler: s.asked})
	r.sessions = append(r.sessions, s)
	return s
}

func (s *session) asked(conn *client.Conn, req *codec.Command) *codec.Command {
	if req.Code == codec.ReqGetConsumerRunningInfo && s.report != nil {
		answer := codec.NewResponse(req, codec.RespSuccess, "")
		answer.Body = sure(body.Encode(s.report()))
		select {
		case <-conn.Done():
		case <-time.After(s.reportDelay):
		}
		return answer
	}
	if req.Code == codec.ReqCheckTransactionState {
		select {
		case s.checks <- req.Clone():
		default: // the broker asks again
		}
	}
	return nil
}

func (s *session) note(format string, args ...any) { s.rig.write(s.name, fmt.Sprintf(format, args...)) }

// callFor returns nil if no answer came, or only one of the stranger that says nothing about this group.
func (s *session) callFor(limit time.Duration, m *machine, req *codec.Command) *codec.Command {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	answer, err := s.client.Call(ctx, m.addr(), addressed(m, req))
	if err != nil || m.lent.Load() && !mustRefuse(req.Code) {
		return nil
	}
	return answer
}

func (s *session) callAt(m *machine, req *codec.Command) *codec.Command {
	return s.callFor(callTimeout, m, req)
}

// begin sends a request and returns a function that waits for its answer.
func (s *session) begin(m *machine, req *codec.Command) func() *codec.Command {
	answer := make(chan *codec.Command, 1)
	go func() { answer <- s.callFor(time.Minute, m, req) }()
	return func() *codec.Command { return <-answer }
}

func (s *session) oneway(m *machine, req *codec.Command) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	_ = s.client.Oneway(ctx, m.addr(), addressed(m, req)) // it promises nothing
}

// route returns the broker that the session takes for the master, or nil.
func (s *session) route() *machine {
	if s.master == nil {
		s.master = s.lookUp().master
	}
	return s.master
}

// call sends a request along the route. It returns nil if there is none, or no answer.
func (s *session) call(req *codec.Command, what string) *codec.Command {
	to, began := s.route(), time.Now()
	if to == nil {
		return nil
	}
	answer := s.callAt(to, req)
	if succeeded(answer) {
		select {
		case s.acknowledged <- struct{}{}:
		default:
		}
	}
	empty := foundNothing(answer)
	if !empty {
		s.note("%s at %v: %s after %v", what, to, outcome(answer), time.Since(began))
	}
	if !empty && !succeeded(answer) || s.rnd.IntN(20) == 0 {
		s.master = nil
	}
	return answer
}

// view is what the leading controller says of the group.
type view struct {
	master *machine
	epoch  int32
	inSync []int64
}

// askControllers returns the first successful answer, or nil.
func (s *session) askControllers(req func() *codec.Command,
	accept func(*codec.Command) bool) *codec.Command {
	for range s.rig.controllers {
		answer := s.callFor(300*time.Millisecond, s.rig.controllers[s.controller], req())
		if succeeded(answer) && accept(answer) {
			return answer
		}
		s.controller = (s.controller + 1) % len(s.rig.controllers)
	}
	return nil
}

func (s *session) lookUp() (v view) {
	var h codec.GetReplicaInfoResponseHeader
	var set body.SyncStateSet
	answer := s.askControllers(func() *codec.Command {
		return request(codec.ReqControllerGetReplicaInfo,
			&codec.GetReplicaInfoRequestHeader{BrokerName: brokerName}, nil)
	}, func(answer *codec.Command) bool {
		return codec.DecodeHeader(answer, &h) == nil && decoded(answer, &set)
	})
	addr, err := netip.ParseAddrPort(h.MasterAddress)
	if answer == nil || err != nil || h.MasterEpoch == nil {
		return v
	}
	return view{s.rig.machineAt(addr.Addr()), *h.MasterEpoch, set.SyncStateSet}
}

// leader returns the members as the leading controller sees them, or nil.
func (s *session) leader() *body.ControllerMembers {
	var members body.ControllerMembers
	if s.askControllers(func() *codec.Command {
		return request(codec.ReqControllerMembers, nil, &body.ControllerMemberChange{})
	}, func(answer *codec.Command) bool {
		members = body.ControllerMembers{}
		return decoded(answer, &members) && members.Leader == members.Self
	}) == nil {
		return nil
	}
	return &members
}

func succeeded(answer *codec.Command) bool { return answer != nil && answer.Code == codec.RespSuccess }

func foundNothing(answer *codec.Command) bool {
	return answer != nil && (answer.Code == codec.RespPullNotFound || answer.Code == codec.RespPollingTimeout)
}

func decoded(answer *codec.Command, into any) bool {
	return succeeded(answer) && body.Decode(answer.Body, into) == nil
}

func outcome(answer *codec.Command) string {
	switch {
	case answer == nil:
		return "no answer"
	case answer.Code == codec.RespSuccess:
		return "OK"
	}
	return fmt.Sprintf("code %d %.100q", answer.Code, answer.Remark)
}
