package consume

import (
	"cmp"
	"math"
	"strconv"

	"skylark/broker/conn"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/refusal"
	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/store"
)

// beginAt moves the first pull of a new broadcasting consumer to where the queue ended when it registered.
func (q *Pull) beginAt(st *clients.Session) {
	if begin := st.Begin.Load(); begin != nil && q.svc.o.Statics.Lookup(q.Header.Topic) == nil {
		end := begin.At(q.Header.ConsumerGroup, q.Header.Topic, q.Header.QueueID, math.MaxInt64)
		q.Header.QueueOffset, q.hasBegin = min(q.Header.QueueOffset, end), end < math.MaxInt64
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
	if !q.first || clients.SessionOf(q.Conn) == nil {
		return outcome, false
	}
	if deleted := q.svc.deletionOf(q.topic.Name); deleted != nil {
		if outcome, done = q.checkStale(deleted); done {
			return outcome, true
		}
	}
	q.commitStart()
	q.noteReader()
	if q.polls() && q.static.queue == nil {
		if outcome, done = q.placeLite(); done {
			return outcome, true
		}
	}
	starts, members := q.broadcastState()
	if starts == nil {
		return outcome, false
	}
	group, topic, id := q.group.Name, q.topic.Name, q.Header.QueueID
	if members != nil && !starts.Recorded(group, topic, id) && members.Has(q.Conn) {
		if !q.MayWait {
			return pullWouldWait, true
		} else if !q.svc.o.Self.IsSlave() {
			q.svc.o.Stale.NoteBroadcast(group, members.IDOf(q.Conn), topic, id)
		}
		starts.NoteRecorded(group, topic, id)
	}
	if q.static.queue != nil || q.polls() {
		return outcome, false
	}
	return q.beginBroadcast(starts)
}

// broadcastState returns nil unless a broadcasting consumer has just sent the pull. The members are nil if only a former
// master says so.
func (q *Pull) broadcastState() (*clients.Starts, *conn.Consumers) {
	if q.first && q.relayed() && clients.SessionOf(q.Conn) != nil {
		return clients.SessionOf(q.Conn).RelayedStarts(), nil
	}
	if starts := q.starts(); q.first && starts != nil {
		if members := q.svc.o.Consumers.Get(q.group.Name); members != nil && members.Broadcasting() {
			return starts, members
		}
	}
	return nil, nil
}

// relayed reports whether a former master has told the consumer's start.
func (q *Pull) relayed() bool { return q.Start != clients.Start{} }

// starter names the consumer in the Starts of its connection, which all clients of a former master share.
func (q *Pull) starter() string {
	if q.relayed() {
		return q.group.Name + "@" + strconv.FormatUint(q.Forwarded, 10)
	}
	return q.group.Name
}

const (
	awaitsHeartbeat = "this offset is checked after the consumer's next heartbeat"
	awaitsReport    = "this offset is checked once the consumer can report its state"
)

// never is the start time of a consumer that is owed nothing before its offset.
const never int64 = math.MaxInt64

// reportedStart returns from when on a consumer is owed the messages of a queue: from its creation, if it has got none of
// them. It may have the offset from another broker or connection, so only the client knows. The pull is parked to ask it.
// A queue that it took after its start counts only if it is new to the consumer.
func (q *Pull) reportedStart(id int32, isNew bool) (since int64, outcome pullOutcome, done bool) {
	if q.relayed() {
		if since = cmp.Or(q.Start.Since, never); isNew {
			since = min(since, cmp.Or(q.Start.SinceIfNew, never))
		}
		return max(since, q.svc.o.Clock.Millis()-clients.MaxDiscoveryMillis), outcome, false
	} else if !q.hasReport {
		return never, pullParked, q.askSender()
	}
	r := clients.Reported(q.Conn, q.group.Name, q.topic.Name)
	if r.Postponed {
		_, outcome = q.refuse(codec.RespSubscriptionNotExist, awaitsReport, 0)
		return never, outcome, true
	}
	if atStart, unread := r.Unread[id]; r.Started > 0 && unread && (atStart || isNew) {
		return max(r.Started, q.svc.o.Clock.Millis()-clients.MaxDiscoveryMillis), outcome, false
	}
	return never, outcome, false
}

// askSender parks the pull until its consumer has reported its state, if the connection is the consumer's own.
func (q *Pull) askSender() bool {
	return !q.Header.Physical && q.Forwarded == 0 && q.awaitSubscription()
}

// isYoung reports whether a client may only just have found a queue. It may wait for the disk.
func (svc *Service) isYoung(topic string, id int32) bool {
	st := svc.o.Store
	return st.MaxOffset(topic, id) <= 0 || st.StoreTimeOf(topic, id, 0) >= svc.o.Clock.Millis()-clients.MaxDiscoveryMillis
}

// beginBroadcast leads a broadcasting consumer's first pull of a queue back to the first message since its start.
// An answer can be lost, so the queue counts as begun only when a pull needs no correction.
func (q *Pull) beginBroadcast(starts *clients.Starts) (outcome pullOutcome, done bool) {
	st, group, topic, id := q.svc.o.Store, q.starter(), q.topic.Name, q.Header.QueueID
	pull, first := starts.First(group, topic, id, q.requested)
	if !first {
		return outcome, false
	} else if !q.MayWait {
		return pullWouldWait, true
	}
	since, lastSkipped := never, st.StoreTimeOf(topic, id, q.requested-1)
	if lastSkipped >= q.svc.o.Clock.Millis()-clients.MaxDiscoveryMillis {
		if since, outcome, done = q.reportedStart(id, q.svc.isYoung(topic, id)); done {
			return outcome, true
		}
	}
	if pull.HeartbeatAt > 0 && (pull.NewQueue || pull.AtEnd && !q.hasBegin) {
		since = min(since, pull.HeartbeatAt)
	}
	start := q.Header.QueueOffset
	if lastSkipped >= since {
		start = min(start, max(st.OffsetByTime(topic, id, since, store.BoundaryLower), 0))
	}
	// After a read from the noted end, a repeated pull would look like the next one. Push consumers are known to follow.
	if start < q.Header.QueueOffset || start < q.requested && clients.Reported(q.Conn, group, topic).Started > 0 {
		q.refused = true
		return q.moveTo(start, store.GetNoMatchedMessage), true
	}
	starts.Begun(group, topic, id)
	return outcome, false
}

// beginStatic is beginBroadcast for a logical queue, whose messages since the consumer's start may lie on the brokers that
// it has moved from.
func (q *Pull) beginStatic() (outcome pullOutcome, done bool) {
	if q.first && q.polls() {
		return q.placeLite()
	}
	starts, _ := q.broadcastState()
	if starts == nil {
		return outcome, false
	}
	svc, group, queue, id, end := q.svc, q.starter(), q.static.queue, q.asked.id, q.asked.offset
	pull, first := starts.First(group, queue.Topic, id, end)
	if !first {
		return outcome, false
	} else if q.relayed() && !q.MayWait {
		return pullWouldWait, true
	} else if q.relayed() {
		pull.AtEnd = clients.SessionOf(q.Conn).AtEnd(queue.Topic, id, end)
	}
	isNew := pull.AtEnd || (q.hasReport || q.relayed()) && svc.isYoung(queue.Topic, queue.Head.QueueID)
	since, outcome, done := q.reportedStart(id, isNew)
	if done {
		return outcome, true
	} else if pull.HeartbeatAt > 0 && pull.AtEnd {
		since = min(since, pull.HeartbeatAt)
	}
	if since == never || end <= 0 {
		starts.Begun(group, queue.Topic, id)
		return outcome, false
	}
	peer := clients.Peer{Conn: q.Conn, Forwarded: q.Forwarded}
	return q.answerStart(since, func(at codec.QueueOffset) codec.QueueOffset {
		if at >= end {
			starts.Begun(group, queue.Topic, id)
		}
		if pull.AtEnd { // else the offset may still be one of a deleted topic
			svc.NoteAnswer(peer, queue.Topic, id, at)
		}
		return at
	}), true
}

// answerStart leads the pull of a logical queue back to the first message since a time. settle may change that offset.
func (q *Pull) answerStart(since int64, settle func(codec.QueueOffset) codec.QueueOffset) pullOutcome {
	svc, queue, end := q.svc, q.static.queue, q.asked.offset
	return q.answerLater(func(res *Result) {
		at := end
		if since != never {
			start, err := svc.staticStart(queue, since)
			if err != nil {
				res.Remark, res.Cause = err.Error(), refusal.Newf(res.Code, "%v", err)
				return
			}
			at = min(start, end)
		}
		res.Code, res.Header = codec.RespPullRetryImmediately, codec.PullResponse{NextBeginOffset: settle(at), MaxOffset: end}
	})
}

// staticStart returns the logical offset of the first message since a time.
func (svc *Service) staticStart(queue *statictopic.Queue, since int64) (codec.QueueOffset, error) {
	st, last := svc.o.Store, queue.Last()
	if svc.o.StaticQueues.IsLocal(last) { // a start after the move must not depend on other brokers
		first := st.MinOffset(queue.Topic, last.QueueID)
		if born := st.StoreTimeOf(queue.Topic, last.QueueID, first); born > 0 && born < since {
			return last.Logical(st.OffsetByTime(queue.Topic, last.QueueID, since, store.BoundaryLower)), nil
		}
	}
	return svc.o.StaticQueues.SearchOffset(queue, since, false)
}
