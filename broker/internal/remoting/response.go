package remoting

import (
	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/resperr"
	"skylark/internal/wording"
	"skylark/reactor"
	"skylark/reactor/rpc"
)

// response is what an adapter returns. The zero value is success without content.
type response struct {
	code   int
	remark string
	header any     // a header struct, or nil
	fields []field // further header fields
	body   []byte
	texts  any // for wording.Attach
	none   bool
}

type field struct{ key, value string }

// deferred is returned by an adapter that sends its response itself.
var deferred = response{none: true}

func failure(code int, remark string) response { return response{code: code, remark: remark} }

func failuref(code int, format string, args ...any) response {
	return result(refusal.Newf(code, format, args...))
}

// result is the response for the error of a service, which may be nil.
func result(err error) response {
	resp := failure(refusal.Of(err)).worded(err)
	if cause := resperr.CauseOf(err); cause != "" {
		return resp.with(protocol.CauseField, string(cause))
	}
	return resp
}

func (resp response) worded(texts any) response {
	resp.texts = texts
	return resp
}

// The following functions return result(err) if err is not nil.

func bodyResult(data []byte, err error) response  { return response{body: data}.unless(err) }
func headerResult(header any, err error) response { return response{header: header}.unless(err) }
func deferredResult(err error) response           { return deferred.unless(err) }

func jsonResult(v any, err error) response {
	if err != nil {
		return result(err)
	}
	return jsonBody(v)
}

func (resp response) unless(err error) response {
	if err != nil {
		return result(err)
	}
	return resp
}

func jsonBody(v any) response { return bodyResult(body.Encode(v)) }

func (resp response) with(key, value string) response {
	resp.fields = append(resp.fields, field{key, value})
	return resp
}

func (resp response) to(req *codec.Command) *codec.Command {
	cmd := codec.NewResponse(req, resp.code, resp.remark)
	if resp.header != nil {
		codec.EncodeHeader(cmd, resp.header)
	}
	for _, f := range resp.fields {
		cmd.Set(f.key, f.value)
	}
	cmd.Body = resp.body
	return wording.Attach(req, cmd, resp.texts)
}

func (resp response) send(r *rpc.Request) {
	if !resp.none {
		r.Reply(resp.to(r.Cmd))
	}
}

// appendWorded appends the response and returns true if the request with this tag has asked for phrases.
func (resp response) appendWorded(out *reactor.Outbox, tag uint64) bool {
	req := codec.Command{Flag: int32(tag>>flagShift) & wording.Flag}
	if req.Type, req.Opaque = splitTag(tag); req.Flag != 0 {
		out.SetBuffer(resp.to(&req).AppendTo(out.Buffer()))
	}
	return req.Flag != 0
}

func (resp response) sendDeferred(d rpc.Deferred) {
	_ = d.Reply(resp.toDeferred(&d)) // a closed connection needs no response
}

func (resp response) toDeferred(d *rpc.Deferred) *codec.Command {
	req := codec.Command{Type: d.Type, Opaque: d.Opaque}
	if d.Worded {
		req.Flag = wording.Flag
	}
	return resp.to(&req)
}
