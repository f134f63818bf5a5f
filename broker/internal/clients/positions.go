package clients

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"skylark/broker/conn"
	"skylark/codec"
	"skylark/reactor"
)

// A lite pull consumer stores no offset in a queue until it has consumed a message there. Meanwhile it asks for the queue's
// end whenever it takes the queue, and again before each pull until one is answered. The broker keeps its position for it.

// askedEnds describes a connection's queries about a queue. They name no group, and several can share the connection.
type askedEnds struct {
	first, previous, last codec.QueueOffset
	serial                uint64 // of the last query for the end
	remote                bool   // its answer is unknown here
	// A seek asks for the first offset, and then for the end.
	seeking, sought bool
	searched        bool // it has asked for the offset at a time
}

func (e askedEnds) include(at codec.QueueOffset) bool { return e.first <= at && at <= e.last }

// askedAfter reports whether the end was asked for after another query, and not by a seek.
func (e askedEnds) askedAfter(serial uint64) bool { return e.serial > serial && !e.sought }

// position is where a consumer stands in a queue.
type position struct {
	subscribes  bool              // it began without an offset, and did not pick the queue itself
	firstPullAt int64             // ms
	begunAt     int64             // ms; see Settled
	noOffset    bool              // its clustering group has none
	pullers     []uint64          // the Peer.Forwarded of the last calls of NotePulled
	unchecked   codec.QueueOffset // see NoteUnchecked, or 0
	hasNext     bool
	next        codec.QueueOffset // from the last answer
	// owedSince is the time in ms of the first message that it may not have stored an offset for, or 0.
	owedSince int64
	// fresh keeps owedSince at its start, since it drops what it has fetched if it loses the queue.
	fresh     bool
	fetchedAt int64  // ms, of its first messages
	emptyAt   int64  // ms, when it last found the queue empty before that
	answered  uint64 // the last query before the last answer
	// served and forwarded are the last queries that a pull has followed. A pull may be served after all, so they are apart.
	served, forwarded uint64
	asked             bool  // for its start, by a former master
	start             Start // of the pull that is being forwarded
}

// settleMillis is how long after its first messages a consumer that still pulls is taken to have stored an offset.
const settleMillis = 120_000

// follow notes a pull at an offset that the consumer has from an answer, its file or a seek.
func (p *position) follow(e askedEnds, now int64) {
	if p.begin(now); e.sought && e.serial > p.served || p.fetchedAt > 0 && now-p.fetchedAt > settleMillis {
		p.fresh = false
	}
	if p.served = e.serial; !p.fresh {
		p.owedSince = now
	}
}

// begin notes the time from which a consumer is served, unless it has begun.
func (p *position) begin(since int64) {
	if p.owedSince == 0 {
		p.owedSince, p.fresh = since, true
	}
}

// forgetGroup lets a consumer that starts again on a connection begin anew.
func (st *Starts) forgetGroup(group string) {
	maps.DeleteFunc(st.positions, func(q groupQueue, _ *position) bool { return q.group == group })
	maps.DeleteFunc(st.begun, func(q groupQueue, _ bool) bool { return q.group == group })
	maps.DeleteFunc(st.relayed, func(q groupQueue, _ relayedStart) bool { return q.group == group })
	maps.DeleteFunc(st.broadcasts, func(t groupTopic, _ subscribed) bool { return t.group == group })
}

func (st *Starts) endsOf(topic string, id int32) askedEnds {
	if e := st.ends[groupQueue{"", topic, id}]; e != nil {
		return *e
	} else if st.evicted { // it may have asked, so any first pull counts as one at the end
		return askedEnds{serial: 1, remote: true}
	}
	return askedEnds{}
}

func changeStarts(c reactor.Conn, change func(*Starts)) {
	if s := SessionOf(c); s != nil {
		st := s.lockStarts()
		defer st.mu.Unlock()
		change(st)
	}
}

// NoteEnd records that a client has asked for the end of a queue, as a consumer does that has no offset there. The end is
// negative if another broker answers.
func NoteEnd(c reactor.Conn, topic string, id int32, end codec.QueueOffset) {
	changeStarts(c, func(st *Starts) {
		st.queries++
		e := st.putEnds(topic, id)
		if e.serial, e.sought, e.seeking, e.remote = st.queries, e.seeking, false, end < 0; end >= 0 {
			e.first, e.previous, e.last = min(cmp.Or(e.first, end), end), e.last, end
		}
	})
}

// NoteFirstOffset records that a client has asked for the first offset of a queue.
func NoteFirstOffset(c reactor.Conn, topic string, id int32) {
	changeStarts(c, func(st *Starts) { st.putEnds(topic, id).seeking = true })
}

// NoteSearch records that a client has asked for the offset at a time.
func NoteSearch(c reactor.Conn, topic string, id int32) {
	changeStarts(c, func(st *Starts) { st.putEnds(topic, id).searched = true })
}

// NoteNoOffset records that a client was told that its group has no offset in a queue.
func NoteNoOffset(c reactor.Conn, group, topic string, id int32) {
	changeStarts(c, func(st *Starts) {
		st.mayGrow = true
		putBounded(st, st.positions, groupQueue{group, topic, id}).noOffset = true
	})
}

