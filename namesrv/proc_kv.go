package namesrv

import (
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

// KVProcessor serves the KV configuration (Java DefaultRequestProcessor: 100, 101, 102, 219). A change that
// cannot be written is SYSTEM_ERROR, where Java logs and answers success.
type KVProcessor struct{ ns *NameServer }

// Process implements rpc.Processor.
func (p *KVProcessor) Process(r *rpc.Request) {
	switch r.Cmd.Code {
	case codec.ReqPutKVConfig:
		p.put(r)
	case codec.ReqGetKVConfig:
		reqtable.ServeHeader(r, p.get)
	case codec.ReqDeleteKVConfig:
		reqtable.ServeHeader(r, p.remove)
	case codec.ReqGetKVListByNamespace:
		reqtable.ServeHeader(r, p.list)
	}
}

func (p *KVProcessor) put(r *rpc.Request) {
	var h codec.PutKVConfigRequestHeader
	if err := codec.DecodeHeader(r.Cmd, &h); err != nil {
		r.ReplyError(codec.RespSystemError, "namespace or key is null: "+err.Error())
		return
	}
	if err := p.ns.kv.Put(h.Namespace, h.Key, h.Value); err != nil {
		r.ReplyError(codec.RespSystemError, err.Error())
		return
	}
	p.ns.o.Log.Info("KV configuration put", "namespace", h.Namespace, "key", h.Key, "value", h.Value, "remote",
		r.Conn().RemoteAddr())
	r.OK()
}

func (p *KVProcessor) get(r *rpc.Request, h *codec.KVConfigRequestHeader) {
	value, ok := p.ns.kv.Get(h.Namespace, h.Key)
	if !ok {
		r.ReplyError(codec.RespQueryNotFound, "No config item, Namespace: "+h.Namespace+" Key: "+h.Key)
		return
	}
	answer := codec.NewResponse(r.Cmd, codec.RespSuccess, "")
	answer.Set("value", value) // also an empty one
	r.Reply(answer)
}

func (p *KVProcessor) remove(r *rpc.Request, h *codec.KVConfigRequestHeader) {
	if err := p.ns.kv.Delete(h.Namespace, h.Key); err != nil {
		r.ReplyError(codec.RespSystemError, err.Error())
		return
	}
	p.ns.o.Log.Info("KV configuration deleted", "namespace", h.Namespace, "key", h.Key, "remote",
		r.Conn().RemoteAddr())
	r.OK()
}

func (p *KVProcessor) list(r *rpc.Request, h *codec.GetKVListByNamespaceRequestHeader) {
	table, ok := p.ns.kv.Namespace(h.Namespace)
	if !ok {
		r.ReplyError(codec.RespQueryNotFound, "No config item, Namespace: "+h.Namespace)
		return
	}
	replyJSON(r, body.KVTable{Table: table})
}
