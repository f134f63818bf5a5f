package consume

import (
	"cmp"
	"math"

	"skylark/broker/internal/clients"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/stale"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/shared/queuestart"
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

// NoteEnd records the answer to a query for the end of a queue.
func (svc *Service) NoteEnd(from clients.Peer, topic string, id int32, end codec.QueueOffset) {
	svc.lastEnds.Note(from, topic, id, end, svc.o.Clock.Millis())
}

// groupStart is where a clustering group begins a queue. No member that has found no offset may begin later.
type groupStart struct {
	at      codec.QueueOffset // the pull's own offset, unless the group has an offset or is owed messages
	stored  bool              // at is the group's offset
	unknown bool              // the pull would have to wait to find it
}

// groupStart reads the group's offset last, because another broker's answer stores offset 0 and then ends the debt.
func (q *Pull) groupStart() groupStart {
	o, h := &q.svc.o, &q.Header
	start := groupStart{at: h.QueueOffset, unknown: o.MayOwe(q.group.Name, q.topic.Name)}
	if start.unknown && q.MayWait {
		if from, owed := o.OwedFrom(q.group.Name, q.topic.Name, h.QueueID); owed {
			start.at = from
		}
		start.unknown = false
	}
	if at, ok := o.Offsets.Query(q.group.Name, q.topic.Name, h.QueueID); ok {
		return groupStart{at: at, stored: true}
	}
	return start
}

// commitStart stores the end at which a clustering group begins a queue, for the member that takes the queue next. A group
// that is owed earlier messages than those at the end or at its timestamp is reset to them, which reaches its consumer even
// if an answer is lost. If the group has got an offset since the consumer's query, a push consumer goes on there.
func (q *Pull) commitStart() (outcome pullOutcome, done bool) {
	starts, o, h, group, topic := q.starts(), &q.svc.o, &q.Header, q.group.Name, q.topic.Name
	if starts == nil {
		return outcome, false
	}
	id, at := q.position()
	begins, atEnd := starts.BeginsGroup(group, topic, id, at)
	if !begins || !atEnd && q.inEarlierSegment() || !q.runsAtMaster() ||
		h.QueueOffset > o.Store.NextOffset(topic, h.QueueID) {
		return outcome, false
	}
	start, queue := q.groupStart(), pop.GroupQueue{Topic: topic, Group: group, QueueID: h.QueueID}
	late := start.at < h.QueueOffset
	resets := late && (!start.stored || start.at == 0)
	switch {
	case late && start.stored && q.bringsNoOffset():
		clients.NoteNoOffset(q.Conn, group, topic, id) // the answer can be lost
		return q.goBackTo(start.at), true
	case start.unknown || resets && !q.MayWait:
		clients.NoteNoOffset(q.Conn, group, topic, id) // for the next run of this pull
		return pullWouldWait, true
	case resets && o.Resets.Assign(queue, start.at, nil, o.Consumers.Get(group)) == nil:
	case atEnd && !start.stored:
		q.storeOffset(h.QueueOffset) // it also logs that the table is full
	}
	return outcome, false
}

// resumeStart leads back a clustering push consumer that may have found the end on another connection, for example before a
// failover. It may hold earlier messages, which a reset would make it drop. So only its pull is moved, and no offset is
// stored. An answer can be lost, so the queue counts as begun only when a pull needs no correction.
func (q *Pull) resumeStart() (outcome pullOutcome, done bool) {
	o, h, group, topic := &q.svc.o, &q.Header, q.group.Name, q.topic.Name
	if !q.bringsNoOffset() {
		return outcome, false
	} else if at, ok := o.Offsets.Query(group, topic, h.QueueID); ok && at != 0 {
		return outcome, false // clients also leave out their offsets at a broker that they take for a slave
	}
	id, _ := q.position()
	peer := clients.Peer{Conn: q.Conn, Forwarded: q.Forwarded}
	if clients.Pulled(peer, group, topic, id) {
		return outcome, false
	}
	if h.QueueOffset <= o.Store.NextOffset(topic, h.QueueID) { // the end may be an old master's
		if start := q.groupStart(); start.unknown {
			return pullWouldWait, true
		} else if start.at < h.QueueOffset {
			return q.goBackTo(start.at), true
		}
	}
	clients.NotePulled(peer, group, topic, id)
	return outcome, false
}

// goBackTo answers with an earlier offset, at which the consumer goes on without dropping the messages that it holds.
func (q *Pull) goBackTo(at codec.QueueOffset) pullOutcome {
	q.refused = true
	return q.moveTo(at, store.GetNoMatchedMessage)
}

// bringsNoOffset reports whether a pull at the master comes from a clustering push consumer that starts at the end, and
// has no offset to commit.
func (q *Pull) bringsNoOffset() bool {
	if q.bringsOffset || q.isLite() || q.relayed() || q.inEarlierSegment() || codec.IsRetryTopic(q.topic.Name) {
		return false
	}
	members := q.svc.o.Consumers.Get(q.group.Name)
	return q.runsAtMaster() && (q.Begins || members != nil && clients.PushesFromEnd(members, q.Conn))
}

// runsAtMaster reports whether the pull is that of a running consumer, and this broker the master.
func (q *Pull) runsAtMaster() bool {
	return q.longPoll && !q.Mirror && !q.Header.Physical && !q.svc.o.Self.IsSlave()
}

// inEarlierSegment reports whether the pull reads a part of a static topic's queue that holds no offsets.
func (q *Pull) inEarlierSegment() bool {
	return q.static.queue != nil && q.static.segment() != q.static.queue.Last()
}

// placeLite answers a broadcasting lite pull consumer that has no position with the offset at which it must go on. It sends
// no messages, so nothing is lost with the answer.
func (q *Pull) placeLite() (outcome pullOutcome, done bool) {
	svc, starts, group, topic := q.svc, q.starts(), q.group.Name, q.topic.Name
	id, at := q.position()
	since, limit, subscribes, firstAt := cmp.Or(q.Start.Since, never), at, q.Start.Subscribes, q.Millis
	if !q.relayed() {
		if clients.SessionOf(q.Conn) == nil || q.Forwarded != 0 || !q.mayBroadcast() {
			return outcome, false
		}
		svc.lastEnds.Adopt(q.Conn, group, topic, id, at, q.Millis)
		starts = q.starts() // Adopt has made them
		pull, unplaced := starts.Unplaced(group, topic, id, at, q.Millis)
		switch {
		case !unplaced:
			return pullWouldWait, !q.updateIdle(starts)
		case pull.Since != 0:
			since, limit = pull.Since, pull.Limit
		default:
			r, outcome, done := q.report()
			if done {
				return outcome, true
			}
			if start := r.LiteStart(id, pull.HeartbeatAt, pull.FirstAt); start > 0 {
				since, subscribes, firstAt = min(start, pull.FirstAt), true, pull.FirstAt
			} else if pull.FirstAt < q.Millis && r.Stored[id] <= 0 { // it may have asked for the end again after a refusal
				since = pull.FirstAt
			}
		}
	}
	if subscribes {
		if since, outcome, done = q.resumeIdle(since, firstAt); done {
			return outcome, true
		}
	}
	peer, relayed, owed := clients.Peer{Conn: q.Conn, Forwarded: q.Forwarded}, q.relayed(), min(since, q.Millis)
	place := func(start codec.QueueOffset) codec.QueueOffset {
		if start = min(max(start, 0), limit); !relayed {
			starts.Place(group, topic, id, start, owed, subscribes)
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
	} else if queuestart.StoredBy(svc.o.Store, topic, id, at-1) >= since {
		var err error
		if at, err = queuestart.Since(svc.o.Store, topic, id, since); err != nil {
			_, outcome = q.refuseWith(refusal.Wrap(codec.RespSystemError, err))
			return outcome, true
		}
	}
	return q.moveTo(place(at), store.GetNoMatchedMessage), true
}

// inheritedMillis bounds what a push consumer gets of an added queue if it has its client id from another host. A lite pull
// consumer cannot be told from that, since it stores an offset only after a message.
const inheritedMillis = 3_600_000

// idleSince returns from when on, in ms, the sender of a pull is owed a queue that has given it nothing so far, or 0. What a
// broker that has not answered may know of it counts only if the pull may wait.
func (q *Pull) idleSince() int64 {
	since, toAll := q.svc.o.Stale.OwedSince(q.reader()), int64(0)
	if q.MayWait {
		toAll = q.svc.o.OwedToAll(q.topic.Name)
	}
	if since == 0 || toAll != 0 || q.isLite() || !clients.Reported(q.Conn, q.group.Name, q.topic.Name).LacksFile {
		return cmp.Or(since, toAll)
	}
	return max(since, q.Millis-inheritedMillis)
}

// reader has no client id before the first heartbeat.
func (q *Pull) reader() stale.Reader {
	r := stale.Reader{Group: q.group.Name, Topic: q.topic.Name, ClientID: string(q.Header.ProxyForwardClientID)}
	if s := clients.SessionOf(q.Conn); s != nil && q.Forwarded == 0 && s.ClientID.Load() != nil {
		r.ClientID = *s.ClientID.Load()
	}
	r.QueueID, _ = q.position()
	r.ClientID = r.ClientID[:min(len(r.ClientID), maxClientIDBytes)]
	return r
}

// resumeIdle moves a consumer's start back to that of its last run, if the queue gave it nothing then.
func (q *Pull) resumeIdle(since, firstPullAt int64) (_ int64, outcome pullOutcome, done bool) {
	r, table := q.reader(), q.svc.o.Stale
	switch earlier := q.idleSince(); {
	case r.ClientID == "" && q.Millis-firstPullAt < clients.HeartbeatWaitMillis:
		_, outcome = q.refuse(codec.RespSubscriptionNotExist, awaitsHeartbeat, 0)
		return since, outcome, true
	case r.ClientID != "" && earlier != 0 && earlier <= since:
		since = earlier
	case !q.MayWait:
		return since, pullWouldWait, true
	case r.ClientID == "": // it may be any of them
		since = min(since, cmp.Or(table.EarliestIdle(r), never), cmp.Or(earlier, never))
	case q.svc.o.Self.ServesAsMaster():
		table.SetIdle(r, since)
	}
	return since, outcome, false
}

// updateIdle records an idle consumer whose heartbeat came late, and forgets one that has stored an offset. It returns
// false if it would have to wait.
func (q *Pull) updateIdle(starts *clients.Starts) bool {
	id, _ := q.position()
	since, known := starts.IdleSince(q.group.Name, q.topic.Name, id)
	if !known || !q.svc.o.Self.ServesAsMaster() {
		return true
	}
	r := q.reader()
	kept := q.svc.o.Stale.IdleSince(r) // it is renewed so that a full table forgets the consumers that have gone
	if r.ClientID == "" || (kept == 0) == (since == 0) && since-kept < clients.RenewalMillis {
		return true
	} else if q.MayWait {
		q.svc.o.Stale.SetIdle(r, since)
	}
	return q.MayWait
}

// mayBroadcast is also true before the first heartbeat, for which a lite pull consumer does not wait.
func (q *Pull) mayBroadcast() bool {
	members := q.svc.o.Consumers.Get(q.group.Name)
	return members == nil || members.BroadcastsOn(q.Conn)
}

// noteNext follows the answers to a lite pull consumer.
func (q *Pull) noteNext(code int) {
	if starts, h := q.starts(), &q.result.Header; starts != nil {
		id, _ := q.position()
		next := h.NextBeginOffset
		if q.res.SuggestSlave && h.SuggestWhichBrokerID != codec.MasterID { // it reads on there
			next = math.MaxInt64
		}
		starts.NoteNext(q.group.Name, q.topic.Name, id, next, code, q.svc.o.Clock.Millis())
	}
}
