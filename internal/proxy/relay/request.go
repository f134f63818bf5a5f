package relay

import (
	"strconv"
	"time"
	"unsafe"

	"skylark/codec"
	"skylark/internal/proxy/upstream"
	"skylark/internal/shared/access"
	"skylark/reactor/rpc"
)

const (
	// requestOverheadBytes covers a request's structs, closures and timer.
	requestOverheadBytes = 1 << 10
	maxPollTime          = 10 * time.Minute
)

// request is a client's request from admit until finish, which is called exactly once.
type request struct {
	session *session
	rule    *rule
	cmd     *codec.Command
	reply   rpc.Deferred
	bytes   int            // taken from the budget
	caller  *access.Caller // nil without access control
	args    any            // the result of rule.parse
}

// admit copies a request. It returns nil if the memory budget has no room for it.
func (s *session) admit(r *rpc.Request, rule *rule) *request {
	size := len(r.Cmd.Body) + len(r.Cmd.Remark)
	for _, f := range r.Cmd.Fields {
		size += int(unsafe.Sizeof(f)) + len(f.Key) + len(f.Value)
	}
	size += requestOverheadBytes
	switch {
	case rule.isPoll():
		if !s.account.Park(size) {
			return nil
		}
	case !s.account.Enqueue(size):
		return nil
	default:
		s.active.add(1)
		s.server.active.add(1)
	}
	return &request{session: s, rule: rule, cmd: r.Cmd.Clone(), reply: r.Defer(), bytes: size}
}

// finish sends err or resp to the client, or nothing if both are nil.
func (r *request) finish(resp *codec.Command, err error) {
	if err != nil {
		resp = r.reply.Response(upstream.Code(err), err.Error())
	}
	if resp != nil {
		r.session.cluster.NoteResponse(r.caller, resp)
		resp.Opaque, resp.Type = r.reply.Opaque, r.reply.Type
		_ = r.reply.Reply(resp) // a closed connection needs no response
	}
	s := r.session
	if r.rule.isPoll() {
		s.account.Unpark(r.bytes)
		return
	}
	s.account.Dequeue(r.bytes)
	s.active.add(-1)
	s.server.active.add(-1)
}

// outgoing returns a copy of the command for one broker.
func (r *request) outgoing() *codec.Command {
	return r.session.cluster.Access.SignFor(r.caller, new(*r.cmd))
}

func (r *request) timeout() time.Duration {
	if !r.rule.isPoll() {
		return upstream.RequestTimeout
	}
	millis, _ := strconv.ParseInt(r.cmd.Get(r.rule.waitField), 10, 32) // the broker refuses a bad number
	return upstream.RequestTimeout + min(max(time.Duration(millis)*time.Millisecond, 0), maxPollTime)
}

// hasNoResponse reports whether brokers never answer the request. Other oneway requests go out as calls, so that they count
// against the budget until the broker has them.
func (r *request) hasNoResponse() bool {
	h, ok := r.args.(*codec.EndTransactionRequestHeader)
	return ok && h.CommitOrRollback != codec.SysFlagTransactionCommit && h.CommitOrRollback != codec.SysFlagTransactionRollback
}
