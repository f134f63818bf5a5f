// Package resets brings offset resets to pulling consumers, which keep their own positions and would undo them.
// A consumer is owed a reset until one of its pulls shows that it has heard of it. The offset table's mark cannot promise
// that, because the first pull or pop of any member takes it.
package resets

import (
	"encoding/json"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"net/netip"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

const (
	// waitMillis is how long running consumers have to pull. One that comes later has started anew, or has read elsewhere.
	waitMillis = 10 * 60_000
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

// reset counts for waitMillis, and only while the group's offset is At.
type reset struct {
	At codec.QueueOffset `json:"offset"`
	// Millis tells a repeated reset from the first.
	Millis int64 `json:"millis"`

	since     int64          // steady ms, when this broker learned of it
	inherited bool           // from the last run or another replica
	told      netip.AddrPort // the connection that was last sent At
}

func (r *reset) encode() (data []byte) {
	if r != nil {
		data, _ = json.Marshal(r) // it has only numbers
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
	mu       sync.Mutex
	pending  map[reader]*reset
}

// Open reads the resets of the last run.
func Open(fsys vfs.FS, configDir string, offsets *offset.Manager, c clock.Clock, log *slog.Logger) *Table {
	t := &Table{offsets: offsets, clock: c, pending: map[reader]*reset{}}
	t.file.Init(fsys, path.Join(configDir, "pendingResets.json"))
	if err := persist.LoadEntries(&t.file, t.Apply); err != nil {
		log.Warn("running consumers may miss the last offset resets", "error", err)
	}
	return t
}

// CheckRoom refuses a reset that would need too many entries.
func (t *Table) CheckRoom(queues, members int) error {
	if members > 0 && int(t.size.Load())+queues*members > maxPending {
		return fmt.Errorf("at most %d resets can wait, one for each queue and broadcasting member; reset fewer queues at a time",
			maxPending)
	}
	return nil
}

// Assign moves a group's offset. members is empty unless the group broadcasts.
func (t *Table) Assign(q pop.GroupQueue, at codec.QueueOffset, members []string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.offsets.AssignReset(q.Topic, q.Group, q.QueueID, at); err != nil {
		return err
	}
	if len(members) == 0 {
		members = []string{""}
	} else { // a member could take these before its heartbeat names it, and its own entry afterwards
		t.offsets.TakeReset(q.Topic, q.Group, q.QueueID)
		t.set(reader{GroupQueue: q}, nil)
	}
	for _, id := range members {
		t.set(reader{q, id}, &reset{At: at, Millis: t.clock.Millis(), since: clock.Steady(t.clock)})
	}
	return nil
}

// set takes nil to remove a reset. The caller holds mu.
func (t *Table) set(who reader, r *reset) {
	if t.pending[who] = r; r == nil {
		delete(t.pending, who)
	}
	t.size.Store(int64(len(t.pending)))
	t.file.MarkChanged()
	t.unshared.Add(who)
}

func (t *Table) expired(r *reset) bool { return clock.Steady(t.clock)-r.since >= waitMillis }

func (t *Table) counts(who reader, r *reset) bool {
	at, ok := t.offsets.Query(who.Group, who.Topic, who.QueueID)
	popped := who.clientID == "" && !r.inherited && !r.told.IsValid() && !t.marked(who.GroupQueue)
	return ok && at == r.At && !popped && !t.expired(r)
}

func (t *Table) marked(q pop.GroupQueue) bool { return t.offsets.HasReset(q.Topic, q.Group, q.QueueID) }

// find returns nil unless a client is owed a reset. The caller holds mu.
func (t *Table) find(q pop.GroupQueue, clientID string) (reader, *reset) {
	for _, who := range [...]reader{{q, clientID}, {q, ""}} {
		if r := t.pending[who]; r != nil && t.counts(who, r) {
			return who, r
		}
	}
	return reader{}, nil
}

// Empty reports that only the offset table's marks can wait. It costs one atomic load.
func (t *Table) Empty() bool { return t.size.Load() == 0 }

// Has reports whether a client has yet to be told of a reset on a connection.
func (t *Table) Has(q pop.GroupQueue, clientID string, remote netip.AddrPort) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, r := t.find(q, clientID)
	return r != nil && !r.toldOn(remote)
}

func (r *reset) toldOn(remote netip.AddrPort) bool { return r.told.IsValid() && r.told == remote }

// Take returns the offset to which a pull must be moved, and takes the mark. A reset is over when its reader pulls at the
// new offset, or pulls again on the connection that has carried the answer.
func (t *Table) Take(q pop.GroupQueue, clientID string, remote netip.AddrPort, h *codec.PullMessageHeader,
) (codec.QueueOffset, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	who, r := t.find(q, clientID)
	at, marked := t.offsets.TakeReset(q.Topic, q.Group, q.QueueID)
	if r == nil {
		return at, marked
	}
	there := h.QueueOffset == r.At && (h.SysFlag&codec.PullFlagCommitOffset == 0 || h.CommitOffset == r.At)
	if !marked && (there || r.toldOn(remote)) {
		t.set(who, nil)
		return 0, false
	}
	r.told = remote
	return r.At, true
}

// Save forgets the resets that are over, and writes the others if they have changed.
func (t *Table) Save() error {
	t.mu.Lock()
	for who, r := range t.pending {
		if t.expired(r) || !r.inherited && !t.counts(who, r) { // a slave can get a reset just before its offset
			t.set(who, nil)
		}
	}
	t.mu.Unlock()
	return t.file.Save(func() map[string][]byte { return t.Snapshot() }, persist.Main)
}

// Watch implements tablelog.Shared.
func (t *Table) Watch(changed func()) { t.unshared.Watch(changed) }

// Changes implements tablelog.Shared.
func (t *Table) Changes() tablelog.Entries { return t.entries(t.unshared.Take()) }

// Snapshot implements tablelog.Shared.
func (t *Table) Snapshot() tablelog.Entries {
	t.mu.Lock()
	all := slices.Collect(maps.Keys(t.pending))
	t.mu.Unlock()
	e := tablelog.Entries{}
	e.Apply(t.entries(slices.Values(all))) // drops those that were removed meanwhile
	return e
}

// entries encodes outside the lock, which event loops take.
func (t *Table) entries(readers iter.Seq[reader]) tablelog.Entries {
	e := tablelog.Entries{}
	for who := range readers {
		t.mu.Lock()
		r := t.pending[who]
		t.mu.Unlock()
		e[who.key()] = r.encode()
	}
	return e
}

// Apply implements tablelog.Shared.
func (t *Table) Apply(changes tablelog.Entries) error {
	for key, value := range changes {
		var who reader
		var r *reset
		_, err := fmt.Sscanf(key, keyFormat, &who.Topic, &who.Group, &who.QueueID, &who.clientID)
		if err == nil && value != nil {
			r = &reset{since: clock.Steady(t.clock), inherited: true}
			err = json.Unmarshal(value, r)
		}
		if err != nil {
			return fmt.Errorf("resets: the entry %s: %w", key, err)
		}
		t.mu.Lock()
		t.set(who, r)
		t.mu.Unlock()
	}
	return nil
}
