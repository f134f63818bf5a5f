package consume

import (
	"cmp"
	"math"

	"skylark/broker/internal/clients"
	"skylark/codec"
	"skylark/store"
)

// A consumer without an offset begins at the end of a queue. It must do so only once, or it skips what was sent in between.

// polls reports whether the pull comes from the background task of a lite pull consumer.
func (q *Pull) polls() bool { return q.longPoll && q.isLite() && !q.Header.Physical }

// position returns the queue and offset as the client knows them.
func (q *Pull) position() (int32, codec.QueueOffset) {
	if q.static.queue != nil {
		return q.asked.id, q.asked.offset
	}
	return q.Header.QueueID, q.requested
}

// starts is nil for most connections.
func (q *Pull) starts() *clients.Starts {
	if session := clients.SessionOf(q.Conn); session != nil {
		return session.Starts.Load()
	}
	return nil
}

// commitStart stores the end at which a clustering group begins a queue, for the member that takes the queue next.
func (q *Pull) commitStart() {
	starts, offsets, h := q.starts(), q.svc.o.Offsets, &q.Header
	if id, at := q.position(); starts == nil || !starts.BeginsGroup(q.group.Name, q.topic.Name, id, at) {
		return
	}
	if !q.longPoll || q.Mirror || h.Physical {
		return // it is no running consumer
	}
	if _, ok := offsets.Query(q.group.Name, q.topic.Name, h.QueueID); !ok && !q.svc.o.Self.IsSlave() &&
		h.QueueOffset <= q.svc.o.Store.MaxOffset(q.topic.Name, h.QueueID) {
		q.storeOffset(h.QueueOffset)
	}
}

// placeLite answers a broadcasting lite pull consumer that has no position with the offset at which it must go on. It sends
// no messages, so nothing is lost with the answer.
func (q *Pull) placeLite() (outcome pullOutcome, done bool) {
	svc, starts, group, topic := q.svc, q.starts(), q.group.Name, q.topic.Name
	id, at := q.position()
	since, limit := cmp.Or(q.Start.Since, never), at
	if !q.relayed() {
		if starts == nil || q.Forwarded != 0 || !q.mayBroadcast() {
			return outcome, false
		}
		pull, unplaced := starts.Unplaced(group, topic, id, at, q.Millis)
		switch {
		case !unplaced:
			return outcome, false
		case pull.Since != 0:
			since, limit = pull.Since, pull.Limit
		case at > 0 && !q.hasReport && q.awaitSubscription():
			return pullParked, true
		default:
			since = cmp.Or(clients.Reported(q.Conn, group, topic).LiteStart(id, pull.HeartbeatAt, q.Millis), never)
		}
	}
	peer, relayed, owed := clients.Peer{Conn: q.Conn, Forwarded: q.Forwarded}, q.relayed(), min(since, q.Millis)
	place := func(start codec.QueueOffset) codec.QueueOffset {
		if start = min(max(start, 0), limit); !relayed {
			starts.Place(group, topic, id, start, owed)
		}
		return start
	}
	if q.static.queue != nil {
		atEnd := starts != nil && clients.SessionOf(q.Conn).AtEnd(topic, id, at)
		return q.answerStart(since, func(start codec.QueueOffset) codec.QueueOffset {
			if start = place(start); atEnd { // else the offset may still be one of a deleted topic
				svc.NoteAnswer(peer, topic, id, start)
			}
			return start
		}), true
	} else if !q.MayWait {
		return pullWouldWait, true
	} else if svc.o.Store.StoreTimeOf(topic, id, at-1) >= since {
		at = svc.o.Store.OffsetByTime(topic, id, since, store.BoundaryLower)
	}
	return q.moveTo(place(at), store.GetNoMatchedMessage), true
}

// mayBroadcast is also true before the first heartbeat, for which a lite pull consumer does not wait.
func (q *Pull) mayBroadcast() bool {
	members := q.svc.o.Consumers.Get(q.group.Name)
	return members == nil || members.Broadcasting()
}

// noteNext follows the answers to a lite pull consumer.
func (q *Pull) noteNext() {
	if starts, h := q.starts(), &q.result.Header; starts != nil {
		id, _ := q.position()
		next := h.NextBeginOffset
		if q.res.SuggestSlave && h.SuggestWhichBrokerID != codec.MasterID { // it reads on there
			next = math.MaxInt64
		}
		var fetchedAt int64
		if q.res.Status == store.GetFound {
			fetchedAt = q.svc.o.Clock.Millis()
		}
		starts.NoteNext(q.group.Name, q.topic.Name, id, next, fetchedAt)
	}
}
