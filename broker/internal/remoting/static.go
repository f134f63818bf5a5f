package remoting

import (
	"skylark/broker/internal/static"
	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/reactor/rpc"
)

// staticQueues serves the requests about offsets that name a queue of a static topic.
type staticQueues struct{ *static.Service }

// serve returns false if the request names a physical queue. A queue that has moved is served in the background.
func (s staticQueues) serve(r *rpc.Request, h *codec.TopicHeader, topic string, id int32,
	answer func(*statictopic.Queue) response) (response, bool) {
	switch q, err := s.Resolve(h, topic, id); {
	case q == nil:
		return result(err), err != nil
	case !hasMoved(q):
		return answer(q), true
	default:
		d := r.Defer()
		return deferredResult(s.Go(func() { answer(q).sendDeferred(d) })), true
	}
}

func hasMoved(q *statictopic.Queue) bool { return q.Segments[0] != q.Head }

func offsetResult(at codec.QueueOffset, err error) response {
	return headerResult(&codec.OffsetResponseHeader{Offset: at}, err)
}
