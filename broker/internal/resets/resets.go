// Package resets brings offset resets to pulling consumers, which keep their own positions and would undo them.
// A consumer is owed a reset until one of its pulls shows that it has heard of it. The offset table's mark cannot promise
// that, because the first pull or pop of any member takes it.
package resets

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/broker/conn"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/nested"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

const (
	// waitMillis is how long running consumers have to pull. One that comes later has started anew, or has read elsewhere.
	waitMillis = 10 * 60_000
	// latecomers stands for the broadcasting members that the broker did not know at a reset, as after a reconnect or a
	// handover. They have lateMillis to show up.
	latecomers, lateMillis = "*", 60_000
	// maxTells is how often a reader is told, since its pulls may time out. A client without a heartbeat is told only once on
	// a connection, as RocketMQ does.
	maxTells = 10
	// maxPending bounds the entries for broadcasting members. The offset table bounds the others.
	maxPending = 1 << 18
	// keyFormat takes the fields of a reader.
	keyFormat = "%q %q %d %q"
)

// reader is a broadcasting member in a queue or, without a client id, whichever member holds the queue.
type reader struct {
	pop.GroupQueue
	clientID string
}

func (r reader) key() string { return fmt.Sprintf(keyFormat, r.Topic, r.Group, r.QueueID, r.clientID) }

// Client is the sender of a pull or a commit.
type Client struct {
	// ID is empty until its heartbeat has come.
	ID         string
	Broadcasts bool
	// Forwarded says that its heartbeats go to a former master.
	Forwarded bool
	// Tool marks a commit that seems to come from no consumer.
	Tool bool
	// Lite marks the pull of a lite pull consumer.
	Lite   bool
	Remote netip.AddrPort
}

// reset counts until it expires, and only while the group's offset is At. Its exported fields never change.
type reset struct {
	At codec.QueueOffset `json:"offset"`
	// Logical is where the consumers go on, if that lies before the last move of a static topic's queue.
	Logical *codec.QueueOffset `json:"logical,omitempty"`
	// Millis tells a repeated reset from the first.
	Millis int64 `json:"millis"`
	// Heard keeps a broadcasting member from counting as a latecomer. For a clustering group, only Undoes is left to do.
	Heard bool `json:"heard,omitempty"`
	// Late marks a latecomer that has not pulled yet.
	Late bool `json:"late,omitempty"`
	Old  span `json:"old,omitzero"`
	// Lite is set if a lite pull consumer was moved. It has that one's client id, or is empty if no heartbeat had named it.
	Lite *string `json:"lite,omitempty"`

	since     int64          // steady ms, when this broker learned of it
	version   uint64         // of the table after its Assign, or 0 if it is inherited
	inherited bool           // from the last run or another replica
	told      netip.AddrPort // the connection that was last sent At
	anonymous bool           // that connection has had no heartbeat
	tells     int
	ledFrom   codec.QueueOffset // the highest offset of a pull that was sent At
	ledLite   netip.AddrPort    // the connection of the lite pull consumer that was moved
	polled    bool              // see NotePolled
	probe     *probe            // see Probe
	shared    int64             // steady ms, of the last prolong that the replicas heard of
}

// target is where the consumers go on.
func (r *reset) target() codec.QueueOffset {
	if r.Logical != nil {
		return *r.Logical + Earlier
	}
	return r.At
}

// renewed returns an entry for the same reset that begins now.
func (t *Table) renewed(r *reset, heard bool) *reset {
	return &reset{At: r.At, Logical: r.Logical, Millis: r.Millis, Heard: heard, since: clock.Steady(t.clock),
		version: r.version}
}

func (r *reset) encode() (data []byte) {
	if r != nil {
		data, _ = json.Marshal(r) // it has only numbers and a string
	}
	return data
}

// Table has the resets that are owed, as a tablelog.Shared.
type Table struct {
	offsets  *offset.Manager
	clock    clock.Clock
	file     persist.JSONTable[json.RawMessage]
	unshared tablelog.Dirty[reader]
	size     atomic.Int64
	groups   sync.Map // the number of entries, by consumer group
	mu       sync.Mutex
	pending  map[reader]*reset
	late     map[string]map[pop.GroupQueue]struct{} // the queues that await latecomers, by consumer group
	version  atomic.Uint64
	gates    *[256]Gate
}

