package remoting

import (
	"skylark/codec"
	"skylark/internal/reqbody"
	"skylark/internal/shared/reqtable"
	"skylark/internal/wording"
	"skylark/reactor/rpc"
)

// handle builds a handler from a parser, which answers malformed requests itself, and a function that serves the result.
func handle[A any](parse func(*rpc.Request, *A) bool, serve func(*rpc.Request, *A) response) reqtable.Handler {
	return reqtable.Handler{
		Parse: func(r *rpc.Request) (any, bool) {
			args := new(A)
			return args, parse(r, args)
		},
		Serve: func(r *rpc.Request, args any) bool {
			serve(r, args.(*A)).send(r)
			return true
		},
	}
}

// onLoopIf leaves to a worker the requests that are not quick.
func onLoopIf[A any](h reqtable.Handler, quick func(*rpc.Request, *A) bool) reqtable.Handler {
	serve := h.Serve
	h.Serve = func(r *rpc.Request, args any) bool { return (!r.OnLoop() || quick(r, args.(*A))) && serve(r, args) }
	return h
}

// withHeader builds a handler whose arguments are the request's header.
func withHeader[H any](serve func(*rpc.Request, *H) response) reqtable.Handler {
	return handle(parseHeader, serve)
}

// withBody builds a handler whose arguments are the request's JSON body.
func withBody[B any](serve func(*rpc.Request, *B) response) reqtable.Handler {
	return handle(parseBody, serve)
}

// noArgs builds a handler for a request that needs no access to a particular topic or group.
func noArgs(serve func(*rpc.Request) response) reqtable.Handler {
	return reqtable.Processor(rpc.ProcessorFunc(func(r *rpc.Request) { serve(r).send(r) }))
}

// shows builds a handler that responds with the result of get, in Java's JSON.
func shows[T any](get func() T) reqtable.Handler {
	return noArgs(func(*rpc.Request) response { return jsonBody(get()) })
}

// asks is the adapter of a request whose arguments a service takes as they are.
func asks[A, T any](ask func(*A) (T, error), encode func(any, error) response) func(*rpc.Request, *A) response {
	return func(_ *rpc.Request, args *A) response { return encode(ask(args)) }
}

func parseHeader[H any](r *rpc.Request, h *H) bool { return r.Decode(h, codec.RespInvalidParameter) }

func parseBody[B any](r *rpc.Request, v *B) bool {
	return decodeBody(r, v, codec.RespInvalidParameter, "request body")
}

func decodeBody(r *rpc.Request, v any, code int, what string) bool {
	err := reqbody.Decode(r.Cmd.Body, v)
	if err != nil {
		failuref(code, "the %s cannot be read: %v", what, err).send(r)
	}
	return err == nil
}

// tagOf packs what a response needs from its request into the tag that services pass through.
func tagOf(cmd *codec.Command) uint64 {
	return uint64(cmd.Code)<<40 | uint64(cmd.Flag&wording.Flag)<<flagShift | uint64(cmd.Type)<<32 | uint64(uint32(cmd.Opaque))
}

// flagShift puts wording.Flag at bit 39 of a tag.
const flagShift = 30

func codeOfTag(tag uint64) int { return int(tag >> 40) }

func splitTag(tag uint64) (typ codec.SerializeType, opaque int32) {
	return codec.SerializeType(tag >> 32 & 0x7f), int32(tag)
}
