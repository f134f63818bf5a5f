package stale

import "strings"

// A group's offsets say what it has consumed only while it is clustering. So the table records which model a master has
// seen last. A broadcasting group has an entry, which a commit removes. In an unrecorded topic, the lack of an entry proves
// nothing until the group's first commit there, which is kept in a Bloom filter.
const (
	broadcastingPrefix = broadcasters + "-broadcasting "
	clusteredFilter    = broadcasters + "-clustered"
	// maxBroadcasting bounds the entries. Beyond it, the oldest is forgotten, so a new member may get old messages.
	maxBroadcasting = 1 << 14
)

func (s Subscriber) broadcastingName() string { return broadcastingPrefix + s.Group + " " + s.Topic }

func (s Subscriber) clusteredProbe() probe { return probeOf(clusteredFilter, s.Group+" "+s.Topic, "") }

// MayBroadcast reports whether a group may have had a broadcasting member since its last commit. It does not wait.
func (t *Table) MayBroadcast(s Subscriber) bool {
	return t.Get(s.broadcastingName()) != nil || t.Unrecorded(s.Topic) && !t.has(s.clusteredProbe())
}

// NoteBroadcasting records that a group has a broadcasting member at a time in ms, and reports whether that is a change.
func (t *Table) NoteBroadcasting(s Subscriber, now int64) (changed bool) {
	name := s.broadcastingName()
	if t.Get(name) != nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	isEntry := func(name string) bool { return strings.HasPrefix(name, broadcastingPrefix) }
	t.evictOldest(maxBroadcasting, isEntry, func(string) {})
	t.set(name, Deletion{Millis: now})
	t.changed(name)
	return true
}

// NoteClustering records that a group has committed an offset.
func (t *Table) NoteClustering(s Subscriber) {
	if !t.MayBroadcast(s) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.Unrecorded(s.Topic) {
		t.insert(s.clusteredProbe())
	}
	if name := s.broadcastingName(); t.Get(name) != nil {
		t.topics.Set(name, nil)
		t.changed(name)
	}
}
