package stale

import (
	"maps"
	"math"
	"strings"
	"sync"

	"skylark/codec"
	"skylark/internal/shared/access"
)

// maxMembers bounds the broadcasting consumers of one group that are recorded. A forgotten one may get messages again.
const maxMembers = 4096

// Span is the offsets from From to To, both included.
type Span struct {
	From codec.QueueOffset `json:"from"`
	To   codec.QueueOffset `json:"to"`
}

// Has reports whether an offset lies in the span.
func (s Span) Has(at codec.QueueOffset) bool { return s.From <= at && at <= s.To }

// Member is a broadcasting consumer.
type Member struct {
	// Running means that it was subscribed when the topic was deleted, so all later messages are for it.
	Running bool `json:"running,omitempty"`
	// Begun has the queues of the new topic that it has begun, each with the old offset from which it was led back, or 0.
	// Its file keeps that offset until it has consumed beyond it.
	Begun map[int32]codec.QueueOffset `json:"begun,omitempty"`
}

// Deletion is where a topic's consumers stood when it was deleted.
type Deletion struct {
	// Millis is its time, which also tells it from the topic's other deletions.
	Millis int64                       `json:"millis"`
	Ends   map[int32]codec.QueueOffset `json:"ends,omitempty"`
	// Static means that consumers had logical queues and offsets, which may be any.
	Static bool `json:"static,omitempty"`
	// Unknown means that other consumers than those below may hold offsets, which may be any.
	Unknown bool `json:"unknown,omitempty"`
	// Assumed means that no deletion is known here. A new static topic may have had a predecessor on other brokers.
	Assumed bool `json:"assumed,omitempty"`
	// Forks are set if the topic was not deleted, but forced open as the copy of another. From these offsets on, its queues
	// have other messages than those that consumers may have read there.
	Forks map[int32]codec.QueueOffset `json:"forks,omitempty"`
	// Renamed are set if the topic was not deleted, but has come from a broker of another name, with these ends. Broadcasting
	// consumers keep their offsets by that name, so they have none here.
	Renamed map[int32]codec.QueueOffset `json:"renamed,omitempty"`
	// Started has the queues in which a clustering group has begun the new topic.
	Started map[string]map[int32]bool `json:"started,omitempty"`
	// Groups has each clustering group that consumed the topic, with the offsets that its members may hold.
	Groups map[string]map[int32]Span `json:"groups,omitempty"`
	// Committed has those of the Groups that had offsets, and so lag. The others may broadcast, or keep their own offsets.
	Committed map[string]bool `json:"committed,omitempty"`
	// Members is by group and client id.
	Members map[string]map[string]Member `json:"members,omitempty"`
	// Backlog is set in the entry of a Reader; see AddBacklog.
	Backlog bool `json:"backlog,omitempty"`
	// Denials is the only field of an entry for a denied Subscriber, and has one for each user.
	Denials []access.Denial `json:"denials,omitempty"`
	// Bits is the only field of an entry that is a block of a Bloom filter.
	Bits []byte `json:"bits,omitempty"`
}

// AddSpan adds offsets of a group, unless that is known to broadcast.
func (d *Deletion) AddSpan(group string, queueID int32, s Span) {
	if old := d.Groups[group][queueID]; s.To == 0 {
		s = old
	} else if old.To > 0 {
		s = Span{min(s.From, old.From), max(s.To, old.To)}
	}
	if d.Members[group] == nil {
		d.Groups = with(d.Groups, group, with(d.Groups[group], queueID, s))
	}
}

// SetMember adds a broadcasting consumer.
func (d *Deletion) SetMember(group, clientID string, m Member) {
	for other := range d.Members[group] {
		if _, known := d.Members[group][clientID]; known || len(d.Members[group]) < maxMembers {
			break
		}
		delete(d.Members[group], other)
	}
	d.Members = with(d.Members, group, with(d.Members[group], strings.Clone(clientID), m))
	delete(d.Groups, group)
}

// inherit adds the consumers that have not come back since an earlier deletion.
func (d *Deletion) inherit(earlier *Deletion) {
	d.Millis, d.Static = max(d.Millis, earlier.Millis+1), d.Static || earlier.Static
	d.Unknown = d.Unknown || earlier.Unknown
	if d.Renamed != nil {
		d.Forks = earlier.Forks
	}
	for id, end := range earlier.Ends {
		d.Ends = with(d.Ends, id, max(d.Ends[id], end))
	}
	for group, spans := range earlier.Groups {
		for id, s := range spans {
			d.AddSpan(group, id, s)
		}
		if earlier.Committed[group] {
			d.Committed = with(d.Committed, group, true)
		}
	}
	for group, members := range earlier.Members {
		for id, m := range members {
			if m.Running && m.Begun == nil && d.Groups[group] == nil {
				d.SetMember(group, id, m)
			}
		}
	}
}

