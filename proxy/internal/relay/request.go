package relay

import (
	"strconv"
	"time"
	"unsafe"

	"skylark/codec"
	"skylark/internal/shared/access"
	"skylark/proxy/internal/upstream"
	"skylark/reactor/rpc"
)

const (
	// requestOverheadBytes covers a request's structs and closures.
	requestOverheadBytes = 1 << 10
	maxPollTime          = 10 * time.Minute
)

// ticket is what the proxy keeps of a request from admit until it is finished, which happens exactly once.
type ticket struct {
	session *session
	rule    *rule
	reply   rpc.Deferred
	bytes   int               // taken from the budget
	caller  *access.Caller    // nil without access control
	sent    time.Duration     // by uptime
	offset  codec.QueueOffset // of a pull
}

// request is a client's request. On the event loop, cmd and args point into the read buffer.
type request struct {
	ticket
	cmd  *codec.Command
	args any // the result of rule.parse
	// askedOn is the link of the query for the end that a pull follows, or nil.
	askedOn *link
	arrived time.Duration // by uptime
}

// admit reports whether the memory budget has room for a request.
func (s *session) admit(r *rpc.Request, rule *rule) (ticket, bool) {
	size := len(r.Cmd.Body) + len(r.Cmd.Remark)
	for _, f := range r.Cmd.Fields {
		size += int(unsafe.Sizeof(f)) + len(f.Key) + len(f.Value)
	}
	size += requestOverheadBytes
	switch {
	case rule.isPoll():
		if !s.account.Park(size) {
			return ticket{}, false
		}
	case !s.account.Enqueue(size):
		return ticket{}, false
	default:
		s.active.add(1)
		s.server.active.add(1)
	}
	return ticket{session: s, rule: rule, reply: r.Defer(), bytes: size}, true
}

// finish sends err or resp to the client, or nothing if both are nil.
func (t ticket) finish(resp *codec.Command, err error) {
	if err != nil {
		resp = t.reply.Response(upstream.Code(err), err.Error())
	}
	if resp != nil {
		t.session.cluster.NoteResponse(t.caller, resp)
		resp.Opaque, resp.Type = t.reply.Opaque, t.reply.Type
		_ = t.reply.Reply(resp) // a closed connection needs no response
	}
	var c charge
	c.add(&t)
	t.session.release(c)
}

// charge is what admit has counted for some requests.
type charge struct{ parked, queued, active int }

func (c *charge) add(t *ticket) {
	if t.rule.isPoll() {
		c.parked += t.bytes
	} else {
		c.queued, c.active = c.queued+t.bytes, c.active+1
	}
}

func (s *session) release(c charge) {
	if c.parked > 0 {
		s.account.Unpark(c.parked)
	}
	if c.active > 0 {
		s.account.Dequeue(c.queued)
		s.active.add(-c.active)
		s.server.active.add(-c.active)
	}
}

func (r *request) timeout() time.Duration {
	if !r.rule.isPoll() {
		return upstream.RequestTimeout
	}
	millis, _ := strconv.ParseInt(access.BorrowField(r.cmd, r.rule.waitField), 10, 32) // the broker refuses a bad number
	return upstream.RequestTimeout + min(max(time.Duration(millis)*time.Millisecond, 0), maxPollTime)
}

// hasNoResponse reports whether brokers never answer the request. Other oneway requests go out as calls, so that they count
// against the budget until the broker has them.
func (r *request) hasNoResponse() bool {
	h, ok := r.args.(*codec.EndTransactionRequestHeader)
	return ok && h.CommitOrRollback != codec.SysFlagTransactionCommit && h.CommitOrRollback != codec.SysFlagTransactionRollback
}