// Open reads the resets of the last run.
func Open(fsys vfs.FS, configDir string, offsets *offset.Manager, c clock.Clock, log *slog.Logger) *Table {
	t := &Table{offsets: offsets, clock: c, pending: map[reader]*reset{}, gates: new([256]Gate),
		late: map[string]map[pop.GroupQueue]struct{}{}}
	t.file.Init(fsys, path.Join(configDir, "pendingResets.json"))
	if err := persist.LoadEntries(&t.file, t.Apply); err != nil {
		log.Warn("running consumers may miss the last offset resets", "error", err)
	}
	return t
}

// CheckRoom refuses a reset that would need too many entries.
func (t *Table) CheckRoom(queues int, members *conn.Consumers) error {
	if members != nil && members.Broadcasting() && int(t.size.Load())+queues*len(members.IDs()) > maxPending {
		return fmt.Errorf("at most %d resets can wait, one for each queue and broadcasting member; try again in a few minutes",
			maxPending)
	}
	return nil
}

// Assign moves a group's offset. back is nil unless the reset crosses a move. members is nil if the group is offline.
func (t *Table) Assign(q pop.GroupQueue, at codec.QueueOffset, back *Back, members *conn.Consumers) error {
	ids, broadcasts := []string{""}, members != nil && members.Broadcasting()
	if broadcasts {
		ids = append(slices.Clone(members.IDs()), latecomers)
	} else if members == nil {
		ids = append(ids, latecomers)
	}
	gate := t.gate(q)
	gate.mu.Lock()
	defer gate.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	r := reset{At: at, Millis: t.clock.Millis(), since: clock.Steady(t.clock), version: t.Version() + 1}
	old, last := t.oldOffsets(q), t.held(q)
	if back != nil {
		r.Logical, old = &back.To, back.widen(old, at, last)
	}
	r.ledFrom = r.target()
	if err := t.offsets.AssignReset(q.Topic, q.Group, q.QueueID, at); err != nil {
		return err
	}
	if broadcasts { // a member could take these before its heartbeat names it, and its own entry afterwards
		t.offsets.TakeReset(q.Topic, q.Group, q.QueueID)
		t.set(reader{GroupQueue: q}, nil)
	}
	if !broadcasts {
		if r.Old = old; last != nil {
			r.ledLite = last.ledLite // it may be at the new offset already, and still commit its old one
		}
	}
	for _, id := range ids {
		t.set(reader{q, id}, new(r))
	}
	gate.version = t.version.Add(1)
	return nil
}

// set takes nil to remove a reset. The caller holds mu.
func (t *Table) set(who reader, r *reset) {
	before := len(t.pending)
	if t.pending[who] = r; r == nil {
		delete(t.pending, who)
	}
	if who.clientID == latecomers && r == nil {
		nested.Delete(t.late, who.Group, who.GroupQueue)
	} else if who.clientID == latecomers {
		nested.Inner(t.late, who.Group)[who.GroupQueue] = struct{}{}
	}
	stored, _ := t.groups.Load(who.Group)
	n, _ := stored.(int)
	if n += len(t.pending) - before; n > 0 {
		t.groups.Store(who.Group, n)
	} else {
		t.groups.Delete(who.Group)
	}
	t.size.Store(int64(len(t.pending)))
	t.file.MarkChanged()
	t.unshared.Add(who)
}

func (t *Table) expired(who reader, r *reset) bool {
	age := clock.Steady(t.clock) - r.since
	return age >= waitMillis || who.clientID == latecomers && age >= lateMillis ||
		r.Heard && who.clientID != "" && age >= 2*lateMillis
}

func (t *Table) counts(who reader, r *reset) bool {
	at, ok := t.offsets.Query(who.Group, who.Topic, who.QueueID)
	popped := who.clientID == "" && !r.inherited && !r.Heard && r.tells == 0 && !t.marked(who.GroupQueue)
	return ok && at == r.At && !popped && !t.expired(who, r)
}

func (t *Table) marked(q pop.GroupQueue) bool { return t.offsets.HasReset(q.Topic, q.Group, q.QueueID) }

