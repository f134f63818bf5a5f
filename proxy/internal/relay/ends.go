package relay

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/access"
	"skylark/internal/shared/resperr"
)

// A lite pull consumer without an offset asks for a queue's end before each pull, until one is answered. A broker leads a
// broadcaster back to its start only if it sees both requests, so the proxy must not hide a failover between them.

// These bound the queues and groups of a client, and its groups in each queue.
const maxRemembered, maxFollowers = 2048, 16

var errEndUnchecked = resperr.New(codec.RespServiceNotAvailable,
	"the proxy has reconnected to the broker since the query for the queue's end; ask again")

// endQueries knows the link on which a client has last asked for the end of each queue.
type endQueries struct {
	mu     sync.Mutex
	queues map[queueName]*endQuery
	exempt map[uint64]bool // by the hash of a group; see noteGroups
}

type endQuery struct {
	link *link // nil during a seek, which asks for the first offset and then for the end
	// followers are the hashes of the groups that have pulled since. A query names no group.
	followers []uint64
}

var groupSeed = maphash.MakeSeed()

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
	if last := e.queues[name]; last != nil && last.link == nil && k != nil {
		delete(e.queues, name)
		return
	}
	if e.queues == nil || len(e.queues) >= maxRemembered {
		e.queues = map[queueName]*endQuery{}
	}
	name.topic = strings.Clone(name.topic)
	e.queues[name] = &endQuery{link: k}
}

// before returns the link of the query that a lite pull consumer's long poll follows, or nil. take says that it is sent.
func (e *endQueries) before(r *request, broker string, take bool) *link {
	const litePoll = codec.PullFlagLitePull | codec.PullFlagSuspend
	h, ok := r.args.(*codec.PullMessageHeader)
	if !ok || h.SysFlag&litePoll != litePoll {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	q := e.queues[queueName{broker, access.Borrow(h.Topic), h.QueueID}]
	group := maphash.Bytes(groupSeed, h.ConsumerGroup)
	if q == nil || e.exempt[group] || len(q.followers) >= maxFollowers || slices.Contains(q.followers, group) {
		return nil
	} else if take {
		q.followers = append(q.followers, group)
	}
	return q.link
}

// noteGroups records the groups that do not broadcast or do not subscribe. No broker leads them back, so they would begin
// later if they asked for the end again.
func (e *endQueries) noteGroups(hb *body.HeartbeatData) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.exempt = map[uint64]bool{}
	for _, cd := range hb.ConsumerDataSet {
		if cd != nil && len(e.exempt) < maxRemembered &&
			(cd.MessageModel != body.Broadcasting || len(cd.SubscriptionDataSet) == 0) {
			e.exempt[maphash.String(groupSeed, cd.GroupName)] = true
		}
	}
}

// forgetGroup lets a group start again with another model.
func (e *endQueries) forgetGroup(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.exempt, maphash.String(groupSeed, name))
}
