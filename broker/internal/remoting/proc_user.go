package remoting

import (
	"cmp"
	"strconv"

	"skylark/broker/internal/cluster"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/reqbody"
	"skylark/internal/shared/access"
	"skylark/internal/shared/insight"
	"skylark/reactor/rpc"
)

// userProcessor serves AUTH_CREATE_USER (3001), AUTH_UPDATE_USER (3002), AUTH_DELETE_USER (3003), AUTH_GET_USER (3004),
// AUTH_LIST_USER (3005), AUTH_CREATE_ACL (3006), AUTH_UPDATE_ACL (3007), AUTH_DELETE_ACL (3008), AUTH_GET_ACL (3009),
// AUTH_LIST_ACL (3010), SKYLARK_SYNC_USERS (31005). In Java: AdminBrokerProcessor.
type userProcessor struct {
	guard  guard
	access *access.Service
	node   *cluster.Node
	keyed  cluster.KeyedSlaves
}

func parseUser(r *rpc.Request, info *insight.User) bool {
	if reqbody.Decode(r.Cmd.Body, info) != nil { // the error could quote the password
		r.ReplyError(codec.RespInvalidParameter, "the request body is not a user in JSON")
		return false
	}
	info.Username = r.Cmd.Get("username")
	return true
}

func parseACL(r *rpc.Request, info *body.ACLInfo) bool {
	ok := parseBody(r, info)
	info.Subject = cmp.Or(info.Subject, r.Cmd.Get("subject"))
	return ok
}

// change makes a change that the slaves can read. It responds once those of earlier releases have it, which copy the users
// along with the topics.
func (p *userProcessor) change(edit func() error) response {
	err := p.node.AwaitKeys(&p.keyed)
	if err == nil {
		err = edit()
	}
	if err == nil {
		p.node.PushTopics(true)
	}
	return result(err)
}

// optionalJSON has no body if nothing was found, as in Java.
func optionalJSON(v any, found bool, err error) response {
	if !found {
		return result(err)
	}
	return jsonResult(v, err)
}

func (p *userProcessor) create(r *rpc.Request, info *insight.User) response {
	return p.change(func() error { return p.access.CreateUser(p.guard.caller(r), info) })
}

func (p *userProcessor) update(r *rpc.Request, info *insight.User) response {
	return p.change(func() error { return p.access.UpdateUser(p.guard.caller(r), info) })
}

func (p *userProcessor) delete(r *rpc.Request, h *codec.UserRequestHeader) response {
	return p.change(func() error { return p.access.DeleteUser(p.guard.caller(r), h.Username) })
}

func (p *userProcessor) get(r *rpc.Request, h *codec.UserRequestHeader) response {
	version, unedited := p.access.UsersVersion(), p.access.Unedited(h.Username)
	info, err := p.access.User(p.guard.caller(r), h.Username)
	if info == nil && err == nil {
		err = p.guard.o.Self.CheckTables()
	}
	resp := optionalJSON(info, info != nil, err)
	if err != nil {
		return resp
	} else if unedited {
		resp = resp.with(protocol.UneditedField, "true")
	}
	return resp.with(protocol.UsersVersionField, strconv.FormatInt(version, 10))
}

func (p *userProcessor) list(r *rpc.Request, h *codec.ListUsersRequestHeader) response {
	list := p.access.Users(p.guard.caller(r), h.Filter)
	return optionalJSON(list, len(list) > 0, nil).with(insight.FieldUserAttributes, "true")
}

func (p *userProcessor) mergeACL(r *rpc.Request, info *body.ACLInfo) response {
	return p.change(func() error { return p.access.MergeACL(p.guard.caller(r), info) })
}

func (p *userProcessor) deleteACL(r *rpc.Request, h *codec.ACLRequestHeader) response {
	return p.change(func() error { return p.access.DeleteACL(p.guard.caller(r), h) })
}

func (p *userProcessor) getACL(_ *rpc.Request, h *codec.ACLRequestHeader) response {
	info, err := p.access.ACL(h.Subject)
	return optionalJSON(info, info != nil, err)
}

func (p *userProcessor) listACLs(_ *rpc.Request, h *codec.ListACLsRequestHeader) response {
	list := p.access.ACLs(h.SubjectFilter, h.ResourceFilter)
	return optionalJSON(list, len(list) > 0, nil)
}

func (p *userProcessor) sync(r *rpc.Request, h *access.SyncHeader) response {
	if h.Keys {
		return bodyResult(p.node.ServeKeys(&p.keyed, r.Conn(), r.Cmd.Body))
	}
	return bodyResult(p.access.ServeSync(h, r.Cmd.Body))
}
