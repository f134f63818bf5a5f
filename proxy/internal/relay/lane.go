package relay

import (
	"errors"
	"maps"
	"runtime"
	"sync/atomic"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/proxy/internal/upstream"
	"skylark/reactor/rpc"
)

// redialPause keeps requests from hammering an address that has just refused.
const redialPause = 100 * time.Millisecond

// lane is a client's way to one broker name. It follows the master.
type lane struct {
	session *session
	broker  string
	queue   queue
	current atomic.Pointer[link] // the last one that the queue has used

	// Only the queue uses the rest.
	links      map[string]*link // by address; a former master may still owe responses
	failure    error            // of the last dial
	failedAddr string
	failedAt   time.Time
}

// connect returns the link to the broker's present address.
func (l *lane) connect() (*link, error) {
	addr, name, err := l.session.cluster.Locate(l.session.ctx, l.broker)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(l.links, func(_ string, k *link) bool { return k.ended.Load() })
	if k := l.links[addr]; k != nil {
		return k, nil
	}
	if addr == l.failedAddr && time.Since(l.failedAt) < redialPause {
		return nil, l.failure
	}
	k, err := l.dial(name, addr)
	if err != nil {
		l.failure, l.failedAddr, l.failedAt = err, addr, time.Now()
		return nil, err
	}
	l.links[addr] = k
	return k, nil
}

func (l *lane) send(r *request, done func(*codec.Command, error)) {
	s := l.session
	k, err := l.connect()
	if err == nil {
		err = s.authorizeRecord(r, l.broker)
	}
	if err != nil {
		done(nil, s.unreachable(r, l.broker, upstream.Refusal(err)))
		return
	}
	if r.askedOn != nil && r.askedOn != k {
		done(nil, errEndUnchecked)
		return
	}
	s.ends.note(r, k)
	// The client cannot see that this connection is new, and would stay unknown until its next heartbeat.
	if reg := s.registration.Load(); l.current.Swap(k) != k && reg != nil && r.cmd.Code != codec.ReqHeartBeat {
		ended := make(chan struct{}) // if it fails, the request itself reports why
		k.send(reg.request, client.DefaultCallTimeout, func(*codec.Command, error) { close(ended) })
		<-ended
	}
	k.send(r, r.timeout(), done)
}

// send writes a request of the lane's queue, and calls done once.
func (k *link) send(r *request, limit time.Duration, done func(*codec.Command, error)) {
	if k.awaitRoom(); r.hasNoResponse() {
		err := k.addOneway(r)
		k.flush()
		done(nil, err)
	} else if err := k.add(r.cmd, &call{r.ticket, done, uptime() + limit}); err != nil {
		done(nil, err)
	} else if !k.flushDue.Swap(true) {
		go func() {
			runtime.Gosched() // the queue's next requests share the write
			k.flushDue.Store(false)
			k.flush()
		}()
	}
}

// callClient passes a broker's request to the client, and returns the client's response.
func (l *lane) callClient(req *codec.Command) *codec.Command {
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
	if errors.Is(err, rpc.ErrTooManyCalls) { // the broker must not take this for the client's answer
		return codec.NewResponse(req, codec.RespSystemBusy, err.Error())
	} else if err != nil {
		return codec.NewResponse(req, codec.RespSystemError, err.Error())
	}
	return resp
}
