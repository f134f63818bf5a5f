package relay

import (
	"time"

	"skylark/codec"
	"skylark/internal/proxy/upstream"
)

// poll relays a long poll. One that a failover interrupts ends without messages.
func (s *session) poll(r *request, broker string) {
	sent := time.Now()
	s.relay(r, broker, func(resp *codec.Command, err error) {
		if !upstream.Unavailable(resp, err) {
			r.finish(resp, err)
			return
		}
		go func() {
			if s.cluster.AwaitSuccessor(s.ctx, broker, sent) {
				r.finish(r.noMessages(), nil)
			} else {
				r.finish(resp, err)
			}
		}()
	})
}

// noMessages returns the response to a poll that has found nothing, which leaves the consumer where it is.
func (r *request) noMessages() *codec.Command {
	resp := r.reply.Response(codec.RespPollingTimeout, "the broker has a new master")
	switch h := r.args.(type) {
	case *codec.PullMessageHeader:
		resp.Code = codec.RespPullNotFound
		codec.EncodeHeader(resp, &codec.PullMessageResponseHeader{NextBeginOffset: h.QueueOffset, MaxOffset: h.QueueOffset})
	case *codec.NotificationRequestHeader:
		resp.Code = codec.RespSuccess
		codec.EncodeHeader(resp, &codec.NotificationResponseHeader{})
	default:
		codec.EncodeHeader(resp, &codec.PopMessageResponseHeader{})
	}
	return resp
}