func with[K comparable, V any](m map[K]V, key K, v V) map[K]V {
	if m == nil {
		m = map[K]V{}
	}
	m[key] = v
	return m
}

// Topic is the last deletion of a topic. Its methods do not wait.
type Topic struct {
	table *Table
	name  string

	mu sync.Mutex // of d.Started, d.Groups, d.Committed and d.Members
	d  Deletion
}

// Millis is the time of the deletion.
func (t *Topic) Millis() int64 { return t.d.Millis }

// Unknown is Deletion.Unknown.
func (t *Topic) Unknown() bool { return t.d.Unknown }

// UnknownTo reports whether a member of a clustering group may hold an old offset of which there is no record. vouched says
// that the group has given an offset of the new topic. After a fork nothing speaks for the whole group, because its members
// arrive one by one, each with its next route.
func (t *Topic) UnknownTo(group string, queueID int32, vouched bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, forked := t.d.Forks[queueID]
	return forked || t.d.Unknown && !vouched && !t.d.Started[group][queueID]
}

// Start records that a clustering group reads the queue of the new topic.
func (t *Topic) Start(group string, queueID int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.d.Unknown && !t.d.Started[group][queueID] && len(t.d.Started) < maxMembers {
		t.d.Started = with(t.d.Started, group, with(t.d.Started[group], queueID, true))
		t.table.changed(t.name)
	}
}

// FirstNew returns the first offset whose message no consumer can have read in the old queue.
func (t *Topic) FirstNew(queueID int32) codec.QueueOffset { return t.d.Forks[queueID] }

// Renamed reports whether a broadcasting consumer may have left its offset under another broker name. That ends when the
// first message since then has expired, so that oldest, the queue's first offset, has passed it.
func (t *Topic) Renamed(queueID int32, oldest codec.QueueOffset) bool {
	return t.d.Renamed != nil && oldest <= t.d.Renamed[queueID]
}

// MayHold reports whether a broadcasting consumer may have an offset from the old queue. After unrecorded reads any may. If
// the old end is unknown too, that lasts as long as Renamed does, or every new consumer would be led back for ever.
func (t *Topic) MayHold(group, clientID string, queueID int32, at, oldest codec.QueueOffset) bool {
	unrecorded := t.d.Static || t.table.Get(replicated) != nil || t.table.has(unrecordedProbe(t.name))
	return t.table.has(broadcasterProbe(group, clientID, t.name, queueID)) ||
		unrecorded && !t.d.Assumed && (at <= t.d.Ends[queueID] || oldest <= t.FirstNew(queueID))
}

// Had reports whether a consumer can have reached an offset by reading the deleted queue.
func (t *Topic) Had(queueID int32, at codec.QueueOffset) bool {
	return t.d.Forks[queueID] < at && (at <= t.d.Ends[queueID] || t.d.Static || t.d.Unknown)
}

// Span returns the old offsets of a clustering group. consumed is false for a group that did not consume the topic.
func (t *Topic) Span(group string, queueID int32) (s Span, consumed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.d.Static && t.d.Groups[group] != nil {
		return Span{To: math.MaxInt64}, true
	}
	return t.d.Groups[group][queueID], t.d.Groups[group] != nil
}

// Widen adds an offset at which a group pulls while the topic does not exist.
func (t *Topic) Widen(group string, queueID int32, at codec.QueueOffset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.d.Static && t.Had(queueID, at) && !t.d.Groups[group][queueID].Has(at) && t.d.Members[group] == nil {
		t.d.AddSpan(group, queueID, Span{at, at})
		t.table.changed(t.name)
	}
}

// Broadcasts reports whether a group is known to have broadcasting consumers.
func (t *Topic) Broadcasts(group string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.d.Members[group] != nil
}

// Member describes a broadcasting consumer in one queue.
func (t *Topic) Member(group, clientID string, queueID int32) (running, begun bool, old codec.QueueOffset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.d.Members[group][clientID]
	old, begun = m.Begun[queueID]
	return m.Running, begun, old
}

// Begin records that a broadcasting consumer reads a queue of the new topic.
func (t *Topic) Begin(group, clientID string, queueID int32, old codec.QueueOffset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.d.Members[group][clientID]
	m.Begun = with(m.Begun, queueID, old)
	t.d.SetMember(group, clientID, m)
	t.table.changed(t.name)
}

func (t *Topic) dropGroups(match func(group string, spans map[int32]Span) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := len(t.d.Groups)
	if maps.DeleteFunc(t.d.Groups, match); len(t.d.Groups) < before {
		t.table.changed(t.name)
	}
}

// HadQueue reports whether Had is true for any offset.
func (t *Topic) HadQueue(queueID int32) bool { return t.Had(queueID, t.d.Forks[queueID]+1) }
