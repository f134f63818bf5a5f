package newqueues

import (
	"strings"
	"sync"

	"skylark/broker/internal/stale"
	"skylark/codec"
)

// Each replica group has its own policies, so a group may begin on the others while this one still denies it. Producers go
// on sending here, so the group must start where the queues ended at its first attempt. The entries stay in memory, because
// a user without rights must not be able to store anything.

// These bound the pairs of a group and a topic that are remembered.
const maxDenied, maxDeniedPerUser = 16384, 4096

// denials has the consumers that access control has denied within newFor.
type denials struct {
	mu    sync.Mutex
	spans map[stale.Subscriber]span
	users map[string]int // how many spans each has begun
}

// span has the times in ms of a first and a last denial.
type span struct {
	first, last int64
	user        string // of the first
}

// Denied is told that a known user was not allowed to consume a topic. It does not wait, and keeps no argument.
func (svc *Service) Denied(user, group, name string) {
	if len(group) > codec.MaxRetryTopicLength || !svc.isOrdinary(name) {
		return
	}
	d, now := &svc.denied, svc.o.Clock.Millis()
	d.mu.Lock()
	defer d.mu.Unlock()
	s, known := d.spans[stale.Subscriber{Group: group, Topic: name}]
	if !known {
		if len(d.spans) >= maxDenied || d.users[user] >= maxDeniedPerUser {
			return
		}
		s = span{first: now, user: strings.Clone(user)}
		d.users[s.user]++
	}
	s.last = now
	d.spans[stale.Subscriber{Group: strings.Clone(group), Topic: strings.Clone(name)}] = s
}

// MayOwe reports whether OwedFrom can have an offset for a group. It does not wait.
func (svc *Service) MayOwe(group, name string) bool {
	s := stale.Subscriber{Group: group, Topic: name}
	return svc.o.Stale.Awaits(s) || svc.denied.since(s) != 0
}

// since returns the time in ms of a subscriber's first denial, or 0.
func (d *denials) since(s stale.Subscriber) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.spans[s].first
}

func (d *denials) forget(match func(stale.Subscriber, span) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for who, s := range d.spans {
		if match(who, s) {
			delete(d.spans, who)
			if d.users[s.user]--; d.users[s.user] == 0 {
				delete(d.users, s.user)
			}
		}
	}
}

func (svc *Service) expireDenials() {
	oldest := svc.o.Clock.Millis() - newFor.Milliseconds()
	svc.denied.forget(func(_ stale.Subscriber, s span) bool { return s.last < oldest })
}
