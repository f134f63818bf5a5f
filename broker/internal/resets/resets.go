// Package resets remembers the offset resets that pulling consumers have not heard of. They keep their own positions, and
// would undo the reset. The offset table's mark reaches one consumer, and without replicas it does not outlast a restart.
package resets

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/broker/offset"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/persist"
	"skylark/internal/vfs"
)

// waitMillis is how long running consumers have to pull. One that comes later has started anew, or has read elsewhere.
const waitMillis = 10 * 60_000

// Queue is a consumer group's queue.
type Queue struct {
	Topic string `json:"topic"`
	Group string `json:"group"`
	ID    int32  `json:"queueId"`
}

// reset counts for waitMillis, and only while the group's offset is At.
type reset struct {
	Queue
	At codec.QueueOffset `json:"offset"`
	// Members are the ids of the broadcasting clients that are still to be told.
	Members []string `json:"members,omitempty"`
	// loaded says that it stands in for the mark of the last run.
	loaded bool
	since  int64 // steady ms, when it was added or loaded
}

// Table has at most one reset for each offset.
type Table struct {
	offsets *offset.Manager
	clock   clock.Clock
	file    persist.JSONTable[reset]
	log     *slog.Logger
	size    atomic.Int64
	mu      sync.RWMutex
	pending map[Queue]reset
}

// Open reads the resets of the last run.
func Open(fsys vfs.FS, configDir string, offsets *offset.Manager, c clock.Clock, log *slog.Logger) *Table {
	t := &Table{offsets: offsets, clock: c, log: log, pending: map[Queue]reset{}}
	t.file.Init(fsys, path.Join(configDir, "pendingResets.json"))
	if content := t.file.Read(persist.Main); content.Err == nil {
		for _, r := range content.Value {
			r.loaded, r.since = true, clock.Steady(c)
			t.pending[r.Queue] = r
		}
	} else if !content.Missing() {
		log.Warn("running consumers may miss the last offset resets", "error", content.Err)
	}
	t.size.Store(int64(len(t.pending)))
	return t
}

// Add follows offset.Manager.AssignReset. members is empty unless the group broadcasts.
func (t *Table) Add(q Queue, at codec.QueueOffset, members []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending[q] = reset{Queue: q, At: at, Members: members, since: clock.Steady(t.clock)}
	t.changed()
}

func (t *Table) changed() {
	t.size.Store(int64(len(t.pending)))
	t.file.MarkChanged()
}

func (t *Table) counts(r reset) bool {
	at, ok := t.offsets.Query(r.Group, r.Topic, r.ID)
	return ok && at == r.At && clock.Steady(t.clock)-r.since < waitMillis
}

// Has reports whether a client has yet to hear of a reset. Without any reset it costs one atomic load.
func (t *Table) Has(q Queue, clientID func() string) bool {
	if t.size.Load() == 0 {
		return false
	}
	t.mu.RLock()
	r := t.pending[q]
	t.mu.RUnlock()
	if len(r.Members) > 0 {
		return slices.Contains(r.Members, clientID()) && t.counts(r)
	}
	return r.loaded && t.counts(r)
}

// Take is Has for a client that is told the offset now.
func (t *Table) Take(q Queue, clientID func() string) (at codec.QueueOffset, ok bool) {
	if !t.Has(q, clientID) {
		return 0, false
	}
	told := clientID()
	t.mu.Lock()
	defer t.mu.Unlock()
	r, ok := t.pending[q]
	r.Members = slices.DeleteFunc(slices.Clone(r.Members), func(id string) bool { return id == told })
	if t.pending[q] = r; len(r.Members) == 0 {
		delete(t.pending, q)
	}
	t.changed()
	return r.At, ok
}

// Save forgets the resets that are over, and writes the others if they have changed. After a failure the next
// call tries again.
func (t *Table) Save() {
	t.mu.Lock()
	for q, r := range t.pending {
		if !t.counts(r) || len(r.Members) == 0 && !r.loaded && !t.offsets.HasReset(q.Topic, q.Group, q.ID) {
			delete(t.pending, q)
			t.changed()
		}
	}
	t.mu.Unlock()
	if err := t.file.Save(t.encode, persist.Main); err != nil {
		t.log.Error("a restart may undo the last offset resets", "error", err)
	}
}

func (t *Table) encode() map[string][]byte {
	t.mu.RLock()
	list := slices.Collect(maps.Values(t.pending))
	t.mu.RUnlock()
	all := map[string][]byte{}
	for _, r := range list {
		all[fmt.Sprintf("%s@%s@%d", r.Topic, r.Group, r.ID)], _ = json.Marshal(r) // never fails
	}
	return all
}
