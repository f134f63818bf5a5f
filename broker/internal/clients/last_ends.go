package clients

import (
	"sync"

	"skylark/codec"
	"skylark/reactor"
)

// LastEnds keeps the latest query for the end of each queue. The pull that follows it arrives on another connection if the
// client has reconnected in between, or has learned of the new master. The zero value is ready to use.
type LastEnds struct {
	mu      sync.Mutex
	queries map[groupQueue]*endQuery
}

type endQuery struct {
	session   *Session
	forwarded bool
	end       codec.QueueOffset
	millis    int64
}

// reconnectMillis is longer than a client waits for a new connection.
const reconnectMillis = 5000

// Note is NoteEnd for an end that this broker has answered.
func (l *LastEnds) Note(from Peer, topic string, id int32, end codec.QueueOffset, now int64) {
	NoteEnd(from.Conn, topic, id, end)
	asked := false
	if changeStarts(from.Conn, func(st *Starts) { asked = st.endsOf(topic, id).askedAfter(0) }); !asked {
		end = -1 // a seek leads nobody back
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queries == nil {
		l.queries = map[groupQueue]*endQuery{}
	}
	*putBounded(l.queries, groupQueue{"", topic, id}) = endQuery{SessionOf(from.Conn), from.Forwarded != 0, end, now}
}

// Adopt lets a connection's first pull of a queue continue the query that it may follow. A wrong match repeats messages.
func (l *LastEnds) Adopt(c reactor.Conn, group, topic string, id int32, at codec.QueueOffset, now int64) {
	first := false
	changeStarts(c, func(st *Starts) {
		first = st.positions[groupQueue{group, topic, id}] == nil && st.endsOf(topic, id).serial == 0
	})
	if !first || at <= 0 {
		return
	}
	l.mu.Lock()
	q := l.queries[groupQueue{"", topic, id}]
	follows := q != nil && q.end == at && now-q.millis < reconnectMillis && (q.forwarded || q.session.closed.Load())
	l.mu.Unlock()
	if follows {
		NoteEnd(c, topic, id, at)
	}
}
