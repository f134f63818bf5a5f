// Package stale remembers where the consumers of deleted topics stood.
//
// A topic that is created again numbers its messages from 0, but a consumer keeps its old offset and would skip that many.
// No request says which topic an offset belongs to. So the broker records the old offsets with the deletion, in a table
// that survives restarts and failovers, and leads a consumer back that pulls at one of them.
//
// The absence of a record proves something only where every read was recorded. Reads from a slave, from another broker of a
// static topic, at a mirror's source or before an upgrade are not, so there any consumer may hold an old offset.
package stale

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path"
	"strings"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/cowtable"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

// maxTopics bounds the entries of topics that do not exist. Beyond it, only the name of the oldest is kept.
const maxTopics = 4096

// Table holds the deletions by topic. It is a tablelog.Shared whose values are each a Deletion in JSON.
type Table struct {
	file       persist.JSONTable[Deletion]
	log        *slog.Logger
	exists     func(topic string) bool
	mu         sync.Mutex // of changes to topics
	hasEvicted atomic.Bool
	topics     cowtable.Table[Topic]
	unshared   tablelog.Dirty[string]

	owed        atomic.Pointer[owedIndex]
	owedChanges atomic.Int64
}

// Open reads the table's file, or its copy.
func Open(fsys vfs.FS, configDir string, log *slog.Logger, exists func(topic string) bool) *Table {
	t := &Table{log: log, exists: exists}
	t.file.Init(fsys, path.Join(configDir, "staleOffsets.json"))
	for _, part := range []string{persist.Main, persist.Backup} {
		content := t.file.Read(part)
		if content.Err == nil {
			for name, d := range content.Value {
				t.set(name, d)
			}
			break
		} else if !errors.Is(content.Err, fs.ErrNotExist) {
			log.Error("the offsets of deleted topics cannot be read", "file", t.file.Path+part, "error", content.Err)
		}
	}
	return t
}

// Get returns the last deletion of a topic, or nil. It does not wait.
func (t *Table) Get(topic string) *Topic { return t.topics.Get(topic) }

// Recall is Get on a master. An existing topic of which only the name was kept gets an entry with unknown offsets.
func (t *Table) Recall(topic string) *Topic {
	if deleted := t.Get(topic); deleted != nil || !t.hasEvicted.Load() || !t.has(evictedProbe(topic)) || !t.exists(topic) {
		return deleted
	}
	t.Suspect(topic, Deletion{Millis: 1}) // the oldest, so it is evicted first, and the same if it is recalled again
	return t.Get(topic)
}

// Suspect records that consumers may hold any offset of an earlier topic of this name, unless more is known.
func (t *Table) Suspect(topic string, d Deletion) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.Get(topic) == nil {
		d.Unknown, d.Assumed = true, d.Assumed && !t.has(evictedProbe(topic))
		t.add(topic, d)
	}
}

// Consumed reports whether a clustering group consumed a deleted topic of this name.
func (t *Table) Consumed(group, topic string) (consumed bool) {
	if deleted := t.Get(topic); deleted != nil {
		_, consumed = deleted.Span(group, 0)
	}
	return consumed
}

// HadOffsets reports whether a group has Consumed a deleted topic of this name with offsets on this broker.
func (t *Table) HadOffsets(group, topic string) bool {
	deleted := t.Get(topic)
	if deleted == nil {
		return false
	}
	deleted.mu.Lock()
	defer deleted.mu.Unlock()
	return deleted.d.Committed[group] && deleted.d.Groups[group] != nil
}

// ForgetOffsets makes HadOffsets false for a deleted group. Its members may still run, so they are still led back.
func (t *Table) ForgetOffsets(group string) {
	for _, name := range t.OwedTopics(group) {
		if deleted := t.Get(name); deleted != nil {
			deleted.mu.Lock()
			delete(deleted.d.Committed, group)
			t.changed(name)
			deleted.mu.Unlock()
		}
	}
}

func (t *Table) set(name string, d Deletion) {
	if name = strings.Clone(name); isBlock(name) && !strings.HasPrefix(name, broadcasters) {
		t.hasEvicted.Store(true)
	}
	t.topics.Set(name, &Topic{table: t, name: name, d: d})
}

func (t *Table) changed(name string) {
	t.file.MarkChanged()
	t.unshared.Add(name)
	t.outdateOwed(name)
}

