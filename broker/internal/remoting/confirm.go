package remoting

import (
	"errors"

	"skylark/broker/internal/durable"
	"skylark/codec"
	"skylark/internal/wording"
	"skylark/reactor/rpc"
	"skylark/store"
)

// whenConfirmed sends resp once the log up to end and the changes of the tables are confirmed. It blocks no worker.
func whenConfirmed(r *rpc.Request, w *durable.Waiter, end store.PhyOffset, resp response) response {
	if !w.Confirms(end) || end == 0 && resp.code != codec.RespSuccess { // a refusal promises nothing
		return resp
	}
	d := r.Defer()
	w.Confirm(end, func(err error) {
		if err != nil {
			resp = result(err)
		}
		if errors.Is(err, durable.ErrFlushTimeout) && d.Code != codec.ReqBatchAckMessage &&
			d.Code != codec.ReqChangeMessageInvisibleTime {
			resp.code = codec.RespSystemError // as in Java
		}
		resp.sendDeferred(d)
	})
	return deferred
}

// progress wraps the adapter of a client's request that changes offsets or locks.
func progress[A any](o *Options, serve func(*rpc.Request, *A) response) func(*rpc.Request, *A) response {
	return func(r *rpc.Request, args *A) response {
		if err := o.Admit.Progress(); err != nil {
			return result(err)
		}
		resp := serve(r, args)
		if resp.none || resp.code != codec.RespSuccess || sentOneway(r) {
			return resp
		}
		return whenConfirmed(r, o.Durable, 0, resp)
	}
}

// administers wraps the adapter of a tool's request that changes the shared tables. A slave passes it on to its master. The
// worker waits, so that the audit log gets the outcome.
func administers[A any](o *Options, serve func(*rpc.Request, *A) response) func(*rpc.Request, *A) response {
	return func(r *rpc.Request, args *A) response {
		switch answer, err := o.Cluster.PassToMaster(r.Cmd, r.Conn().RemoteAddr().Addr()); {
		case err != nil:
			return result(err)
		case answer != nil:
			return response{code: answer.Code, remark: answer.Remark, body: answer.Body, texts: wording.Read(answer)}
		}
		resp := serve(r, args)
		if resp.none || resp.code != codec.RespSuccess {
			return resp
		}
		if err := o.Cluster.Commit(); err != nil {
			return result(err)
		}
		return resp
	}
}

// polled wraps the adapter of a request with which slaves of Java and of earlier releases copy progress.
func polled(o *Options, serve func(*rpc.Request) response) func(*rpc.Request) response {
	return func(r *rpc.Request) response {
		resp := serve(r)
		if err := o.Cluster.AwaitSlaves(r.Conn().RemoteAddr().Addr()); err != nil {
			return result(err)
		}
		return resp
	}
}
