package remoting

import (
	"skylark/broker/internal/clients"
	"skylark/broker/internal/produce"
	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/shared/access"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/reqtable"
	"skylark/internal/shared/servertls"
	"skylark/reactor/rpc"
)

// guard applies access control to requests. A request is authenticated on the event loop, so that strangers cannot fill the
// pools. One that has waited in a pool is authenticated again, because its credentials may have been revoked meanwhile.
type guard struct{ o *Options }

func (g guard) admit(r *rpc.Request, row *reqtable.Row) bool {
	session := clients.SessionOf(r.Conn())
	last := session.Caller.Load()
	c, err := g.o.Access.Authenticate(r.Cmd, r.Conn().RemoteAddr().Addr(), servertls.MayUseTokens(r.Conn()), last)
	if c != last {
		session.Caller.Store(c)
	}
	if err == nil && row.Resource == reqtable.Cluster {
		err = g.authorizeCluster(c, row)
	} else if err == nil && len(r.Cmd.Body) > maxUncheckedBodyBytes && row.Action != reqtable.Pub {
		err = c.Anywhere(bodyAction(row))
	}
	if err == nil {
		return countConnection(r, &session.Connection, c)
	}
	if row.Code == codec.ReqNotifyBrokerRoleChanged { // controllers do not sign
		g.o.Cluster.AskController()
	}
	vouchFor(c, g.deny(r, err)).send(r)
	return false
}

// countConnection applies max.connections. The connection stays open, because other users may share it and clients
// would dial again at once. A gRPC client, which has no local address here, was counted by its own port.
func countConnection(r *rpc.Request, n *access.Connection, c *access.Caller) bool {
	if !protocol.Is(r.Cmd.Code, protocol.Counted) || !r.Conn().LocalAddr().IsValid() {
		return true
	}
	err := n.Admit(c, r.Cmd)
	if err != nil {
		failure(codec.RetryCode(r.Cmd), err.Error()).worded(err).send(r)
	}
	return err == nil
}

// maxUncheckedBodyBytes is the longest JSON body that is parsed for a user to whom no resource in it could be permitted.
const maxUncheckedBodyBytes = 64 << 10

// bodyAction lists the actions, one of which a user needs somewhere to have a long body parsed.
func bodyAction(row *reqtable.Row) reqtable.Action {
	if row.Code == codec.ReqHeartBeat { // producers send them too
		return row.Action | reqtable.Pub
	}
	return row.Action
}

// vouchFor lets a console tell from a response that a password was right.
func vouchFor(c *access.Caller, resp response) response {
	if !c.Signed() {
		return resp
	}
	return resp.with(insight.FieldVerifiedUser, c.Name())
}

// caller returns the sender of a request that admit has accepted, or nil if access control is off.
func (g guard) caller(r *rpc.Request) *access.Caller {
	if !g.o.Access.Enforced() {
		return nil
	}
	c, _ := g.identify(r) // after an error c has no rights
	return c
}

func (g guard) identify(r *rpc.Request) (*access.Caller, error) {
	last := clients.SessionOf(r.Conn()).Caller.Load()
	if r.OnLoop() { // admit has just stored it, and only the loop does
		return last, nil
	}
	return g.o.Access.Authenticate(r.Cmd, r.Conn().RemoteAddr().Addr(), servertls.MayUseTokens(r.Conn()), last)
}

func (g guard) check(r *rpc.Request, row *reqtable.Row, args any) bool {
	c, err := g.identify(r)
	if err == nil && row.Code == codec.ReqCheckClientConfig && c.NoteRelayed(r.Cmd, args) {
		response{}.send(r)
		return false
	}
	if err == nil && !c.Unrestricted() {
		err = g.authorize(r, c, row, args)
	}
	if err != nil {
		g.deny(r, err).send(r)
		return false
	}
	if send, ok := args.(*produce.Request); ok {
		send.Sender = c
	} else if row.Code == codec.ReqHeartBeat {
		clients.SessionOf(r.Conn()).Registrant.Store(c)
	}
	return true
}

// deny records a denial and returns its response.
func (g guard) deny(r *rpc.Request, err error) response {
	g.o.Access.Audit.Denial(r.Cmd.Get(codec.ExtAccessKey), r.Conn().RemoteAddr(), codec.RequestCodeName(r.Cmd.Code), err)
	return result(err)
}
