package stale

import (
	"maps"
	"strings"

	"skylark/codec"
)

// Broadcasting consumers keep their own offsets. Their group may still have some here, from a reset or from clustering
// consumers. The table keeps a copy of those, so that they do not pass for lag until a commit changes them.
const (
	unusedPrefix = broadcasters + "-unused "
	// maxUnused bounds these entries. The oldest is forgotten, and its offsets count as lag again.
	maxUnused = 1 << 14
)

// Offsets are those of a group in a topic, by queue.
type Offsets = map[int32]codec.QueueOffset

func unusedName(s Subscriber) string { return unusedPrefix + s.Group + " " + s.Topic }

// Unused reports whether SetUnused has been given all of a group's present offsets in a topic. It does not wait.
func (t *Table) Unused(s Subscriber, present func(group, topic string) Offsets) bool {
	entry := t.Get(unusedName(s))
	if entry == nil {
		return false
	}
	for id, at := range present(s.Group, s.Topic) {
		if was, ok := entry.d.Ends[id]; !ok || was != at { // such an entry never changes
			return false
		}
	}
	return true
}

// SetUnused records that no consumer goes on from these offsets, and reports whether that is news.
func (t *Table) SetUnused(s Subscriber, offsets Offsets, millis int64) (changed bool) {
	name := unusedName(s)
	if entry := t.Get(name); len(offsets) == 0 || entry != nil && maps.Equal(entry.d.Ends, offsets) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.set(name, Deletion{Millis: millis, Ends: offsets})
	t.evictOldest(maxUnused+1, func(name string) bool { return strings.HasPrefix(name, unusedPrefix) }, func(string) {})
	t.changed(name)
	return true
}

// ClearUnused undoes SetUnused. It waits only if there is an entry, and reports that.
func (t *Table) ClearUnused(s Subscriber) (changed bool) {
	name := unusedName(s)
	if t.Get(name) == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.topics.Set(name, nil)
	t.changed(name)
	return true
}

// ForgetUnused is ClearUnused for all topics of a group. It walks the whole table.
func (t *Table) ForgetUnused(group string) {
	for name := range t.topics.All() {
		if topic, ok := strings.CutPrefix(name, unusedPrefix+group+" "); ok {
			t.ClearUnused(Subscriber{group, topic})
		}
	}
}
