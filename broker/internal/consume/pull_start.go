package consume

import (
	"skylark/broker/conn"
	"skylark/broker/internal/clients"
	"skylark/codec"
	"skylark/store"
)

// beginAt moves the first pull of a new broadcasting consumer to where the queue ended when it registered.
func (q *Pull) beginAt(st *clients.Session) {
	if begin := st.Begin.Load(); begin != nil && q.svc.o.Statics.Lookup(q.Header.Topic) == nil {
		q.Header.QueueOffset = begin.At(q.Header.ConsumerGroup, q.Header.Topic, q.Header.QueueID, q.Header.QueueOffset)
	}
}

// begun marks the first pull of a queue as served.
func (q *Pull) begun(st *clients.Session) {
	if begin := st.Begin.Load(); begin != nil && begin.Done(q.Header.ConsumerGroup, q.Header.Topic, q.Header.QueueID) {
		st.Begin.Store(nil)
	}
}

// correctStart leads a client back that would skip the first messages of a queue. If done is false, it has done nothing.
func (q *Pull) correctStart() (outcome pullOutcome, done bool) {
	session := clients.SessionOf(q.Conn)
	if session == nil || !q.first {
		return outcome, false
	}
	if deleted := q.svc.deletionOf(q.topic.Name); deleted != nil {
		if outcome, done = q.checkStale(deleted); done {
			return outcome, true
		}
	}
	hasEnd := q.static.queue == nil || q.static.segment() == q.static.queue.Last()
	if starts := session.Starts.Load(); starts != nil && hasEnd {
		if members := q.svc.o.Consumers.Get(q.group.Name); members != nil && members.Broadcasting() {
			return q.beginBroadcast(starts, members)
		}
	}
	return outcome, false
}

// maxDiscoveryMillis is how long a client may take to find a new queue. It needs a route and a rebalance, and sends no
// heartbeat to a broker that none of its routes names.
const maxDiscoveryMillis = 120_000

// beginBroadcast leads a broadcasting consumer's first pull of a queue that is newer than the consumer to its start.
func (q *Pull) beginBroadcast(starts *clients.Starts, members *conn.Consumers) (outcome pullOutcome, done bool) {
	st, h, group, topic := q.svc.o.Store, &q.Header, q.group.Name, q.topic.Name
	since, atEnd, first := starts.FirstBroadcast(group, topic, h.QueueID, h.QueueOffset)
	if !first {
		return outcome, false
	} else if !q.MayWait {
		return pullWouldWait, true
	}
	if since == 0 && atEnd && h.QueueOffset > 0 && h.SysFlag&codec.PullFlagLitePull == 0 {
		if born := st.StoreTimeOf(topic, h.QueueID, 0); born >= q.svc.o.Clock.Millis()-maxDiscoveryMillis {
			if sub, started := clients.Reported(q.Conn, group, topic); sub == nil && q.awaitSubscription() {
				return pullParked, true
			} else if started <= born {
				since = started
			}
		}
	}
	if !q.svc.o.Self.IsSlave() {
		q.svc.o.Stale.NoteBroadcast(group, members.IDOf(q.Conn), topic, h.QueueID)
	}
	if starts.Begun(group, topic, h.QueueID); since > 0 && st.StoreTimeOf(topic, h.QueueID, h.QueueOffset-1) >= since {
		return q.moveTo(max(st.OffsetByTime(topic, h.QueueID, since, store.BoundaryLower), 0), store.GetNoMatchedMessage), true
	}
	return outcome, false
}