// outdateOwed follows the change of an entry.
func (t *Table) outdateOwed(name string) {
	if !isBlock(name) || strings.HasPrefix(name, awaitedPrefix) {
		t.owedChanges.Add(1)
	}
}

// Add records a deletion.
func (t *Table) Add(topic string, d Deletion) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !isBlock(topic) {
		t.add(topic, d)
	}
}

func (t *Table) add(topic string, d Deletion) {
	if earlier := t.Get(topic); earlier != nil {
		earlier.mu.Lock()
		d.inherit(&earlier.d)
		earlier.mu.Unlock()
	} else if len(d.Ends)+len(d.Groups)+len(d.Members)+len(d.Renamed) == 0 && !d.Unknown {
		return
	} else {
		d.Unknown = d.Unknown || t.has(evictedProbe(topic))
		t.makeRoom()
	}
	t.set(topic, d)
	t.changed(topic)
}

func (t *Table) makeRoom() {
	t.evictOldest(maxTopics, func(name string) bool { return !isBlock(name) && (codec.IsLMQ(name) || !t.exists(name)) },
		func(name string) { t.insert(evictedProbe(name)) })
}

// setTime stores a time in ms under a name. Of the entries with that name's prefix, it keeps the newest up to a limit.
func (t *Table) setTime(name string, millis int64, prefix string, limit int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.evictOldest(limit, func(other string) bool { return strings.HasPrefix(other, prefix) }, func(string) {})
	t.set(name, Deletion{Millis: millis})
	t.changed(name)
}

// evictOldest removes one of the entries that match, if their number has reached a limit.
func (t *Table) evictOldest(limit int, match func(name string) bool, evicting func(name string)) {
	if t.topics.Len() < limit {
		return
	}
	var oldest *Topic
	count := 0
	for name, other := range t.topics.All() {
		if !match(name) {
			continue
		}
		if count++; oldest == nil || other.Millis() < oldest.Millis() {
			oldest = other
		}
	}
	if count >= limit {
		evicting(oldest.name)
		t.topics.Set(oldest.name, nil)
		t.changed(oldest.name)
	}
}

// DropPassed forgets the groups that have come past all their old offsets in the new topic.
func (t *Table) DropPassed(reached func(group, topic string, queueID int32) (codec.QueueOffset, bool)) {
	for name, topic := range t.topics.All() {
		topic.dropGroups(func(group string, spans map[int32]Span) bool {
			for id, s := range spans {
				if at, ok := reached(group, name, id); !ok || at < s.To {
					return false
				}
			}
			return true
		})
	}
}

// Save writes the table if it has changed. It only logs a failure, so that a topic can be deleted on a full disk; the next
// call tries again.
func (t *Table) Save() {
	if err := t.file.Save(t.encodeAll, persist.Main, persist.Backup); err != nil {
		t.log.Error("the offsets of deleted topics are not written", "error", err)
	}
}

// encodeAll, unlike Snapshot, waits for a change that is under way.
func (t *Table) encodeAll() map[string][]byte {
	t.mu.Lock()
	topics := maps.Collect(t.topics.All())
	t.mu.Unlock()
	all := map[string][]byte{}
	for name, topic := range topics {
		all[name] = topic.encode()
	}
	return all
}

func (t *Topic) encode() []byte {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	data, _ := json.Marshal(&t.d) // it has only numbers and strings
	return data
}

// Watch implements tablelog.Shared.
func (t *Table) Watch(changed func()) { t.unshared.Watch(changed) }

// Changes implements tablelog.Shared.
func (t *Table) Changes() tablelog.Entries {
	e := tablelog.Entries{}
	for name := range t.unshared.Take() {
		e[name] = t.Get(name).encode()
	}
	return e
}

// Snapshot implements tablelog.Shared.
func (t *Table) Snapshot() tablelog.Entries {
	e := tablelog.Entries{}
	for name, topic := range t.topics.All() {
		e[name] = topic.encode()
	}
	return e
}

// Apply implements tablelog.Shared.
func (t *Table) Apply(changes tablelog.Entries) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.file.MarkChanged()
	for name, value := range changes {
		var d Deletion
		if value == nil {
			t.topics.Set(name, nil)
		} else if err := json.Unmarshal(value, &d); err != nil {
			return fmt.Errorf("stale: the shared entry of topic %q: %w", name, err)
		} else {
			t.set(name, d)
		}
		t.outdateOwed(name)
	}
	return nil
}
