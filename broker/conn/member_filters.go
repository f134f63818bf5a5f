package conn

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/internal/clock"
	"skylark/reactor"
)

// memberFilters holds what each member of a group subscribes. A change needs Consumers.mu too.
type memberFilters struct {
	mu     sync.RWMutex // is never held for more than one map operation, so an event loop may take it
	byConn map[uint64]*member
	// variants has the different filters of each topic. It is nil while all members subscribe the same.
	variants atomic.Pointer[map[string][]*Subscription]
}

type member struct {
	subs  map[string]*Subscription // by topic; never changed
	since map[string]int64         // by topic, the time in ms of the first heartbeat that named it; never changed
	// outdated means that a pull has named a subscription that no heartbeat has brought.
	outdated atomic.Bool
}

// maxVariants bounds the filters of one topic with which a message is compared.
const maxVariants = 16

// SameFilter reports whether two subscriptions have the same expression.
func (s *Subscription) SameFilter(other *Subscription) bool {
	return s.all && other.all ||
		s.Data.SubString == other.Data.SubString && s.Data.ExpressionType == other.Data.ExpressionType
}

// OwnSubscription returns what the heartbeats on a connection subscribe of a topic, or nil. known is false if none has
// brought subscriptions. If there is none of at least the given version, the response to the next heartbeat asks for
// them.
func (c *Consumers) OwnSubscription(conn reactor.Conn, topic []byte, version int64) (s *Subscription, known bool) {
	c.own.mu.RLock()
	m := c.own.byConn[conn.ID()]
	c.own.mu.RUnlock()
	if m == nil {
		return nil, false
	}
	if s = m.subs[string(topic)]; s == nil || s.Data.SubVersion < version {
		m.outdated.Store(true)
	}
	return s, true
}

// TopicsOf returns the topics that the heartbeats on a connection subscribe.
func (c *Consumers) TopicsOf(conn reactor.Conn) []string {
	c.own.mu.RLock()
	m := c.own.byConn[conn.ID()]
	c.own.mu.RUnlock()
	if m == nil {
		return nil
	}
	return slices.Collect(maps.Keys(m.subs))
}

// AskAgain makes the response to a member's next heartbeat ask for its subscriptions.
func (c *Consumers) AskAgain(conn reactor.Conn) { c.OwnSubscription(conn, nil, 0) }

// Variants returns the filters that the members have for a topic, or nil unless they differ. c may be nil.
func (c *Consumers) Variants(topic string) []*Subscription {
	if c == nil {
		return nil
	}
	if all := c.own.variants.Load(); all != nil && len((*all)[topic]) > 1 {
		return (*all)[topic]
	}
	return nil
}

// Uniform reports whether all members have the same topics and filters. Unlike Conflict, it counts the retry topic.
func (c *Consumers) Uniform() bool { return c.own.variants.Load() == nil }

// SubscribedSince returns the time in ms since which some clustering member has subscribed to a topic, or 0.
func (c *Consumers) SubscribedSince(topic string) (since int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, m := range c.own.byConn {
		if !c.clients[id].broadcasts {
			since = clock.Earlier(since, m.since[topic])
		}
	}
	return since
}

// knowsSubscriptions needs c.mu, as do the functions below.
func (c *Consumers) knowsSubscriptions(connID uint64) bool {
	m := c.own.byConn[connID]
	return m != nil && !m.outdated.Load()
}

// updateSubscriptions takes a member's heartbeat, and reports whether its topics came or went.
func (c *Consumers) updateSubscriptions(connID uint64, list []*Subscription) (changed bool) {
	before, last := *c.subs.Load(), c.own.byConn[connID]
	known := cmp.Or(last, &member{})
	subs := make(map[string]*Subscription, len(list))
	for _, s := range list {
		subs[s.Data.Topic] = newer(known.subs[s.Data.Topic], s)
	}
	since := known.since
	if !sameTopics(known.subs, subs) {
		since = make(map[string]int64, len(subs))
		for topic := range subs {
			since[topic] = cmp.Or(known.since[topic], c.clients[connID].LastUpdate)
		}
	}
	c.own.mu.Lock()
	if c.own.byConn == nil {
		c.own.byConn = map[uint64]*member{}
	}
	c.own.byConn[connID] = &member{subs: subs, since: since}
	c.own.mu.Unlock()
	switch {
	case last != nil && maps.Equal(last.subs, subs):
	case c.own.variants.Load() == nil && maps.EqualFunc(before, subs, (*Subscription).SameFilter):
		c.subs.Store(new(addNewer(maps.Clone(before), subs)))
	default:
		c.compareMembers()
	}
	if last != nil {
		before = last.subs
	}
	return !sameTopics(before, subs)
}

// newer returns s unless old, which may be nil, is the same or of a later version.
func newer(old, s *Subscription) *Subscription {
	switch {
	case old == nil, old.Data.SubVersion < s.Data.SubVersion:
		return s
	case old.Data.SubVersion == s.Data.SubVersion && !old.SameFilter(s):
		return s
	}
	return old
}

func sameTopics(a, b map[string]*Subscription) bool {
	return maps.EqualFunc(a, b, func(_, _ *Subscription) bool { return true })
}

func (c *Consumers) forgetSubscriptions(connID uint64) {
	c.own.mu.Lock()
	delete(c.own.byConn, connID)
	c.own.mu.Unlock()
	if c.own.variants.Load() != nil || len(c.own.byConn) == 0 {
		c.compareMembers()
	}
}

func addNewer(into, subs map[string]*Subscription) map[string]*Subscription {
	for topic, s := range subs {
		if old := into[topic]; old == nil || old.Data.SubVersion < s.Data.SubVersion {
			into[topic] = s
		}
	}
	return into
}

// compareMembers derives the group's subscriptions from those of its present members.
func (c *Consumers) compareMembers() {
	newest, variants, differ := map[string]*Subscription{}, map[string][]*Subscription{}, false
	for i, id := range slices.Sorted(maps.Keys(c.own.byConn)) {
		subs := c.own.byConn[id].subs
		differ = differ || i > 0 && !maps.EqualFunc(newest, subs, (*Subscription).SameFilter)
		addNewer(newest, subs)
		for topic, s := range subs {
			if known := variants[topic]; len(known) < maxVariants && !slices.ContainsFunc(known, s.SameFilter) {
				variants[topic] = append(known, s)
			}
		}
	}
	if c.subs.Store(&newest); differ {
		c.own.variants.Store(&variants)
	} else {
		c.own.variants.Store(nil)
	}
}
