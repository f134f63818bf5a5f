package stale

import (
	"slices"
	"strings"
)

// A clustering group that begins a topic while this broker is out of the routes comes here later than the producers. The
// table keeps the time of the broker's return, until the group has its offsets here. It keeps maxIdle of these entries too.
// The same goes for a group that begins while a queue is hidden.
const awaitedPrefix = broadcasters + "-awaited "

// Subscriber is a clustering group in one topic.
type Subscriber struct{ Group, Topic string }

func (s Subscriber) name() string { return awaitedPrefix + s.Group + " " + s.Topic }

// Everyone stands for all groups and topics while the broker does not know yet which it must await.
var Everyone Subscriber

// AwaitedSince returns the time in ms from which a group is owed a topic's messages, or 0. It does not wait.
func (t *Table) AwaitedSince(s Subscriber) int64 { return t.millisOf(s.name()) }

// Awaits reports whether there is an entry for a subscriber or for Everyone. It does not wait.
func (t *Table) Awaits(s Subscriber) bool {
	return t.AwaitedSince(s) != 0 || t.AwaitedSince(Everyone) != 0
}

// Await sets the result of AwaitedSince for those that have none.
func (t *Table) Await(since int64, list []Subscriber) {
	t.addTimes(awaitedPrefix, since, func(yield func(string) bool) {
		slices.Values(list)(func(s Subscriber) bool { return yield(s.name()) })
	})
}

// StopAwaiting removes the entries that match.
func (t *Table) StopAwaiting(match func(Subscriber) bool) {
	for name := range t.topics.All() {
		rest, awaited := strings.CutPrefix(name, awaitedPrefix)
		if group, topic, _ := strings.Cut(rest, " "); awaited && match(Subscriber{group, topic}) {
			t.mu.Lock()
			t.topics.Set(name, nil)
			t.changed(name)
			t.mu.Unlock()
		}
	}
}