// maxPullers bounds the members that a former master forwards to one queue. Several pull it until their rebalances agree.
const maxPullers = 16

// NotePulled records that the start of a clustering member that has consumed nothing has been checked.
func NotePulled(from Peer, group, topic string, id int32) {
	changeStarts(from.Conn, func(st *Starts) {
		st.mayGrow = true
		p := putBounded(st, st.positions, groupQueue{group, topic, id})
		p.pullers = append(p.pullers[max(len(p.pullers)-maxPullers+1, 0):], from.Forwarded)
	})
}

// Pulled reports whether NotePulled was called for this client.
func Pulled(from Peer, group, topic string, id int32) (pulled bool) {
	changeStarts(from.Conn, func(st *Starts) {
		p := st.positions[groupQueue{group, topic, id}]
		pulled = p != nil && slices.Contains(p.pullers, from.Forwarded)
	})
	return pulled
}

// PushesFromEnd reports whether a member is a clustering push consumer that starts at the end.
func PushesFromEnd(members *conn.Consumers, c reactor.Conn) bool {
	_, from := members.Type()
	return !members.Broadcasting() && StartsAtEnd(from) && members.Pushes() && !members.BroadcastsOn(c)
}

// BeginsGroup reports, once, that a consumer has chosen a pull's offset because its clustering group has none. atEnd tells
// the queue's end from a timestamp. A seek, or an offset that it has not asked for, is the application's choice.
func (st *Starts) BeginsGroup(group, topic string, id int32, at codec.QueueOffset) (begins, atEnd bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	p := st.positions[groupQueue{group, topic, id}]
	if p == nil || !p.noOffset {
		return false, false
	}
	e := st.endsOf(topic, id)
	p.noOffset, atEnd = false, e.askedAfter(0) && e.include(at)
	return atEnd || e.searched && !e.sought, atEnd
}

// LitePull describes a pull at an end that a lite pull consumer has just asked for.
type LitePull struct {
	// Limit is the highest offset at which it may go on.
	Limit codec.QueueOffset
	// Since is the time in ms from which it is owed the messages. If it is 0, only the consumer knows.
	Since int64
	// HeartbeatAt is the time in ms at which it subscribed on this connection, or 0.
	HeartbeatAt int64
	// FirstAt is the time in ms of its first such pull.
	FirstAt int64
}

// Unplaced describes a pull of a lite pull consumer that has no position. That lasts until Place.
func (st *Starts) Unplaced(group, topic string, id int32, at codec.QueueOffset, now int64) (_ LitePull, ok bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.mayGrow = true
	p, e := putBounded(st, st.positions, groupQueue{group, topic, id}), st.endsOf(topic, id)
	atEnd := at == e.last || at == e.previous || !p.hasNext && e.include(at) || e.remote && e.serial > p.forwarded
	// A pull that the consumer has given up can be served after its next query. It is then ahead of every answer.
	asked := e.askedAfter(p.served) || e.askedAfter(0) && p.hasNext && at > p.next
	if !asked || !atEnd {
		p.follow(e, now)
		return LitePull{}, false
	}
	p.firstPullAt = cmp.Or(p.firstPullAt, now)
	pull := LitePull{at, p.owedSince, st.broadcasts[groupTopic{group, topic}].millis, p.firstPullAt}
	if p.hasNext {
		// A query during a long poll comes from another part of the process.
		if pull.Limit = min(at, p.next); !p.fresh || e.serial <= p.answered {
			pull.Since = math.MaxInt64
		}
	}
	return pull, true
}

// Place records the offset with which an unplaced pull is answered.
func (st *Starts) Place(group, topic string, id int32, next codec.QueueOffset, since int64, subscribes bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	p := putBounded(st, st.positions, groupQueue{group, topic, id})
	p.begin(since)
	p.served, p.next, p.hasNext, p.subscribes = st.queries, next, true, p.subscribes || subscribes
}

// RenewalMillis is how far IdleSince stays behind the last pull that found nothing.
const RenewalMillis = 3_600_000

// IdleSince returns from when on, in ms, a consumer without an offset is owed messages, or 0 if it has an offset. known is
// false if the connection shows neither.
func (st *Starts) IdleSince(group, topic string, id int32) (since int64, known bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	p := putBounded(st, st.positions, groupQueue{group, topic, id})
	if p.fresh {
		return max(p.owedSince, p.emptyAt-RenewalMillis), p.subscribes
	}
	return 0, p.owedSince > 0
}

// NoteNext records the offset and the code with which any pull is answered.
func (st *Starts) NoteNext(group, topic string, id int32, next codec.QueueOffset, code int, now int64) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if p := st.positions[groupQueue{group, topic, id}]; p != nil {
		switch p.next, p.hasNext, p.answered = next, true, st.queries; {
		case p.fetchedAt > 0:
		case code == codec.RespSuccess:
			p.fetchedAt = now
		case code == codec.RespPullNotFound:
			p.emptyAt = now
		}
	}
}
