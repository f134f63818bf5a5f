package rpc

import (
	"encoding/binary"
	"errors"

	"skylark/codec"
	"skylark/internal/latency"
	"skylark/internal/protocol"
	"skylark/internal/wording"
	"skylark/reactor"
	"skylark/zerocopy"
)

// Request is one request while it is served. It and its command live until Process returns; Defer makes what is
// needed to answer later.
type Request struct {
	Cmd  *codec.Command
	turn *Turn
}

// Conn is where the request came from.
func (r *Request) Conn() reactor.Conn { return r.turn.conn }

// Turn is the request's turn.
func (r *Request) Turn() *Turn { return r.turn }

// OnLoop tells that an event loop serves the request: nothing may wait.
func (r *Request) OnLoop() bool { return r.turn.onLoop }

// Millis is when the turn began, ms since 1970.
func (r *Request) Millis() int64 { return r.turn.millis }

// Reply puts the answer into the turn's outbox; a oneway request gets none.
func (r *Request) Reply(c *codec.Command) {
	r.Answered(c.Code)
	c = quirkOf(r.Cmd).adapt(c)
	switch t := r.turn; {
	case r.Cmd.IsOneway(), c == nil:
	case !t.onLoop && len(c.Body) >= maxUnsentBytes:
		_ = sendLarge(t.conn, t.out, c) // a closed connection needs no answer
	default:
		t.out.SetBuffer(c.AppendTo(t.out.Buffer()))
	}
}

// Answered counts a response for the metrics. Reply calls it; so does whoever writes to Out.
func (r *Request) Answered(code int) {
	if !r.Cmd.IsOneway() {
		r.turn.span.Answered(r.Cmd.Code, code)
	}
}

// sendLarge sends what out holds and then c, without a copy of the body that no budget would count.
func sendLarge(conn reactor.Conn, out *reactor.Outbox, c *codec.Command) error {
	header, start := *c, len(out.Buffer())
	header.Body = nil
	buf := header.AppendTo(out.Buffer())
	binary.BigEndian.PutUint32(buf[start:], binary.BigEndian.Uint32(buf[start:])+uint32(len(c.Body)))
	out.SetBuffer(buf)
	var body zerocopy.Segments
	body.Add(zerocopy.Segment{Bytes: c.Body})
	out.AddSegments(&body)
	return conn.SendOutbox(out)
}

// OK answers code 0 without fields or body.
func (r *Request) OK() { r.Reply(codec.NewResponse(r.Cmd, 0, "")) }

// ReplyError answers a code with a remark.
func (r *Request) ReplyError(code int, remark string) {
	r.Reply(codec.NewResponse(r.Cmd, code, remark))
}

// ReplyBody answers code 0 with a body.
func (r *Request) ReplyBody(body []byte) {
	c := codec.NewResponse(r.Cmd, 0, "")
	c.Body = body
	r.Reply(c)
}

// ReplyHeader answers code 0 with the fields of a header struct.
func (r *Request) ReplyHeader(header any) {
	c := codec.NewResponse(r.Cmd, 0, "")
	codec.EncodeHeader(c, header)
	r.Reply(c)
}

// Out is the outbox for hand-made frames. The caller looks at Cmd.IsOneway itself.
func (r *Request) Out() *reactor.Outbox { return r.turn.out }

// Decode reads the header struct; an error has been answered when it returns false (code invalidParameter, the
// field named).
func (r *Request) Decode(header any, invalidParameter int) bool {
	err := codec.DecodeHeader(r.Cmd, header)
	if err == nil {
		return true
	}
	var he *codec.HeaderError
	if errors.As(err, &he) {
		r.ReplyError(invalidParameter, he.Error())
	} else {
		r.ReplyError(codeSystemError, err.Error())
	}
	return false
}

// Deferred answers a request after its turn. It holds no bytes of the frame.
type Deferred struct {
	Conn   reactor.Conn
	Opaque int32
	Type   codec.SerializeType
	Oneway bool
	Worded bool // the request asks for the message ids of the remark
	quirk  quirk
	Code   int // of the request

	latency *latency.Recorder
	began   int64
}

// Defer keeps what a later answer needs.
func (r *Request) Defer() Deferred {
	return Deferred{Conn: r.turn.conn, Opaque: r.Cmd.Opaque, Type: r.Cmd.Type, Oneway: r.Cmd.IsOneway(), Code: r.Cmd.Code,
		latency: r.turn.server.latency, began: r.turn.span.Began(), quirk: quirkOf(r.Cmd), Worded: r.Cmd.Flag&wording.Flag != 0}
}

// Answered counts a response for the metrics. Reply calls it; so does whoever writes to Conn.
func (d *Deferred) Answered(code int) {
	o := latency.Outcome{Request: int32(d.Code), Response: int32(code), Poll: protocol.Is(d.Code, protocol.LongPoll)}
	d.latency.Answered(o, d.began)
}

// Response makes an empty answer for d.
func (d *Deferred) Response(code int, remark string) *codec.Command {
	return &codec.Command{Code: code, Remark: remark, Language: codec.LanguageJava, Version: codec.AnnouncedVersion,
		Opaque: d.Opaque, Flag: codec.FlagResponse, Type: d.Type}
}

// Reply sends the answer from any goroutine.
func (d *Deferred) Reply(c *codec.Command) error {
	if d.Oneway {
		return nil
	}
	d.Answered(c.Code)
	if c = d.quirk.adapt(c); c == nil {
		return nil
	}
	if len(c.Body) >= maxUnsentBytes {
		return sendLarge(d.Conn, new(reactor.Outbox), c)
	}
	return d.Conn.Send(c.AppendTo(nil))
}
