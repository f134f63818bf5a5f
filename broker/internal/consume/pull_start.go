package consume

import (
	"cmp"
	"slices"

	"skylark/broker/conn"
	"skylark/broker/internal/clients"
	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/internal/clock"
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
			if r := clients.Reported(q.Conn, group, topic); r.Sub == nil && q.awaitSubscription() {
				return pullParked, true
			} else if r.Started <= born {
				since = r.Started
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

// freshReportMillis is how long a client's list of unread queues counts.
const freshReportMillis = 1000

// beginStatic is beginAt and beginBroadcast for a logical queue, whose messages since the consumer's start may lie on the
// brokers that it has moved from.
func (q *Pull) beginStatic() (outcome pullOutcome, done bool) {
	svc, session, group, queue := q.svc, clients.SessionOf(q.Conn), q.group.Name, q.static.queue
	if session == nil || !q.first || session.Starts.Load() == nil {
		return outcome, false
	} else if members := svc.o.Consumers.Get(group); members == nil || !members.Broadcasting() {
		return outcome, false
	}
	starts, id, end := session.Starts.Load(), clients.LogicalID(q.asked.id), q.asked.offset
	heartbeatAt, atEnd, first := starts.FirstStatic(group, queue.Topic, id, end)
	if !first {
		return outcome, false
	}
	// An earlier broker may have told it the end. Only the client knows whether it has read up to there instead.
	moved := !atEnd && heartbeatAt > 0 && end > 0 && (!queue.Last().Placed() || end <= queue.Last().Start())
	r := clients.Reported(q.Conn, group, queue.Topic)
	fresh := r.Sub != nil && clock.Steady(svc.o.Clock)-r.At <= freshReportMillis
	if (atEnd && r.Sub == nil || moved && !fresh) && q.Header.SysFlag&codec.PullFlagLitePull == 0 && q.awaitSubscription() {
		return pullParked, true
	}
	if moved { // without the heartbeat's time it goes back no further than maxDiscoveryMillis, even after a reset
		atEnd, heartbeatAt = fresh && slices.Contains(r.Unread, q.asked.id), 0
	}
	if !atEnd || heartbeatAt == 0 && r.Started == 0 {
		starts.Begun(group, queue.Topic, id)
		return outcome, false
	}
	peer, askedID := clients.Peer{Conn: q.Conn, Forwarded: q.Forwarded}, q.asked.id
	return q.answerLater(func(res *Result) {
		at, err := svc.staticStart(queue, heartbeatAt, r.Started)
		if err != nil {
			res.Remark = err.Error()
			return
		}
		starts.Begun(group, queue.Topic, id)
		svc.NoteAnswer(peer, queue.Topic, askedID, min(at, end))
		res.Code, res.Header = codec.RespPullRetryImmediately, codec.PullResponse{NextBeginOffset: min(at, end), MaxOffset: end}
	}), true
}

// staticStart returns the logical offset at which a broadcasting consumer begins. Either time is 0 if it is unknown.
func (svc *Service) staticStart(queue *statictopic.Queue, heartbeatAt, started int64) (codec.QueueOffset, error) {
	st, last, since := svc.o.Store, queue.Last(), cmp.Or(heartbeatAt, svc.o.Clock.Millis()+1)
	young := since - maxDiscoveryMillis
	if svc.o.StaticQueues.IsLocal(last) { // long after a move, the start must not depend on other brokers
		first := st.MinOffset(queue.Topic, last.QueueID)
		if born := st.StoreTimeOf(queue.Topic, last.QueueID, first); born > 0 && born < young {
			return last.Logical(st.OffsetByTime(queue.Topic, last.QueueID, since, store.BoundaryLower)), nil
		}
	}
	if started > 0 && len(queue.Segments) > 1 { // no heartbeat came here while the routes named only other brokers
		since = min(since, max(started, young))
	}
	return svc.o.StaticQueues.SearchOffset(queue, since, false)
}
