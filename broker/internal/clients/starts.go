package clients

import (
	"cmp"
	"strings"
	"sync"

	"skylark/broker/broadcast"
	"skylark/codec"
	"skylark/reactor"
)

// Starts knows the queues in which the client on a connection would begin too late. Each table but returns has at most
// maxStarts entries.
type Starts struct {
	mu         sync.Mutex
	broadcasts map[groupTopic]subscribed
	ends       map[groupQueue]askedEnds // that the client has asked for
	begun      map[groupQueue]bool      // the queues that a broadcasting consumer has pulled
	returns    map[returnKey]Return
}

// maxStarts allows for the logical and the physical number of each queue.
const maxStarts = 2 * broadcast.MaxQueues

// askedEnds are the first and the last answer about a queue. Several groups can share a connection.
type askedEnds struct{ first, last codec.QueueOffset }

// subscribed is the first heartbeat of a broadcasting consumer. It will begin later queues at their ends.
type subscribed struct {
	queues int32
	millis int64
}

// starts makes them at its first call.
func (s *Session) starts() *Starts {
	if s.Starts.Load() == nil {
		s.Starts.CompareAndSwap(nil, &Starts{broadcasts: map[groupTopic]subscribed{}, ends: map[groupQueue]askedEnds{},
			begun: map[groupQueue]bool{}, returns: map[returnKey]Return{}})
	}
	return s.Starts.Load()
}

func (s *Session) lockStarts() *Starts {
	st := s.starts()
	st.mu.Lock()
	return st
}

func (s *Session) noteBroadcast(group, topic string, when subscribed) {
	st := s.lockStarts()
	defer st.mu.Unlock()
	if _, ok := st.broadcasts[groupTopic{group, topic}]; !ok && len(st.broadcasts) < broadcast.MaxQueues &&
		len(topic) <= codec.MaxRetryTopicLength {
		st.broadcasts[groupTopic{strings.Clone(group), strings.Clone(topic)}] = when
	}
}

// NoteEnd records that a client has asked for the end of a queue, as a consumer does that has no offset there.
func NoteEnd(c reactor.Conn, topic string, id int32, end codec.QueueOffset) {
	if s := SessionOf(c); s != nil && end > 0 {
		st := s.lockStarts()
		defer st.mu.Unlock()
		if len(st.ends) < maxStarts {
			queue := groupQueue{"", strings.Clone(topic), id}
			st.ends[queue] = askedEnds{min(cmp.Or(st.ends[queue].first, end), end), end}
		}
	}
}

// FirstBroadcast describes a broadcasting consumer's pull, unless it has begun the queue. subscribedAt is 0, or the
// time in ms of a heartbeat that came before the queue. atEnd means that the client has no offset of its own.
func (st *Starts) FirstBroadcast(group, topic string, id int32, at codec.QueueOffset,
) (subscribedAt int64, atEnd, first bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if s := st.broadcasts[groupTopic{group, topic}]; id >= s.queues {
		subscribedAt = s.millis
	}
	return subscribedAt, at <= st.ends[groupQueue{"", topic, id}].last,
		!st.begun[groupQueue{group, topic, id}] && len(st.begun) < maxStarts
}

// LogicalID keeps a static topic's logical queue apart from the physical one of the same number.
func LogicalID(id int32) int32 { return ^id }

// FirstStatic is FirstBroadcast for a logical queue. heartbeatAt is the time in ms of the first heartbeat of a consumer that
// starts at the end, or 0. atEnd means that it pulls at an end that it has asked this broker for.
func (st *Starts) FirstStatic(group, topic string, id int32, at codec.QueueOffset) (heartbeatAt int64, atEnd, first bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	ends := st.ends[groupQueue{"", topic, id}]
	return st.broadcasts[groupTopic{group, topic}].millis, at > 0 && ends.first <= at && at <= ends.last,
		!st.begun[groupQueue{group, topic, id}] && len(st.begun) < maxStarts
}

// Begun ends FirstBroadcast and FirstStatic for a queue.
func (st *Starts) Begun(group, topic string, id int32) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.begun[groupQueue{group, topic, id}] = true
}
