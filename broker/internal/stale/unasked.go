package stale

import (
	"cmp"
	"strings"
)

// A broker asks the others for their consumers when it gets a topic, and when it returns. One that is down is in no route,
// so the table keeps since when each has missed such questions. The entry without a name is for those never listed.
const (
	unaskedPrefix = broadcasters + "-unasked "
	upToDate      = 1
	// maxUnasked bounds these entries. A broker that loses its own is asked about more topics.
	maxUnasked = 4096
	// unanswered is the entry of UnansweredSince.
	unanswered = broadcasters + "-unanswered"
)

// UnansweredSince returns the earliest time in ms from which a missing answer may concern a topic's messages, or 0.
func (t *Table) UnansweredSince() int64 { return t.millisOf(unanswered) }

// SetUnanswered sets the result of UnansweredSince.
func (t *Table) SetUnanswered(since int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.set(unanswered, Deletion{Millis: since})
	t.changed(unanswered)
}

// UnaskedSince returns the time in ms from which a broker has missed questions, or 0.
func (t *Table) UnaskedSince(broker string) int64 {
	if since := cmp.Or(t.millisOf(unaskedPrefix+broker), t.millisOf(unaskedPrefix)); since != upToDate {
		return since
	}
	return 0
}

// AskedBrokers returns the brokers that have ever had no question left. It walks the whole table.
func (t *Table) AskedBrokers() (names []string) {
	for name := range t.topics.All() {
		if broker, ok := strings.CutPrefix(name, unaskedPrefix); ok && broker != "" {
			names = append(names, broker)
		}
	}
	return names
}

// NoteAsked records that some brokers have no question left. Unless since is 0, all others have one from that time in ms.
func (t *Table) NoteAsked(brokers []string, since int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	isNamed := func(name string) bool { return strings.HasPrefix(name, unaskedPrefix) && name != unaskedPrefix }
	next := map[string]int64{unaskedPrefix: cmp.Or(t.millisOf(unaskedPrefix), since)}
	if since != 0 {
		for name, entry := range t.topics.All() {
			if isNamed(name) && entry.Millis() == upToDate {
				next[name] = since
			}
		}
	}
	for _, broker := range brokers {
		next[unaskedPrefix+broker] = upToDate
	}
	for name, millis := range next {
		if next[unaskedPrefix] != 0 && millis != t.millisOf(name) {
			t.set(name, Deletion{Millis: millis})
			t.changed(name)
			t.evictOldest(maxUnasked+1, isNamed, func(string) {})
		}
	}
}
