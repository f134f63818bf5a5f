package remoting

import (
	"errors"
	"sync"

	"skylark/broker/internal/durable"
	"skylark/broker/internal/local"
	"skylark/broker/internal/produce"
	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/latency"
	"skylark/internal/wording"
	"skylark/reactor"
	"skylark/reactor/rpc"
	"skylark/store"
)

// sendProcessor serves SEND_MESSAGE (10), SEND_MESSAGE_V2 (310), SEND_BATCH_MESSAGE (320), SEND_REPLY_MESSAGE (324),
// SEND_REPLY_MESSAGE_V2 (325), RECALL_MESSAGE (370). In Java: SendMessageProcessor, ReplyMessageProcessor and
// RecallMessageProcessor.
type sendProcessor struct {
	produce *produce.Service
	durable *durable.Waiter
	config  *config.Set
	self    *local.State
}

// sendTurn holds the batch of one turn and encodes its responses.
type sendTurn struct {
	req   produce.Request
	batch produce.Batch
	conn  reactor.Conn    // nil until the batch has begun
	out   *reactor.Outbox // the turn's, or late
	late  reactor.Outbox  // for responses that waited for durability
	span  latency.Span    // of that wait
	timed *latency.Span   // counts the responses: the turn's, or span

	before55  bool                  // the client is older than 5.5
	onDurable func(store.PutStatus) // complete, bound once
}

var sendTurns = sync.Pool{New: func() any { return &sendTurn{} }}

// maxKeptOutbox bounds the buffer of a pooled outbox.
const maxKeptOutbox = 256 << 10

// parse returns a *produce.Request that belongs to the turn.
func (p *sendProcessor) parse(r *rpc.Request) (any, bool) {
	t := r.Turn()
	st, ok := t.State.(*sendTurn)
	if !ok {
		st = sendTurns.Get().(*sendTurn)
		t.State = st
		t.AddFinisher(st)
	}
	return &st.req, p.parseInto(r, &st.req)
}

func (p *sendProcessor) parseInto(r *rpc.Request, req *produce.Request) bool {
	if err := req.Header.Decode(r.Cmd); err != nil {
		p.refuse(r, refusal.Wrap(codec.RespInvalidParameter, err))
		return false
	}
	if r.Cmd.Version < codec.Version349 {
		req.Header.HasMax = false
	}
	req.Body, req.Tag, req.Oneway, req.Sender = r.Cmd.Body, tagOf(r.Cmd), r.Cmd.IsOneway(), nil
	return true
}

func (p *sendProcessor) serve(r *rpc.Request, args any) bool {
	t := r.Turn()
	st := t.State.(*sendTurn)
	if st.conn == nil {
		st.conn, st.out, st.timed = t.Conn(), t.Out(), t.Span()
		st.before55 = r.Cmd.Version < codec.Version550
		st.batch.Begin(p.produce, produce.Caller{Conn: st.conn, Responder: st, Span: t.Span(), Millis: t.Millis(),
			MayWait: !r.OnLoop()})
	}
	if err := st.batch.Add(args.(*produce.Request)); err != nil {
		if errors.Is(err, refusal.ErrWouldBlock) {
			return false
		}
		p.refuse(r, err)
	}
	return true
}

// refuse responds with an error. Every response to a producer's send carries the region and the trace switch.
func (p *sendProcessor) refuse(r *rpc.Request, err error) {
	if r.Cmd.IsOneway() {
		return
	}
	c := p.config.Broker()
	resp := codec.SendResponse{Region: c.RegionId, TraceOn: c.TraceOn}
	resp.Code, resp.Remark = refusal.Of(err)
	resp.Code = knownCode(resp.Code, r.Cmd.Version < codec.Version550)
	if resp.Code == codec.RespSystemBusy { // old clients need another code to try the next broker
		resp.Code = codec.RetryCode(r.Cmd)
	}
	if r.Cmd.Flag&wording.Flag != 0 {
		failure(resp.Code, resp.Remark).worded(err).send(r)
		return
	}
	r.Answered(resp.Code)
	r.Out().SetBuffer(codec.AppendSendResponse(r.Out().Buffer(), r.Cmd.Type, r.Cmd.Opaque, &resp))
}

