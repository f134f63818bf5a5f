package stale

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// A clustering group that begins a topic while this broker is out of the routes comes here later than the producers. The
// table keeps the time of the broker's return, until the group has its offsets here. The same goes for a group that begins
// while a queue is hidden.
const (
	awaitedPrefix = broadcasters + "-awaited "
	// maxAwaited bounds these entries. Further groups share one entry of anyGroup for each topic, which lasts as long as the
	// topic. So a new group may get old messages, but none skips any.
	maxAwaited = 1 << 14
	anyGroup   = "*"
)

// Subscriber is a clustering group in one topic.
type Subscriber struct{ Group, Topic string }

func (s Subscriber) name() string { return awaitedPrefix + s.Group + " " + s.Topic }

// Everyone stands for all groups and topics while the broker does not know yet which it must await.
var Everyone Subscriber

// Always is the time of a group that is owed all messages of a topic.
const Always = 1

// AwaitedSince returns the time in ms from which a group is owed a topic's messages, or 0. It does not wait.
func (t *Table) AwaitedSince(s Subscriber) int64 {
	own, shared := t.millisOf(s.name()), t.millisOf(Subscriber{anyGroup, s.Topic}.name())
	return min(cmp.Or(own, shared), cmp.Or(shared, own))
}

// Awaits reports whether there is an entry for a subscriber or for Everyone. It does not wait.
func (t *Table) Awaits(s Subscriber) bool {
	return t.AwaitedSince(s) != 0 || t.AwaitedSince(Everyone) != 0
}

// owedIndex has the OwedTopics of all groups, as of a count of changes.
type owedIndex struct {
	changes int64
	topics  map[string][]string
}

// OwedTopics returns a group's part of Owed, which is read-only. The first call after a change walks the whole table.
func (t *Table) OwedTopics(group string) []string {
	index, changes := t.owed.Load(), t.owedChanges.Load()
	if index != nil && index.changes == changes {
		return index.topics[group]
	}
	topics := map[string][]string{}
	for s := range t.Owed {
		topics[s.Group] = append(topics[s.Group], s.Topic)
	}
	t.owed.Store(&owedIndex{changes, topics})
	return topics[group]
}

// subscriberIn reads the name of an entry, if it has the prefix.
func subscriberIn(name, prefix string) (s Subscriber, ok bool) {
	rest, ok := strings.CutPrefix(name, prefix)
	s.Group, s.Topic, _ = strings.Cut(rest, " ")
	return s, ok
}

// Owed yields the subscribers that must not begin a topic at its end, each with the time in ms from which it is owed the
// messages: those that are awaited, and those that consumed a deleted topic of that name. One may come twice.
func (t *Table) Owed(yield func(Subscriber, int64) bool) {
	for name, entry := range t.topics.All() {
		if s, ok := subscriberIn(name, awaitedPrefix); ok && !yield(s, entry.Millis()) {
			return
		}
		entry.mu.Lock()
		groups := slices.Collect(maps.Keys(entry.d.Groups))
		entry.mu.Unlock()
		for _, group := range groups {
			if !yield(Subscriber{group, name}, Always) {
				return
			}
		}
	}
}

// Await sets the result of AwaitedSince for those that have none.
func (t *Table) Await(since int64, list []Subscriber) { t.await(since, list, false) }

// OweAll sets the result of AwaitedSince to Always.
func (t *Table) OweAll(list []Subscriber) { t.await(Always, list, true) }

// Owe sets the result of AwaitedSince, unless that is earlier.
func (t *Table) Owe(since int64, s Subscriber) {
	if known := t.AwaitedSince(s); known == 0 || since < known {
		t.await(since, []Subscriber{s}, true)
	}
}

func (t *Table) await(since int64, list []Subscriber, replace bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	room := maxAwaited
	for name := range t.topics.All() {
		if strings.HasPrefix(name, awaitedPrefix) {
			room--
		}
	}
	for _, s := range list {
		own := t.Get(s.name()) != nil
		if earlier := t.AwaitedSince(s); earlier != 0 && earlier <= since || own && !replace {
			continue
		} else if !own && s != Everyone {
			if room--; room < 0 {
				s.Group = anyGroup
			}
		}
		t.set(s.name(), Deletion{Millis: since})
		t.changed(s.name())
	}
}

// StopAwaiting removes the entries that match.
func (t *Table) StopAwaiting(match func(Subscriber) bool) {
	for name := range t.topics.All() {
		if s, ok := subscriberIn(name, awaitedPrefix); ok && match(s) {
			t.mu.Lock()
			t.topics.Set(name, nil)
			t.changed(name)
			t.mu.Unlock()
		}
	}
}
