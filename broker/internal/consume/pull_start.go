package consume

import (
	"cmp"
	"fmt"
	"math"

	"skylark/broker/conn"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/stale"
	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/internal/shared/queuestart"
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
	if outcome, done = q.commitStart(); done {
		return outcome, true
	} else if outcome, done = q.resumeStart(); done {
		return outcome, true
	}
	q.noteReader()
	if q.polls() && q.static.queue == nil {
		if outcome, done = q.placeLite(); done {
			return outcome, true
		}
	}
	starts, members := q.broadcastState()
	if starts == nil {
		q.noteUnchecked()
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
	if !q.endIdle(starts) {
		return pullWouldWait, true
	} else if q.static.queue != nil || q.polls() {
		return outcome, false
	}
	return q.beginBroadcast(starts, members)
}

// endIdle forgets what a push consumer was owed in a queue once it must have written an offset to its file. Until then, its
// next run may start at the end again. It returns false if it would have to wait.
func (q *Pull) endIdle(starts *clients.Starts) bool {
	id, _ := q.position()
	if !starts.Settled(q.starter(), q.topic.Name, id, q.Millis, q.MayWait) {
		return true
	} else if q.MayWait && q.svc.o.Self.ServesAsMaster() {
		q.svc.o.Stale.ClearIdle(q.reader())
	}
	return q.MayWait
}

func (q *Pull) fromSDK() bool { return clients.SessionOf(q.Conn).IsSDK(q.MayBeSDK, q.svc.o.Clock) }

// noteUnchecked lets the start of a push consumer that sends its filter with each pull be checked after its heartbeat.
func (q *Pull) noteUnchecked() {
	if q.Header.SysFlag&codec.PullFlagSubscription != 0 && q.Forwarded == 0 && !q.isLite() &&
		q.longPoll && q.fromSDK() && q.svc.o.Consumers.Get(q.group.Name) == nil {
		id, at := q.position()
		clients.NoteUnchecked(q.Conn, q.group.Name, q.topic.Name, id, at, q.Millis)
	}
}

// broadcastState returns nil unless a broadcasting consumer has just sent the pull. The members are nil if only a former
// master says so.
func (q *Pull) broadcastState() (*clients.Starts, *conn.Consumers) {
	if q.first && q.relayed() && clients.SessionOf(q.Conn) != nil {
		return clients.SessionOf(q.Conn).RelayedStarts(), nil
	}
	if starts := q.starts(); q.first && starts != nil {
		if members := q.svc.o.Consumers.Get(q.group.Name); members != nil && members.BroadcastsOn(q.Conn) {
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
		return fmt.Sprint(q.group.Name, "@", q.Forwarded, q.Start) // a consumer that starts again has another Start
	}
	return q.group.Name
}

const awaitsHeartbeat = "this offset is checked after the consumer's next heartbeat"

// never is the start time of a consumer that is owed nothing before its offset.
const never int64 = math.MaxInt64

// reportedStart returns from when on a consumer is owed the messages of a queue, by its own account. The physical queue
// tells whether it may only just have found the queue.
func (q *Pull) reportedStart(pull clients.FirstPull, physical int32) (since int64, outcome pullOutcome, done bool) {
	start, st, topic := q.Start, q.svc.o.Store, q.topic.Name
	if !q.relayed() {
		r, outcome, done := q.report()
		if done {
			return never, outcome, true
		}
		id, _ := q.position()
		start = r.Start(id, pull)
	}
	switch since = cmp.Or(start.Since, never); {
	case start.SinceIfNew == 0:
	case !q.MayWait:
		return never, pullWouldWait, true
	case q.relayed() && pull.AtEnd, st.MaxOffset(topic, physical) <= 0,
		st.StoreTimeOf(topic, physical, 0) >= min(pull.Horizon, start.SinceIfNew):
		since = min(since, start.SinceIfNew)
	}
	if q.choseStart(pull) {
		since = min(since, cmp.Or(q.idleSince(), never))
	}
	return since, outcome, false
}

// choseStart reports whether a first pull is at the queue's end or at a time because the consumer has no offset.
func (q *Pull) choseStart(pull clients.FirstPull) bool {
	if q.relayed() { // its report has gone to the former master
		return !q.Stored || pull.AtEnd
	}
	id, _ := q.position()
	stored := clients.Reported(q.Conn, q.group.Name, q.topic.Name).Stored[id]
	return stored < 0 || stored == 0 && pull.AtEnd
}

// beginBroadcast leads a broadcasting consumer's first pull of a queue back to the first message since its start.
// An answer can be lost, so the queue counts as begun only when a pull needs no correction.
func (q *Pull) beginBroadcast(starts *clients.Starts, members *conn.Consumers) (outcome pullOutcome, done bool) {
	st, group, topic, id := q.svc.o.Store, q.starter(), q.topic.Name, q.Header.QueueID
	pull, first := starts.First(group, topic, id, q.requested, q.Millis)
	if !first {
		return outcome, false
	} else if !q.MayWait {
		return pullWouldWait, true
	}
	since, lastSkipped := never, queuestart.StoredBy(st, topic, id, pull.From-1)
	waited, owed := q.Millis-pull.FirstAt, never
	if q.MayBeSDK && q.Forwarded == 0 && members != nil && clients.SessionOf(q.Conn).AwaitsHeartbeat(waited, q.svc.o.Clock) {
		// It may be any of the members that are owed earlier messages. Its heartbeat will tell.
		owed = cmp.Or(q.svc.o.Stale.EarliestIdle(q.reader()), never)
	}
	if lastSkipped >= min(pull.Horizon, owed) || q.relayed() || q.idleSince() != 0 {
		if since, outcome, done = q.reportedStart(pull, id); done {
			return outcome, true
		}
	}
	if owed < since && owed <= lastSkipped && (pull.AtEnd || q.choseStart(pull)) { // perhaps on an earlier connection
		if since = owed; waited < clients.HeartbeatWaitMillis {
			_, outcome = q.refuse(codec.RespSubscriptionNotExist, awaitsHeartbeat, 0)
			return outcome, true
		}
	}
	if pull.HeartbeatAt > 0 && (pull.NewQueue || pull.AtEnd && !q.hasBegin) {
		since = min(since, pull.HeartbeatAt)
	}
	start := q.Header.QueueOffset
	if lastSkipped >= since {
		owed, err := queuestart.Since(st, topic, id, since)
		if err != nil {
			_, outcome = q.refuseWith(refusal.Wrap(codec.RespSystemError, err))
			return outcome, true
		}
		start = min(start, max(owed, 0))
	}
	// After a read from the noted end, a repeated pull would look like the next one. Push consumers are known to follow.
	if start < q.Header.QueueOffset || start < q.requested && clients.Reported(q.Conn, group, topic).Started > 0 {
		return q.goBackTo(start), true
	}
	q.svc.noteBegun(starts, group, q.reader(), q.isMember(members), q.mayLackFile(members))
	q.noteLacksOffset(pull, members)
	return outcome, false
}

// isMember reports whether the consumer's heartbeat for the group has come here.
func (q *Pull) isMember(members *conn.Consumers) bool {
	return q.Forwarded == 0 && members != nil && members.Has(q.Conn)
}

// mayLackFile reports whether a push consumer has shown no offset in the queue. The members are nil if a former master has
// relayed its pull.
func (q *Pull) mayLackFile(members *conn.Consumers) bool {
	id, _ := q.position()
	return (members == nil || members.Pushes()) && clients.Reported(q.Conn, q.group.Name, q.topic.Name).Stored[id] <= 0
}

// noteBegun ends the checks of a consumer's start in a queue. It waits if the queue was added while the consumer was away.
func (svc *Service) noteBegun(starts *clients.Starts, starter string, r stale.Reader, isMember, mayLackFile bool) {
	if starts.Begun(starter, r.Topic, r.QueueID, svc.o.Clock.Millis()); !svc.o.Self.ServesAsMaster() {
		return
	} else if !mayLackFile { // else endIdle does it
		svc.o.Stale.ClearIdle(r)
	}
	if isMember { // else the topic's entry may still stand for the other queues
		svc.o.Stale.ClearIdle(r.BeforeTopic())
	}
}

// noteLacksOffset marks the first pull of a push consumer. The members are nil if a former master has relayed it.
func (q *Pull) noteLacksOffset(pull clients.FirstPull, members *conn.Consumers) {
	q.lacksOffset = !pull.MayHaveBegun && (members == nil || members.Pushes() && q.fromSDK())
}

// beginStatic is beginBroadcast for a logical queue, whose messages since the consumer's start may lie on the brokers that
// it has moved from.
func (q *Pull) beginStatic() (outcome pullOutcome, done bool) {
	if q.first && q.polls() {
		return q.placeLite()
	}
	starts, members := q.broadcastState()
	if starts == nil {
		return outcome, false
	}
	svc, group, queue, id, end := q.svc, q.starter(), q.static.queue, q.asked.id, q.asked.offset
	pull, first := starts.First(group, queue.Topic, id, end, q.Millis)
	if !first {
		return outcome, false
	} else if q.relayed() {
		pull.AtEnd = clients.SessionOf(q.Conn).AtEnd(queue.Topic, id, end)
	}
	reader, isMember, mayLackFile := q.reader(), q.isMember(members), q.mayLackFile(members)
	if !q.MayWait && (svc.o.Stale.OwedSince(reader) != 0 || svc.o.MayOwe(reader.Group, reader.Topic)) {
		return pullWouldWait, true
	}
	since, outcome, done := q.reportedStart(pull, queue.Head.QueueID)
	if done {
		return outcome, true
	} else if pull.HeartbeatAt > 0 && pull.AtEnd {
		since = min(since, pull.HeartbeatAt)
	}
	if since == never || end <= 0 {
		svc.noteBegun(starts, group, reader, isMember, mayLackFile)
		q.noteLacksOffset(pull, members)
		return outcome, false
	}
	peer := clients.Peer{Conn: q.Conn, Forwarded: q.Forwarded}
	return q.answerStart(since, func(at codec.QueueOffset) codec.QueueOffset {
		if at >= pull.From {
			at = end
			svc.noteBegun(starts, group, reader, isMember, mayLackFile)
		}
		if pull.AtEnd { // else the offset may still be one of a deleted topic
			svc.NoteAnswer(peer, queue.Topic, id, at)
		}
		return at
	}), true
}

// answerStart leads the pull of a logical queue back to the first message since a time. settle may change that offset.
func (q *Pull) answerStart(since int64, settle func(codec.QueueOffset) codec.QueueOffset) pullOutcome {
	svc, queue, end, r := q.svc, q.static.queue, q.asked.offset, q.reader()
	withBacklog := svc.o.Stale.OwesBacklog(r) && since <= svc.o.Stale.IdleSince(r)
	return q.answerLater(func(res *Result) {
		at := end
		if since != never {
			start, err := svc.staticStart(queue, since)
			if err == nil && withBacklog {
				at = start
				start, err = svc.groupOffset(queue, r.Group)
			}
			if err != nil {
				res.Remark, res.Cause = err.Error(), refusal.Newf(res.Code, "%v", err)
				return
			}
			at = min(at, start, end)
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
