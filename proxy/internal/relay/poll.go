package relay

import (
	"time"

	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/proxy/internal/upstream"
)

// notePoll keeps what answered needs of a long poll.
func (r *request) notePoll(now time.Duration) {
	r.sent = now
	if h, ok := r.args.(*codec.PullMessageHeader); ok {
		r.offset = h.QueueOffset
	}
}

// answered finishes a request with its broker's result. A long poll that a failover interrupts ends without messages.
func (t ticket) answered(broker string, resp *codec.Command, err error) {
	if !t.rule.isPoll() || !upstream.Unavailable(resp, err) {
		t.finish(resp, err)
		return
	}
	go func() {
		if s := t.session; s.cluster.AwaitSuccessor(s.ctx, broker, started.Add(t.sent), upstream.PollWait) {
			t.finish(t.noMessages("the broker has a new master"), nil)
		} else {
			t.finish(resp, err)
		}
	}()
}

// noMessages returns the response to a poll that has found nothing, which leaves the consumer where it is.
func (t ticket) noMessages(remark string) *codec.Command {
	resp := t.reply.Response(codec.RespPollingTimeout, remark)
	switch {
	case protocol.Is(t.reply.Code, protocol.Pull):
		resp.Code = codec.RespPullNotFound
		codec.EncodeHeader(resp, &codec.PullMessageResponseHeader{NextBeginOffset: t.offset, MaxOffset: t.offset})
	case t.reply.Code == codec.ReqNotification:
		resp.Code = codec.RespSuccess
		codec.EncodeHeader(resp, &codec.NotificationResponseHeader{})
	default:
		codec.EncodeHeader(resp, &codec.PopMessageResponseHeader{})
	}
	return resp
}
