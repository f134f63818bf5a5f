package stale

import "strings"

// A group's offsets say what it has consumed only while it is clustering. So the table records which model a master has
// seen last. A broadcasting group has an entry, which a commit removes. In an unrecorded topic, the lack of an entry proves
// nothing without a commit. Any topic can become unrecorded later, so a Bloom filter keeps every group that has committed.
const (
	broadcastingPrefix = broadcasters + "-broadcasting "
	clusteredFilter    = broadcasters + "-clustered"
	// maxBroadcasting bounds the entries. Beyond it, the oldest is forgotten, so a new member may get old messages.
	maxBroadcasting = 1 << 14
)

func (s Subscriber) broadcastingName() string { return broadcastingPrefix + s.Group + " " + s.Topic }

func (s Subscriber) clusteredProbe() probe { return probeOf(clusteredFilter, s.Group+" "+s.Topic, "") }

// Clusters reports whether a group has had no broadcasting member since its last commit. With inherited, every topic counts
// as unrecorded. Clusters does not wait.
func (t *Table) Clusters(s Subscriber, inherited bool) bool {
	return t.Get(s.broadcastingName()) == nil && (!inherited && !t.Unrecorded(s.Topic) || t.has(s.clusteredProbe()))
}

// NoteBroadcasting records that a group has a broadcasting member at a time in ms, and reports whether that is a change.
func (t *Table) NoteBroadcasting(s Subscriber, now int64) (changed bool) {
	name := s.broadcastingName()
	if t.Get(name) != nil {
		return false
	}
	t.setTime(name, now, broadcastingPrefix, maxBroadcasting)
	return true
}

// NoteClustering records that a group has committed an offset.
func (t *Table) NoteClustering(s Subscriber) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.insert(s.clusteredProbe())
	if name := s.broadcastingName(); t.Get(name) != nil {
		t.topics.Set(name, nil)
		t.changed(name)
	}
}

// ForgetCommits is for a store that has run without this table, since any group may have begun to broadcast meanwhile.
func (t *Table) ForgetCommits() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.topics.All() {
		if strings.HasPrefix(name, clusteredFilter) {
			t.topics.Set(name, nil)
			t.changed(name)
		}
	}
}
