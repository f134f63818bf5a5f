package relay

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/access"
	"skylark/internal/shared/resperr"
)

// A lite pull consumer without an offset asks for a queue's end before each pull, until one is answered. A broker leads a
// broadcaster back to its start only if it sees both requests, so the proxy must not hide a failover between them.

// These bound the queues and groups of a client, and its groups in each queue.
const maxRemembered, maxFollowers = 2048, 16

// pullWindow is how long every poll is taken to follow a query, where the proxy cannot tell. The pull comes at once, so
// this only keeps a client from being refused for ever.
const pullWindow = 15 * time.Second

var errEndUnchecked = resperr.New(codec.RespServiceNotAvailable,
	"the proxy has reconnected to the broker since the query for the queue's end; ask again")

// endQueries knows the link on which a client has last asked for the end of each queue.
type endQueries struct {
	mu sync.Mutex
	// A full table becomes the older one.
	queues, older map[queueName]*endQuery
	exempt        map[uint64]bool // by the hash of a group; see noteGroups
}

type endQuery struct {
	link *link // nil during a seek, which asks for the first offset and then for the end
	// followers are the hashes of the groups that have pulled since. A query names no group.
	followers []uint64
	at        time.Time
	former    *endQuery // the last one on another link, which a group may have yet to follow
}

func (q *endQuery) isRecent() bool { return q != nil && time.Since(q.at) < pullWindow }

// precedes reports whether a poll may be its group's first since the query. take says that it is sent.
func (q *endQuery) precedes(group uint64, take bool) bool {
	switch {
	case slices.Contains(q.followers, group):
		return false
	case len(q.followers) >= maxFollowers:
		return q.isRecent()
	case take:
		q.followers = append(q.followers, group)
	}
	return true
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
	q, last := &endQuery{link: k, at: time.Now()}, cmp.Or(e.queues[name], e.older[name])
	delete(e.older, name)
	delete(e.queues, name)
	switch {
	case last == nil, k == nil:
	case last.link == nil:
		return
	case last.link == k:
		q.former = last.former
	default:
		q.former, last.former = last, nil
	}
	if e.queues == nil || len(e.queues) >= maxRemembered {
		e.queues, e.older = map[queueName]*endQuery{}, e.queues
	}
	name.topic = strings.Clone(name.topic)
	e.queues[name] = q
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
	name, group := queueName{broker, access.Borrow(h.Topic), h.QueueID}, maphash.Bytes(groupSeed, h.ConsumerGroup)
	switch q := cmp.Or(e.queues[name], e.older[name]); {
	case q == nil, e.exempt[group]:
	case q.former.isRecent() && q.former.precedes(group, take):
		return q.former.link
	case q.precedes(group, take):
		return q.link
	}
	return nil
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
