package clients

import (
	"strings"

	"skylark/broker/internal/stale"
	"skylark/codec"
	"skylark/reactor"
)

// Peer is the client that has sent a request.
type Peer struct {
	reactor.Conn
	// Forwarded is the request's local.ExtForwardedConn, or 0.
	Forwarded uint64
	// Slave marks a commit with which a slave passes on the progress of its consumers.
	Slave bool
}

type returnKey struct {
	groupQueue
	forwarded uint64
}

// maxReturns bounds Starts.returns, about 150 bytes each. Beyond it, an arbitrary one is forgotten.
const maxReturns = 1 << 14

// Return is what a client has done in a queue since its topic was created again.
type Return struct {
	deletedMillis int64

	// These are kept under the empty group, since their requests name none.
	Answered   stale.Span // the offsets that it has asked for
	SeekMillis int64      // of its last seek that no pull has followed, on the steady clock

	Resumed     bool              // its commits are offsets of the new topic
	LedFrom     codec.QueueOffset // its old offset
	OldCommit   codec.QueueOffset // its group's
	FirstAt     codec.QueueOffset // of the pull with which it has begun
	Chosen      bool              // FirstAt comes from a query or a seek
	Begun       bool              // it has pulled at an offset of the new topic
	Unrecorded  bool              // it has sent no heartbeat yet, which may show that it broadcasts
	FirstMillis int64             // of its first pull without a heartbeat, on the steady clock
}

// Return gives what SetReturn has kept since a deletion. The connection must have a session.
func (p Peer) Return(group, topic string, id int32, deletedMillis int64) Return {
	st := SessionOf(p.Conn).lockStarts()
	defer st.mu.Unlock()
	if r := st.returns[returnKey{groupQueue{group, topic, id}, p.Forwarded}]; r.deletedMillis == deletedMillis {
		return r
	}
	return Return{deletedMillis: deletedMillis}
}

// SetReturn keeps a changed result of Return.
func (p Peer) SetReturn(group, topic string, id int32, r Return) {
	st := SessionOf(p.Conn).lockStarts()
	defer st.mu.Unlock()
	if len(st.returns) >= maxReturns {
		evictOne(st.returns)
	}
	st.returns[returnKey{groupQueue{group, strings.Clone(topic), id}, p.Forwarded}] = r
}
