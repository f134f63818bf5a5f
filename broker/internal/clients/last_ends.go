package clients

import (
	"slices"
	"strings"
	"sync"

	"skylark/codec"
	"skylark/reactor"
)

// LastEnds keeps the recent queries for the ends of queues. The pull that follows one arrives on another connection if the
// client has reconnected in between, or has learned of the new master. The zero value is ready to use.
type LastEnds struct {
	mu      sync.Mutex
	queries []endQuery // oldest first
}

type endQuery struct {
	topic     string
	id        int32
	session   *Session
	forwarded uint64
	end       codec.QueueOffset
	millis    int64
}

// reconnectMillis is longer than a client waits for a new connection.
const reconnectMillis = 5000

const maxLastEnds = 4096

// Note is NoteEnd for an end that this broker has answered.
func (l *LastEnds) Note(from Peer, topic string, id int32, end codec.QueueOffset, now int64) {
	NoteEnd(from.Conn, topic, id, end)
	asked := false
	changeStarts(from.Conn, func(st *Starts) { asked = st.endsOf(topic, id).askedAfter(0) })
	if end <= 0 || SessionOf(from.Conn) == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expire(now)
	query := endQuery{strings.Clone(topic), id, SessionOf(from.Conn), from.Forwarded, end, now}
	if asked {
		l.queries = append(l.queries, query)
		return
	}
	l.queries = slices.DeleteFunc(l.queries, func(q endQuery) bool { // a seek leads nobody back
		return q.session == query.session && q.forwarded == query.forwarded && q.id == id && q.topic == topic
	})
}

func (l *LastEnds) expire(now int64) {
	for len(l.queries) >= maxLastEnds || len(l.queries) > 0 && now-l.queries[0].millis >= reconnectMillis {
		l.queries[0], l.queries = endQuery{}, l.queries[1:]
	}
}

// Adopt lets a connection's first pull of a queue continue the query that it may follow. A wrong match repeats messages.
func (l *LastEnds) Adopt(c reactor.Conn, group, topic string, id int32, at codec.QueueOffset, now int64) {
	first := false
	changeStarts(c, func(st *Starts) {
		first = st.positions[groupQueue{group, topic, id}] == nil && st.endsOf(topic, id).serial == 0
	})
	if !first {
		return
	}
	l.mu.Lock()
	l.expire(now)
	follows := slices.ContainsFunc(l.queries, func(q endQuery) bool {
		return q.end == at && q.id == id && q.topic == topic && (q.forwarded != 0 || q.session.closed.Load())
	})
	l.mu.Unlock()
	if follows {
		NoteEnd(c, topic, id, at)
	}
}
