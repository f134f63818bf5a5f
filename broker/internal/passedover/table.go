package passedover

import (
	"encoding/json"
	"fmt"
	"path"
	"time"

	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

// keyFormat takes the topic, the group and the queue id.
const keyFormat = "%q %q %d"

func keyOf(q pop.GroupQueue) string { return fmt.Sprintf(keyFormat, q.Topic, q.Group, q.QueueID) }

// summary is what is saved and replicated of a tally. It can change with each pull, so it leaves out the offsets between the
// first and the last.
type summary struct {
	Count  int64             `json:"count"`
	First  codec.QueueOffset `json:"first"`
	Last   codec.QueueOffset `json:"last"`
	LogEnd codec.PhyOffset   `json:"logEnd"`
	Millis int64             `json:"millis"`
}

func (c *tally) encode() []byte {
	if c == nil {
		return nil
	}
	data, _ := json.Marshal(summary{c.count, c.offsets[0], c.last, c.logEnd, c.at.UnixMilli()}) // it has only numbers
	return data
}

// Load reads the counts of the last run. They only inform, so a damaged file does not stop the broker.
func (t *Tracker) Load(fsys vfs.FS, configDir string) {
	t.file.Init(fsys, path.Join(configDir, "passedOver.json"))
	if err := persist.LoadEntries(&t.file, t.Apply); err != nil {
		t.Log.Error("the counts of passed-over messages cannot be read", "file", t.file.Path, "error", err)
	}
}

// Save writes the counts if they have changed. After a failure the next call tries again.
func (t *Tracker) Save() {
	if err := t.file.Save(func() map[string][]byte { return t.Snapshot() }, persist.Main); err != nil {
		t.Log.Error("the counts of passed-over messages are not written", "error", err)
	}
}

// set takes nil to remove a tally. The caller holds mu.
func (t *Tracker) set(q pop.GroupQueue, c *tally) {
	if t.queues == nil {
		t.queues = map[pop.GroupQueue]*tally{}
	}
	if t.queues[q] = c; c == nil {
		delete(t.queues, q)
	}
	t.file.MarkChanged()
	t.unshared.Add(q)
}

// Watch implements tablelog.Shared.
func (t *Tracker) Watch(changed func()) {
	t.unshared.Watch(changed)
	t.unsharedFilters.Watch(changed)
}

// Changes implements tablelog.Shared.
func (t *Tracker) Changes() tablelog.Entries {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := tablelog.Entries{}
	for q := range t.unshared.Take() {
		e[keyOf(q)] = t.queues[q].encode()
	}
	for f := range t.unsharedFilters.Take() {
		e[f.key()] = t.encodeFilter(f)
	}
	return e
}

// Snapshot implements tablelog.Shared.
func (t *Tracker) Snapshot() tablelog.Entries {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := tablelog.Entries{}
	for q, c := range t.queues {
		e[keyOf(q)] = c.encode()
	}
	for f := range t.filters {
		e[f.key()] = t.encodeFilter(f)
	}
	return e
}

// Apply implements tablelog.Shared.
func (t *Tracker) Apply(changes tablelog.Entries) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, value := range changes {
		var f groupFilter
		if _, err := fmt.Sscanf(key, filterKeyFormat, &f.topic, &f.group, &f.kind, &f.expression); err == nil {
			t.setFilter(f, value != nil)
			continue
		}
		var q pop.GroupQueue
		var s summary
		if _, err := fmt.Sscanf(key, keyFormat, &q.Topic, &q.Group, &q.QueueID); err != nil {
			return fmt.Errorf("passedover: the key %q: %w", key, err)
		}
		if value == nil {
			t.set(q, nil)
		} else if err := json.Unmarshal(value, &s); err != nil {
			return fmt.Errorf("passedover: the entry %s: %w", key, err)
		} else {
			t.set(q, &tally{s.Count, []codec.QueueOffset{s.First}, s.Last, s.LogEnd, time.UnixMilli(s.Millis)})
		}
	}
	return nil
}
