package relay

import (
	"strings"
	"sync"

	"skylark/codec"
	"skylark/internal/shared/access"
	"skylark/internal/shared/resperr"
)

// A lite pull consumer without an offset asks for a queue's end before each pull, until one is answered. A broker leads it
// back to its start only if it sees both requests, so the proxy must not hide a failover between the query and the answer.

// maxEndQueries bounds the queries of a client that no pull has followed.
const maxEndQueries = 2048

var errEndUnchecked = resperr.New(codec.RespServiceNotAvailable,
	"the proxy has reconnected to the broker since the query for the queue's end; ask again")

// endQueries knows the link on which a client has last asked for the end of each queue.
type endQueries struct {
	mu    sync.Mutex
	links map[queueName]*link // nil during a seek, which asks for the first offset and then for the end
}

type queueName struct {
	broker, topic string
	id            int32
}

// note records a request that is about to be sent, if it is a query for an end.
func (e *endQueries) note(r *request, k *link) {
	name := queueName{broker: k.lane.broker}
	if h, ok := r.args.(*codec.GetMaxOffsetRequestHeader); ok {
		name.topic, name.id = h.Topic, h.QueueID
	} else if h, ok := r.args.(*codec.TopicQueueRequestHeader); ok && r.cmd.Code == codec.ReqGetMinOffset {
		name.topic, name.id, k = h.Topic, h.QueueID, nil
	}
	if name.topic == "" || len(name.topic) > codec.MaxRetryTopicLength {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if last, ok := e.links[name]; ok && last == nil && k != nil {
		delete(e.links, name)
		return
	}
	if e.links == nil || len(e.links) >= maxEndQueries {
		e.links = map[queueName]*link{}
	}
	name.topic = strings.Clone(name.topic)
	e.links[name] = k
}

// before returns the link of the query that a lite pull consumer's long poll follows, or nil. With take, it forgets that.
func (e *endQueries) before(r *request, broker string, take bool) *link {
	const litePoll = codec.PullFlagLitePull | codec.PullFlagSuspend
	h, ok := r.args.(*codec.PullMessageHeader)
	if !ok || h.SysFlag&litePoll != litePoll {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	name := queueName{broker, access.Borrow(h.Topic), h.QueueID}
	k := e.links[name]
	if take && k != nil {
		delete(e.links, name)
	}
	return k
}
