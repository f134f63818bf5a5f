package remoting

import (
	"strconv"
	"sync"

	"skylark/broker/internal/clients"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/local"
	"skylark/broker/internal/static"
	"skylark/codec"
	"skylark/internal/budget"
	"skylark/reactor"
	"skylark/reactor/rpc"
)

// pullProcessor serves PULL_MESSAGE (11), LITE_PULL_MESSAGE (361). In Java: PullMessageProcessor.
type pullProcessor struct {
	consume *consume.Service
	guard   guard
}

// parsePull returns a *consume.Pull.
func parsePull(r *rpc.Request) (any, bool) {
	q := consume.NewPull()
	err := q.Header.Decode(r.Cmd)
	if err == nil {
		return q, true
	}
	q.Release()
	r.Answered(codec.RespInvalidParameter)
	if out := r.Out(); !r.Cmd.IsOneway() { // Java clients require the offsets with any code
		out.SetBuffer(codec.AppendPullResponse(out.Buffer(), r.Cmd.Type, r.Cmd.Opaque, codec.RespInvalidParameter,
			err.Error(), &codec.PullResponse{}, 0))
	}
	return nil, false
}

func (p pullProcessor) serve(r *rpc.Request, args any) bool {
	q := args.(*consume.Pull)
	defer q.Release()
	q.Conn, q.Tag, q.Lite, q.NewWriter = r.Conn(), tagOf(r.Cmd), r.Cmd.Code == codec.ReqLitePullMessage, newPullWriter
	q.Responder, q.Span, q.Millis = pullWriter{r.Out()}, r.Turn().Span(), r.Millis()
	q.Oneway, q.MayWait, q.Caller = r.Cmd.IsOneway(), !r.OnLoop(), p.guard.caller(r)
	q.Forwarded, q.Mirror = peerOf(r).Forwarded, fromMirror(r)
	q.ForLite = q.Header.Physical && r.Cmd.Get(static.ForLiteField) == "true"
	q.MayBeSDK, q.Version = clients.MayBeSDK(r.Cmd.Language, r.Cmd.Version, &q.Header), r.Cmd.Version
	if q.Start = (clients.Start{}); q.Forwarded != 0 {
		q.Start.Since, _ = strconv.ParseInt(r.Cmd.Get(local.ExtForwardedSince), 10, 64) // any other text counts as none
		q.Start.SinceIfNew, _ = strconv.ParseInt(r.Cmd.Get(local.ExtForwardedSinceIfNew), 10, 64)
		q.Start.Subscribes = r.Cmd.Get(local.ExtForwardedSubscribes) == "true"
		q.Stored = r.Cmd.Get(local.ExtForwardedStored) == "true"
		q.Begins = r.Cmd.Get(local.ExtForwardedBegins) == "true"
	}
	return p.consume.Pull(q)
}

// outboxes are for responses to long polls, which are sent outside a turn.
var outboxes = sync.Pool{New: func() any { return new(reactor.Outbox) }}

// pullWriter is a consume.Writer that encodes into an outbox.
type pullWriter struct{ out *reactor.Outbox }

func newPullWriter() consume.Writer { return pullWriter{outboxes.Get().(*reactor.Outbox)} }

// maxHeapTransferBytes bounds what transferMsgByHeap copies in one turn. The rest is sent from the files.
const maxHeapTransferBytes = 1 << 20

func (w pullWriter) Respond(res *consume.Result) error {
	if res.Cause != nil && result(res.Cause).appendWorded(w.out, res.Tag) {
		return nil
	}
	typ, opaque := splitTag(res.Tag)
	start, size := len(w.out.Buffer()), 0
	if res.Messages != nil {
		size = res.Messages.Size()
	}
	w.out.SetBuffer(codec.AppendPullResponse(w.out.Buffer(), typ, opaque, res.Code, res.Remark, &res.Header, size))
	if res.Messages == nil {
		return nil
	}
	if !res.Copy || start+size > maxHeapTransferBytes || !budget.Of(res.Conn).Ample() {
		w.out.AddSegments(res.Messages)
		return nil
	}
	buf, err := res.Messages.TryAppendTo(w.out.Buffer())
	if err != nil {
		buf = buf[:start]
	}
	w.out.SetBuffer(buf)
	return err
}

// maxExpiredBytes bounds the responses to expired polls that leave in one write.
const maxExpiredBytes = 64 << 10

func (w pullWriter) Full() bool { return w.out.Size() >= maxExpiredBytes }

func (w pullWriter) Flush(c reactor.Conn) {
	_ = c.SendOutbox(w.out) // a closed connection needs no response
	outboxes.Put(w.out)
}
