package remoting

import (
	"errors"
	"strings"

	"skylark/broker/forward"
	"skylark/broker/internal/admit"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/shared/access"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

// errOtherBroker has a code that a mirror does not take for a lasting refusal, after which it would go on without an
// answer.
var errOtherBroker = &refusal.Error{Code: codec.RespServiceNotAvailable, Cause: protocol.OtherBroker,
	Remark: "the route is out of date: the request is for another broker"}

// checkAddressee refuses a request for another broker, whose address this one has inherited. The sender would mix up the
// queues of the two. A static topic's broker name fits any broker.
func (s *Server) checkAddressee(r *rpc.Request, row *reqtable.Row) bool {
	own, name := s.o.Config.Broker().BrokerName, protocol.Addressee(r.Cmd)
	if (name == "" || name == own) && countsBrokerName(r, row.Code, name != "") {
		name = access.BorrowField(r.Cmd, codec.ExtBrokerName)
	}
	if name == own || name == "" || strings.HasPrefix(name, codec.LogicalQueueBrokerPrefix) {
		return true
	}
	result(errOtherBroker).send(r)
	return false
}

// countsBrokerName reports whether a request's field bname must fit. addressed means that a server has named this broker.
func countsBrokerName(r *rpc.Request, code int, addressed bool) bool {
	switch {
	case protocol.Is(code, protocol.Send): // Java repeats an asynchronous send at another broker, with the first one's name
		return false
	case protocol.Is(code, protocol.QueueOffset), fromMirror(r):
		return true
	}
	// After a switch to a mirror of another name, a proxy passes on requests with the former one.
	return !addressed && protocol.Is(code, protocol.Forwarded)
}

// enter is the first step of package admit. A request passes all checks before the gate takes it.
func (s *Server) enter(r *rpc.Request, row *reqtable.Row) bool {
	if routed := forward.Concerns(row.Code); routed && s.o.Self.IsSlave() && !s.o.Cluster.Gate().On() {
		defer s.o.Clients.DismissFromSlave(r.Conn())
	} else if routed {
		s.o.Clients.NoteRouted(r.Conn(), r.Millis())
		if gate := s.o.Mirrors.Gate(row.Code); gate != nil && !fromMirror(r) &&
			(!s.table.Check(r, row) || s.divert(r, gate)) {
			return false
		}
	}
	err := s.o.Admit.Enter(row.Code)
	if err == nil && !protocol.Is(row.Code, protocol.Send|protocol.Pop) && fromMirror(r) {
		err = s.o.Admit.Mirror(row.Code)
	}
	if err == nil {
		return true
	}
	if errors.Is(err, admit.ErrMoving) {
		if !s.table.Check(r, row) || s.divert(r, s.o.Cluster.Gate()) {
			return false
		}
		err = s.o.Admit.Stay(row.Code)
	}
	if errors.Is(err, admit.ErrSlave) {
		if needsPassing(r.Cmd) {
			return true
		}
		r.ReplyError(s.slaveRefusal(r.Cmd))
	} else if err != nil {
		result(err).send(r)
	}
	return err == nil
}

// slaveRefusal is what clients expect from a slave.
func (s *Server) slaveRefusal(cmd *codec.Command) (code int, remark string) {
	switch {
	case protocol.Is(cmd.Code, protocol.Send):
		// Java clients before 5.3.0 and the Go client do not retry SYSTEM_BUSY.
		return codec.RetryCode(cmd), rpc.RejectRequestRemark
	case protocol.Is(cmd.Code, protocol.Pull):
		return codec.RespSystemBusy, rpc.RejectRequestRemark
	case cmd.Code == codec.ReqConsumerSendMsgBack: // the consumer then sends the message to the retry topic itself
		return codec.RespSystemError, "no master available along with " + s.o.Self.Addr.Text
	case protocol.Is(cmd.Code, protocol.MasterOnly):
		return codec.RespSlaveNotAvailable, "this broker is a slave"
	}
	return codec.RespSystemError, "this broker is a slave: POP is served by the master"
}

func (s *Server) limit(r *rpc.Request) (remark string) {
	if err := s.o.Admit.Limit(r.Cmd.Code); err != nil {
		_, remark = refusal.Of(err)
	}
	return remark
}

// divert reports whether a request was refused, or a gate has taken it.
func (s *Server) divert(r *rpc.Request, gate *forward.Gate) bool {
	if protocol.Is(r.Cmd.Code, protocol.Pull) && gate.On() {
		if h := new(codec.PullMessageHeader); h.Decode(r.Cmd) == nil &&
			s.o.Clients.AskStart(h, r.Conn(), clients.MayBeSDK(r.Cmd.Language, r.Cmd.Version, h)) {
			r.ReplyError(codec.RespServiceNotAvailable, "this consumer is being asked when it started; pull again")
			return true
		}
	}
	var h codec.TopicQueueRequestHeader
	code, c := r.Cmd.Code, r.Conn()
	if code != codec.ReqGetMaxOffset && code != codec.ReqGetMinOffset || codec.DecodeHeader(r.Cmd.Clone(), &h) != nil {
		return gate.Take(r)
	} else if !gate.Take(r) {
		return false
	} else if code == codec.ReqGetMinOffset {
		clients.NoteFirstOffset(c, h.Topic, h.QueueID)
	} else {
		clients.NoteEnd(c, h.Topic, h.QueueID, -1)
	}
	return true
}
