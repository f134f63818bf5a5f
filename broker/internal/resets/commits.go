package resets

import (
	"hash/maphash"
	"net/netip"
	"sync"

	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/clock"
)

const (
	// pollMillis is how long a lite pull consumer is given to finish what it has polled. Its old commits look like the end of
	// the replay, so a longer time would hold up real progress.
	pollMillis = 30_000
	// probeMillis covers two rounds of a lite pull consumer's commits, and is shorter than the timeout of its pulls.
	probeMillis = 15_000
	// shareMillis is how often the replicas hear that a reset goes on.
	shareMillis = 60_000
)

// span has the offsets that a group's consumers may have had at a reset, from the committed one to the fetched one.
type span struct {
	From codec.QueueOffset `json:"from"`
	To   codec.QueueOffset `json:"to"`
}

// Gate makes a commit and its check atomic with Assign. Several queues share one. It is locked before Table.mu.
type Gate struct {
	mu      sync.RWMutex
	version uint64   // of the table after the last Assign
	_       [32]byte // fills a cache line
}

var gateSeed = maphash.MakeSeed()

func (t *Table) gate(q pop.GroupQueue) *Gate {
	hash := 31*maphash.String(gateSeed, q.Group) + maphash.String(gateSeed, q.Topic) + uint64(q.QueueID)
	return &t.gates[hash%uint64(len(t.gates))]
}

// Enter keeps a queue from being reset until Leave.
func (t *Table) Enter(q pop.GroupQueue) *Gate {
	g := t.gate(q)
	g.mu.RLock()
	return g
}

// Leave ends Enter.
func (g *Gate) Leave() { g.mu.RUnlock() }

// Version counts the finished calls of Assign.
func (t *Table) Version() uint64 { return t.version.Load() }

// ResetSince reports whether one of the gate's queues was reset after a call of Version.
func (g *Gate) ResetSince(version uint64) bool { return g.version > version }

// held returns the reset of whichever member holds a queue, heard or not, or nil. The caller holds mu.
func (t *Table) held(q pop.GroupQueue) *reset {
	who := reader{GroupQueue: q}
	if r := t.pending[who]; r != nil && t.counts(who, r) {
		return r
	}
	return nil
}

// oldOffsets is called before a reset. The caller holds mu.
func (t *Table) oldOffsets(q pop.GroupQueue) span {
	committed, _ := t.offsets.Query(q.Group, q.Topic, q.QueueID)
	fetched, _ := t.offsets.QueryPull(q.Group, q.Topic, q.QueueID)
	if r := t.held(q); r != nil { // the group's offset is that of the last reset, not a consumer's
		return span{r.Old.From, max(r.Old.To, r.ledFrom, fetched)}
	}
	return span{committed, max(committed, fetched)}
}

// Undoes reports whether a commit may date from before its sender followed a reset. A pull at the new offset does not rule
// that out: a lite pull consumer commits its old offset until the application polls the new messages. The first commit that
// moves the group ends the doubt. If ask is true, only the sender can tell, and its answer must go to NotePolled.
func (t *Table) Undoes(q pop.GroupQueue, c Client, at codec.QueueOffset, oneway bool) (undoes, ask bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.held(q)
	fetched, _ := t.offsets.QueryPull(q.Group, q.Topic, q.QueueID)
	if r != nil && r.Lite != nil && c.ID != "" && (*r.Lite == c.ID || *r.Lite == "") && r.ledLite != c.Remote {
		r.ledLite, r.polled = c.Remote, false // it has reconnected
	}
	if r == nil {
		return false, false
	}
	undoes, ask = t.undoes(q, r, c, at, fetched, oneway)
	if !undoes && r.Heard && r.target() < at && at < r.At { // the group moves, but its offset here stays
		t.set(reader{GroupQueue: q}, nil)
	}
	return undoes, ask
}

func (t *Table) undoes(q pop.GroupQueue, r *reset, c Client, at, fetched codec.QueueOffset, oneway bool) (undoes, ask bool) {
	switch {
	case !r.Heard: // the push consumers of Java 4 and Go follow an answer only after 10 s
		return r.tells == 0 || r.tells < maxTells && !c.Tool, false
	case !oneway && c.Remote != r.ledLite, at == r.target(), at < r.Old.From, at > r.Old.To:
		return false, false
	case at < r.target(), at > fetched:
		if c.Remote == r.ledLite && at > fetched {
			t.prolong(q, r)
		}
		return true, false
	case c.Remote != r.ledLite:
		return r.Lite != nil && c.ID == "", false // its heartbeat will show who it is
	}
	doubtful := !r.polled || clock.Steady(t.clock)-r.since < pollMillis
	return doubtful, doubtful
}

// NotePolled records whether a lite pull consumer has polled what it has fetched again.
func (t *Table) NotePolled(q pop.GroupQueue, remote netip.AddrPort, polled bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.held(q); r != nil && r.Heard && r.ledLite == remote {
		if r.polled = polled; !polled {
			t.prolong(q, r)
		}
	}
}

// Probe says how to serve a lite pull consumer that cannot tell what it has polled. After a whole short replay, its next
// commit would be its old one. So it gets one message, and the others wait a while for the commit of that one. The caller
// reports the one message to NoteProbe.
func (t *Table) Probe(q pop.GroupQueue, remote netip.AddrPort, from codec.QueueOffset) (one, wait bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch r := t.held(q); {
	case r == nil || !r.Heard || r.ledLite != remote || r.target()+1 >= r.Old.From:
		return false, false
	case r.probe == nil || from < r.probe.next:
		return true, false
	default:
		return false, clock.Steady(t.clock)-r.probe.sent < probeMillis
	}
}

// probe is the first message of a replay.
type probe struct {
	next codec.QueueOffset
	sent int64 // steady ms
}

// NoteProbe records that the first message of a replay is being sent, and the offset after it.
func (t *Table) NoteProbe(q pop.GroupQueue, next codec.QueueOffset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.held(q); r != nil {
		r.probe = &probe{next, clock.Steady(t.clock)}
	}
}

// prolong keeps a reset whose replay is not finished from expiring, here and on the replicas. The caller holds mu.
func (t *Table) prolong(q pop.GroupQueue, r *reset) {
	if r.since, r.polled = clock.Steady(t.clock), false; r.shared == 0 || r.since-r.shared >= shareMillis {
		r.shared = r.since
		t.set(reader{GroupQueue: q}, r)
	}
}
