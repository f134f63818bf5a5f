package relay

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/proxy/upstream"
	"skylark/internal/shared/resperr"
)

const laneBufferBytes = 8 << 10

// lane is a client's link to one broker name. It follows the master.
type lane struct {
	session *session
	broker  string
	client  *client.Client
	queue   queue
	current *client.Conn // only the queue uses it
}

// newLane keeps the client's header encoding, so that the broker reads the values that the client signed.
func newLane(s *session, broker string, encoding codec.SerializeType) *lane {
	l := &lane{session: s, broker: strings.Clone(broker)}
	o := s.cluster.ClientOptions()
	o.Serialize, o.BufferBytes, o.CoalesceWrites, o.Handler = encoding, laneBufferBytes, true, l.callClient
	l.client = client.New(o)
	context.AfterFunc(s.ctx, func() { _ = l.client.Close() })
	return l
}

func (l *lane) send(r *request, done func(*codec.Command, error)) {
	s := l.session
	conn, err := s.cluster.Connect(s.ctx, l.client, l.broker)
	if err == nil {
		err = s.authorizeRecord(r, l.broker)
	}
	if err != nil {
		done(nil, s.unreachable(r, l.broker, err))
		return
	}
	// The client cannot see that this connection is new, and would stay unknown until its next heartbeat.
	if reg := s.registration.Load(); conn != l.current && reg != nil && r.cmd.Code != codec.ReqHeartBeat {
		_, _ = conn.Call(s.ctx, reg.request.outgoing()) // if it fails, the request itself reports why
	}
	l.current = conn
	if r.hasNoResponse() {
		done(nil, conn.Oneway(r.outgoing()))
		return
	}
	var opaque atomic.Int32
	timer := time.AfterFunc(r.timeout(), func() {
		if conn.Forget(opaque.Load()) {
			done(nil, resperr.Newf(codec.RespServiceNotAvailable, "broker %s did not answer in time", l.broker))
		}
	})
	answered := func(resp *codec.Command, err error) {
		timer.Stop()
		done(resp, err)
	}
	id, err := conn.Go(r.outgoing(), answered)
	if opaque.Store(id); err != nil {
		answered(nil, err)
	}
}

// callClient passes a broker's request to the client, and returns the client's response.
func (l *lane) callClient(_ *client.Conn, req *codec.Command) *codec.Command {
	s, out := l.session, *req
	if req.Code == codec.ReqCheckTransactionState {
		if !s.mayCheck(req) {
			return nil
		}
		out.Set(codec.ExtBrokerName, l.broker) // the client copies it to END_TRANSACTION
	}
	if req.IsOneway() {
		_ = s.server.rpc.Oneway(s.conn, &out) // the broker expects no confirmation
		return nil
	}
	resp, err := s.server.rpc.Call(s.ctx, s.conn, &out, upstream.RequestTimeout)
	if err != nil {
		return codec.NewResponse(req, codec.RespSystemError, err.Error())
	}
	return resp
}