// knownCode replaces the code that 5.5 added for older clients, which try another broker only after the former one.
func knownCode(code int, before55 bool) int {
	if before55 && code == codec.RespLMQQuotaExceeded {
		return codec.RespSystemError
	}
	return code
}

// Respond implements produce.Responder.
func (st *sendTurn) Respond(tag uint64, resp *codec.SendResponse, cause error) {
	st.timed.Answered(codeOfTag(tag), resp.Code)
	typ, opaque := splitTag(tag)
	resp.Code = knownCode(resp.Code, st.before55)
	if cause == nil || !failure(resp.Code, resp.Remark).worded(cause).appendWorded(st.out, tag) {
		st.out.SetBuffer(codec.AppendSendResponse(st.out.Buffer(), typ, opaque, resp))
	}
}

// FinishTurn implements rpc.Finisher. Responses that wait for durability leave later, in one write.
func (st *sendTurn) FinishTurn(t *rpc.Turn) {
	st.req.Body = nil
	if st.conn == nil {
		sendTurns.Put(st)
		return
	}
	if waiting := st.batch.Finish(); waiting > 0 {
		t.Span().Detach(&st.span, latency.Send, waiting, latency.Flush)
		if st.onDurable == nil {
			st.onDurable = st.complete
		}
		if !st.batch.AwaitDurable(st.onDurable) {
			return
		}
		st.span.End(st.conn.RemoteAddr())
		st.batch.Complete(store.PutOK)
	}
	st.release()
}

func (st *sendTurn) complete(status store.PutStatus) {
	st.span.Enter(latency.Write)
	st.out, st.timed = &st.late, &st.span
	st.batch.Complete(status)
	_ = st.conn.SendOutbox(st.out) // a closed connection needs no response
	st.span.End(st.conn.RemoteAddr())
	st.release()
}

func (st *sendTurn) release() {
	st.conn, st.out, st.timed = nil, nil, nil
	if st.batch.Reset() && cap(st.late.Buffer()) <= maxKeptOutbox {
		sendTurns.Put(st)
	}
}

// reply succeeds if the requester got the message, whether or not it was stored, as in Java.
func (p *sendProcessor) reply(r *rpc.Request, req *produce.Request) response {
	d := r.Defer()
	err := p.produce.Reply(req, r.Conn(), func(res *produce.ReplyResult) {
		c, cmd := p.config.Broker(), d.Response(codec.RespSuccess, res.PushError)
		cmd.Set(codec.PropMsgRegion, c.RegionId)
		cmd.SetBool(codec.PropTraceSwitch, c.TraceOn)
		if res.PushError != "" {
			cmd.Code = codec.RespSystemError
		}
		switch {
		case res.Stored:
			id := codec.AppendOffsetMsgID(nil, p.self.StoreHost(), res.Put.PhyOffset)
			codec.EncodeHeader(cmd, &codec.SendMessageResponseHeader{MsgID: string(id), QueueID: res.QueueID,
				QueueOffset: res.Put.QueueOffset})
		case res.PushError == "": // clients require the fields
			codec.EncodeHeader(cmd, &codec.SendMessageResponseHeader{MsgID: "0", QueueID: res.QueueID})
		}
		_ = d.Reply(cmd) // a closed connection needs no response
	})
	if err != nil {
		p.refuse(r, err)
	}
	return deferred
}

func (p *sendProcessor) recall(r *rpc.Request, h *codec.RecallMessageRequestHeader) response {
	region := p.config.Broker().RegionId
	id, end, err := p.produce.Recall(h, r.Conn().RemoteAddr())
	if err != nil {
		return result(err).with(codec.PropMsgRegion, region)
	}
	return whenConfirmed(r, p.durable, end,
		response{header: &codec.RecallMessageResponseHeader{MsgID: id}}.with(codec.PropMsgRegion, region))
}
