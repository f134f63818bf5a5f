package remoting

import (
	"skylark/broker/internal/receive"
	"skylark/codec"
	"skylark/reactor"
	"skylark/reactor/rpc"
	"skylark/store"
)

// popProcessor serves PEEK_MESSAGE (200052), POP_MESSAGE (200050), NOTIFICATION (200054), POLLING_INFO (200055). In Java:
// PopMessageProcessor, PeekMessageProcessor, NotificationProcessor and PollingInfoProcessor.
type popProcessor struct {
	receive *receive.Service
	guard   guard
}

// parsePoll parses a header whose bornTime may be missing. The request stays as it was signed, since it may be forwarded.
func parsePoll[H any](r *rpc.Request, h *H) bool {
	cmd := r.Cmd
	if cmd.Get("bornTime") == "" {
		cmd = cmd.Clone()
		cmd.SetInt("bornTime", 0)
	}
	err := codec.DecodeHeader(cmd, h)
	if err != nil {
		result(err).send(r)
	}
	return err == nil
}

func (p *popProcessor) pop(r *rpc.Request, h *codec.PopMessageRequestHeader) response {
	d, invisible := r.Defer(), h.InvisibleTime
	if d.Oneway { // nobody would get the messages
		return result(p.receive.Pop(h, d.Conn, nil, r.Cmd.Language, nil))
	}
	done := func(res receive.Result, err error) { sendPopped(d, invisible, res, err) }
	return deferredResult(p.receive.Pop(h, d.Conn, p.guard.caller(r), r.Cmd.Language, done))
}

func sendPopped(d rpc.Deferred, invisible int64, res receive.Result, err error) {
	if err != nil {
		result(err).sendDeferred(d)
		return
	}
	h := codec.PopMessageResponseHeader{PopTime: res.PopTime, InvisibleTime: invisible, ReviveQID: res.ReviveQID,
		RestNum: res.Rest}
	h.StartOffsetInfo, h.MsgOffsetInfo, h.OrderCountInfo = res.Info()
	cmd := d.Response(res.Code, res.Status.String())
	codec.EncodeHeader(cmd, &h)
	cmd.Body = res.Body
	if len(cmd.Body) > maxKeptOutbox { // a pooled buffer would be one more copy
		if d.Reply(cmd) != nil {
			res.Undelivered()
		}
		return
	}
	d.Answered(cmd.Code)
	out := outboxes.Get().(*reactor.Outbox)
	defer outboxes.Put(out)
	out.SetBuffer(cmd.AppendTo(out.Buffer()))
	if d.Conn.SendOutbox(out) != nil {
		res.Undelivered()
	}
}

func (p *popProcessor) watch(r *rpc.Request, h *codec.NotificationRequestHeader) response {
	d, caller := r.Defer(), p.guard.caller(r)
	return deferredResult(p.receive.Watch(h, d.Conn, caller, func(has, full bool) {
		err := caller.Resume(h.Topic, h.ConsumerGroup, d.Conn.RemoteAddr())
		headerResult(&codec.NotificationResponseHeader{HasMsg: has, PollingFull: full}, err).sendDeferred(d)
	}))
}

func (p *popProcessor) pollCount(r *rpc.Request, h *codec.PollingInfoRequestHeader) response {
	n, err := p.receive.PollCount(h.Topic, h.ConsumerGroup, h.QueueID, r.Conn().RemoteAddr())
	return headerResult(&codec.PollingInfoResponseHeader{PollingNum: int32(n)}, err)
}

func (p *popProcessor) peek(r *rpc.Request, h *codec.PeekMessageRequestHeader) response {
	records, rest, err := p.receive.Peek(h, r.Conn().RemoteAddr())
	if err != nil {
		return result(err)
	}
	resp := response{remark: store.GetFound.String(), header: &codec.PopMessageResponseHeader{RestNum: rest}, body: records}
	if len(records) == 0 {
		resp.code, resp.remark = codec.RespPullNotFound, store.GetNoMessageInQueue.String()
	}
	return resp
}
