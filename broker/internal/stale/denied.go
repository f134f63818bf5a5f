package stale

import (
	"slices"
	"time"

	"skylark/internal/clock"
	"skylark/internal/shared/access"
)

// A group that this replica group has denied is awaited too. Users without rights cause these entries, so they have their
// own bounds, expire, and are no part of Owed, for which drains wait. A group that has subscribed here and takes no queue,
// as when another replica group denies it, has a denial of NoUser.
const (
	deniedPrefix = broadcasters + "-denied "
	// renewMillis is how far the stored time of a user's last denial may lag, so that retries write next to nothing.
	renewMillis = int64(10 * time.Minute / time.Millisecond)
)

// NoUser is the user of a denial that stands for a subscription. All of these share the bound of one user.
const NoUser = ""

func (s Subscriber) deniedName() string { return deniedPrefix + s.Group + " " + s.Topic }

// Denials returns the stored denials of a subscriber, which are read-only. It does not wait.
func (t *Table) Denials(s Subscriber) []access.Denial {
	if entry := t.Get(s.deniedName()); entry != nil {
		return entry.d.Denials
	}
	return nil
}

// ForgetDenials drops those of a group.
func (t *Table) ForgetDenials(group string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.topics.All() {
		if s, ok := subscriberIn(name, deniedPrefix); ok && s.Group == group {
			t.topics.Set(name, nil)
			t.changed(name)
		}
	}
}

// UpdateDenials drops the denials that have expired at a time in ms, and those that are over. It adds the recent ones that
// fit, which it reads under its lock so that none of a deleted group returns.
func (t *Table) UpdateDenials(now int64, over func(s Subscriber, user string) bool, recent func() []access.Denial) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next, users, count := map[string][]access.Denial{}, map[string]int{}, 0
	for name, entry := range t.topics.All() {
		for _, d := range entry.d.Denials {
			kept := next[name]
			s, _ := subscriberIn(name, deniedPrefix)
			if now-d.Last <= access.DeniedFor.Milliseconds()+renewMillis && !over(s, d.User) {
				kept, users[d.User], count = append(kept, d), users[d.User]+1, count+1
			}
			next[name] = kept
		}
	}
	for _, d := range recent() {
		name := Subscriber{d.Group, d.Topic}.deniedName()
		if i := slices.IndexFunc(next[name], func(old access.Denial) bool { return old.User == d.User }); i >= 0 {
			old := &next[name][i]
			if old.Began = clock.Earlier(old.Began, d.Began); d.Last-old.Last > renewMillis {
				old.Addr, old.Last = d.Addr, d.Last
			}
		} else if d.Began != 0 && count < access.MaxDenied && users[d.User] < access.MaxDeniedPerUser {
			next[name], users[d.User], count = append(next[name], d), users[d.User]+1, count+1
		}
	}
	for name, list := range next {
		if old := t.Get(name); list == nil {
			t.topics.Set(name, nil)
		} else if old == nil || !slices.Equal(list, old.d.Denials) {
			t.set(name, Deletion{Denials: list})
		} else {
			continue
		}
		t.changed(name)
	}
}