// find returns nil unless a client is owed a reset. The caller holds mu.
func (t *Table) find(q pop.GroupQueue, c Client) (reader, *reset) {
	who := reader{q, c.ID}
	r := t.pending[who]
	if !c.Broadcasts || r == nil || !t.counts(who, r) {
		who.clientID = ""
		r = t.pending[who]
	}
	if r == nil || r.Heard || !t.counts(who, r) {
		return who, nil
	}
	return who, r
}

// Greet is told of each heartbeat of a broadcasting member, which may be a latecomer that does not pull for a while.
func (t *Table) Greet(group, clientID string) {
	if !t.Concerns(group) {
		return
	}
	t.mu.Lock()
	queues := slices.Collect(maps.Keys(t.late[group]))
	t.mu.Unlock()
	for _, q := range queues { // event loops take the lock in between
		t.mu.Lock()
		t.enroll(reader{q, clientID})
		t.mu.Unlock()
	}
}

// enroll gives a latecomer its own entry. The caller holds mu.
func (t *Table) enroll(who reader) {
	late := reader{who.GroupQueue, latecomers}
	r, own := t.pending[late], t.pending[who]
	if r == nil || !t.counts(late, r) || own != nil && own.Millis == r.Millis && own.At == r.At ||
		len(t.pending) >= maxPending {
		return
	}
	own = t.renewed(r, false)
	own.Late = true
	t.set(who, own)
}

// admit judges a latecomer by its first pull. It may be a new consumer, so it is never moved forward. The caller holds mu.
func (t *Table) admit(who reader, from codec.QueueOffset) {
	t.enroll(who)
	if r := t.pending[who]; r != nil && r.Late && t.counts(who, r) {
		t.set(who, t.renewed(r, from <= r.target()))
		t.set(reader{GroupQueue: who.GroupQueue}, nil)
	}
}

// Concerns reports whether a group has entries. It takes no lock, and costs one atomic load if the table is empty.
func (t *Table) Concerns(group string) (ok bool) {
	if t.size.Load() > 0 {
		_, ok = t.groups.Load(group)
	}
	return ok
}

// Has reports whether a client has yet to be told of a reset.
func (t *Table) Has(q pop.GroupQueue, c Client) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, r := t.find(q, c)
	return r != nil && r.tellsAgain(c)
}

func (r *reset) tellsAgain(c Client) bool {
	return r.tells == 0 || r.tells < maxTells && (!r.anonymous || c.ID != "" || c.Forwarded || r.told != c.Remote)
}

// Take returns the offset to which a pull must be moved, and takes the mark. A reset is owed until its reader pulls at
// the new offset, or has ignored every answer.
func (t *Table) Take(q pop.GroupQueue, c Client, h *codec.PullMessageHeader) (codec.QueueOffset, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.Broadcasts {
		t.admit(reader{q, c.ID}, h.QueueOffset)
	}
	who, r := t.find(q, c)
	at, marked := t.offsets.TakeReset(q.Topic, q.Group, q.QueueID)
	if r == nil {
		if heard := t.held(q); heard != nil && 0 <= h.QueueOffset && h.QueueOffset < heard.At { // a seek
			t.set(reader{GroupQueue: q}, nil)
		}
		return at, marked
	}
	to := r.target()
	there := h.QueueOffset == to && (h.SysFlag&codec.PullFlagCommitOffset == 0 || h.CommitOffset == to)
	old := span{r.Old.From, max(r.Old.To, r.ledFrom)}
	switch {
	case marked || !there && r.tellsAgain(c):
		r.told, r.anonymous, r.tells = c.Remote, c.ID == "", r.tells+1
		if h.QueueOffset != to {
			if r.ledFrom = max(r.ledFrom, h.QueueOffset); c.Lite {
				r.ledLite = c.Remote
			}
		}
		return to, true
	case who.clientID == "" && there && old != span{to, to}:
		heard := t.renewed(r, true)
		if heard.Old, heard.ledLite, heard.ledFrom = old, r.ledLite, to; r.ledLite == c.Remote {
			heard.Lite = new(c.ID)
		}
		t.set(who, heard)
	case who.clientID == "":
		t.set(who, nil)
	default:
		t.set(who, t.renewed(r, true))
	}
	return 0, false
}
