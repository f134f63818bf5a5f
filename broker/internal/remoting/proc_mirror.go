package remoting

import (
	"encoding/json"

	"skylark/broker/internal/mirror"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

// mirrorProcessor serves SKYLARK_LIST_MIRRORS (31040), SKYLARK_CHANGE_MIRROR (31041).
type mirrorProcessor struct{ mirrors *mirror.Service }

const maxMirrorChangeBytes = 1 << 20

func fromMirror(r *rpc.Request) bool { return r.Cmd.Lookup(insight.FromMirror) != nil }

// proving makes a row serve insight.ProveRole. The worker waits.
func proving(o *Options, row *reqtable.Row) {
	serve := row.Handler.Serve
	row.Handler.Serve = func(r *rpc.Request, args any) bool {
		if r.Cmd.Lookup(insight.ProveRole) != nil {
			if err := o.Mirrors.ProveRole(); err != nil {
				result(err).send(r)
				return true
			}
		}
		return serve(r, args)
	}
}

func parseMirrorChange(r *rpc.Request, c *insight.MirrorChange) bool {
	ok := len(r.Cmd.Body) <= maxMirrorChangeBytes && json.Unmarshal(r.Cmd.Body, c) == nil
	if !ok { // the error could quote a secret
		r.ReplyError(codec.RespInvalidParameter, "the request body is not a change of a mirror in at most 1 MiB of JSON")
	}
	return ok
}

func (p *mirrorProcessor) list(r *rpc.Request, h *insight.MirrorHeader) response {
	if fromMirror(r) {
		return standardJSON(p.mirrors.ListForMirror(h), nil)
	}
	list := p.mirrors.List(h)
	if h.Clients {
		p.mirrors.AddStragglers(list)
	}
	return standardJSON(list, nil).worded(list.Phrases)
}
