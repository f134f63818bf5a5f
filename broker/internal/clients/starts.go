package clients

import (
	"cmp"
	"strings"
	"sync"

	"skylark/broker/broadcast"
	"skylark/codec"
	"skylark/reactor"
)

// Starts knows the queues in which the client on a connection would begin too late. makeRoom bounds the tables of queues.
type Starts struct {
	mu         sync.Mutex
	broadcasts map[groupTopic]subscribed
	ends       map[groupQueue]*askedEnds // that the client has asked for
	begun      map[groupQueue]bool       // the queues that a broadcasting consumer has pulled
	queries    uint64                    // counts those for an end
	positions  map[groupQueue]*position
	recorded   map[groupQueue]bool
	returns    map[returnKey]Return
	relayed    map[groupQueue]relayedStart
	forwarded  *Starts // see RelayedStarts
	forgetful  bool    // begun has been cleared

	conn        reactor.Conn // nil in RelayedStarts
	mayGrow     bool         // it may broadcast or begin a clustering group
	extraQueues int          // beyond baseQueues
	evicted     bool         // putEnds has forgotten a query
}

// subscribed is the first heartbeat of a broadcasting consumer. It will begin later queues at their ends.
type subscribed struct {
	queues int32
	millis int64
	pushes bool
	added  bool // see FirstPull
}

// starts makes them at its first call.
func (s *Session) starts() *Starts {
	if s.Starts.Load() == nil {
		s.Starts.CompareAndSwap(nil, &Starts{broadcasts: map[groupTopic]subscribed{}, ends: map[groupQueue]*askedEnds{},
			begun: map[groupQueue]bool{}, recorded: map[groupQueue]bool{}, returns: map[returnKey]Return{},
			relayed: map[groupQueue]relayedStart{}, positions: map[groupQueue]*position{}, conn: s.conn})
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

// broadcasts reports whether noteBroadcast was called for a group.
func (s *Session) broadcasts(group string) bool {
	st := s.lockStarts()
	defer st.mu.Unlock()
	for key := range st.broadcasts {
		if key.group == group {
			return true
		}
	}
	return false
}

// ExpectBroadcast prepares for the first pulls of a broadcasting consumer.
func ExpectBroadcast(c reactor.Conn) { changeStarts(c, func(st *Starts) { st.mayGrow = true }) }

// FirstPull describes a broadcasting consumer's first pull of a queue on a connection.
type FirstPull struct {
	// HeartbeatAt is the time in ms of the first heartbeat of a consumer that starts at the end, or 0.
	HeartbeatAt int64
	// AtEnd says that it pulls at an end that it has asked for, and NewQueue that the queue is younger than the heartbeat.
	AtEnd, NewQueue bool
	// Added says that it has subscribed to the topic while it was running.
	Added bool
	// From is where it has begun. That is before the pull only if Unchecked says that it was served before its heartbeat.
	From      codec.QueueOffset
	Unchecked bool
	// Horizon is the earliest time in ms to which a report can lead it back. It stays the same while the pull is repeated.
	Horizon int64
	// FirstAt is the time in ms at which the pull first came.
	FirstAt int64
	// MayHaveBegun says that the broker may have forgotten an earlier pull.
	MayHaveBegun bool
}

// First describes a pull, unless the consumer has begun the queue. For a static topic, id and at are the logical ones.
func (st *Starts) First(group, topic string, id int32, at codec.QueueOffset, now int64) (_ FirstPull, ok bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	queue := groupQueue{group, topic, id}
	if st.mayGrow = true; st.begun[queue] || !st.makeRoom(len(st.begun), queue) {
		return FirstPull{}, false
	}
	ends, s := st.endsOf(topic, id), st.broadcasts[groupTopic{group, topic}]
	if !s.pushes { // it may choose its offsets
		s.millis = 0
	}
	p := putBounded(st, st.positions, queue)
	p.firstPullAt, at = cmp.Or(p.firstPullAt, now), min(at, cmp.Or(p.unchecked, at))
	return FirstPull{HeartbeatAt: s.millis, AtEnd: ends.include(at) || ends.remote, NewQueue: id >= s.queues, Added: s.added,
		From: at, Unchecked: p.unchecked > 0, Horizon: p.firstPullAt - maxDiscoveryMillis, FirstAt: p.firstPullAt,
		MayHaveBegun: st.forgetful}, true
}

// NoteUnchecked records a pull of a group that has sent no heartbeat, in case it is the first one of a new broadcaster.
func NoteUnchecked(c reactor.Conn, group, topic string, id int32, at codec.QueueOffset, now int64) {
	changeStarts(c, func(st *Starts) {
		st.mayGrow = true
		p := putBounded(st, st.positions, groupQueue{group, topic, id})
		if p.firstPullAt == 0 {
			p.firstPullAt, p.unchecked = now, at
		}
	})
}

// AtEnd is FirstPull.AtEnd for a client whose start is kept in RelayedStarts.
func (s *Session) AtEnd(topic string, id int32, at codec.QueueOffset) bool {
	st := s.lockStarts()
	defer st.mu.Unlock()
	return st.endsOf(topic, id).include(at)
}

// Begun ends First for a queue.
func (st *Starts) Begun(group, topic string, id int32, now int64) {
	st.mu.Lock()
	defer st.mu.Unlock()
	queue := groupQueue{group, topic, id}
	st.begun[queue], putBounded(st, st.positions, queue).begunAt = true, now
}

// Settled reports whether Begun was called settleMillis ago. With last, it does not do so again.
func (st *Starts) Settled(group, topic string, id int32, now int64, last bool) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	p := st.positions[groupQueue{group, topic, id}]
	settled := p != nil && p.begunAt != 0 && now-p.begunAt > settleMillis
	if settled && last {
		p.begunAt = 0
	}
	return settled
}

// begunQueues returns the queues of a topic for which Begun was called, each with whether Settled has yet to report that.
func begunQueues(c reactor.Conn, group, topic string) map[int32]bool {
	settling := map[int32]bool{}
	changeStarts(c, func(st *Starts) {
		for queue := range st.begun {
			if queue.group == group && queue.topic == topic {
				p := st.positions[queue]
				settling[queue.id] = p != nil && p.begunAt != 0
			}
		}
	})
	return settling
}

// pulledTopics returns the topics in which a broadcasting consumer has been served on a connection.
func pulledTopics(c reactor.Conn, group string) map[string]bool {
	topics := map[string]bool{}
	changeStarts(c, func(st *Starts) {
		for queue, p := range st.positions {
			if queue.group == group && (p.hasNext || st.begun[queue]) {
				topics[queue.topic] = true
			}
		}
	})
	return topics
}

// Recorded reports whether the consumer is on record as a reader of a physical queue, or no more can be noted.
func (st *Starts) Recorded(group, topic string, id int32) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	queue := groupQueue{group, topic, id}
	return st.recorded[queue] || !st.makeRoom(len(st.recorded), queue)
}

// NoteRecorded follows a call of Recorded that returned false.
func (st *Starts) NoteRecorded(group, topic string, id int32) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.recorded[groupQueue{group, topic, id}] = true
}
