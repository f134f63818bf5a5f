package namesrv

import (
	"hash/maphash"
	"slices"
	"sync"
)

// Shards and memory of the route cache.
const (
	cacheShards = 64
	// maxCachedRouteBytes bounds the encoded routes that are kept. A shard that would pass its share starts
	// anew.
	maxCachedRouteBytes = 64 << 20
)

// routeForm tells how a route is written.
type routeForm struct {
	standard bool   // standard JSON, for clients from 4.9.4 on; else the legacy form
	acting   bool   // supportActingMaster was on when it was written
	order    string // orderTopicConf
	network  string // whose addresses it has
}

// routeCache keeps encoded routes by topic. A query of a cached route costs a hash, a read lock that nobody
// holds for longer than a map access, and no allocation. Whoever changes the tables drops what it affects
// while it holds their write lock, and routes are put in by those who hold the read lock: a stale one cannot
// get in.
//
// One map under an atomic pointer, copied at every change, was the simpler design: with ten thousand topics
// filling it copies a hundred million entries.
type routeCache struct {
	seed   maphash.Seed
	shards [cacheShards]cacheShard
}

type cacheShard struct {
	mu    sync.RWMutex
	byKey map[string][]cachedRoute
	bytes int
	_     [16]byte // shards do not share cache lines
}

// cachedRoute is a route in one form. A topic has up to two for each network.
type cachedRoute struct {
	form routeForm
	text []byte
}

func (c *routeCache) init() {
	c.seed = maphash.MakeSeed()
	for i := range c.shards {
		c.shards[i].byKey = map[string][]cachedRoute{}
	}
}

// get gives a cached route or nil. The bytes are not to be changed.
func (c *routeCache) get(topic []byte, form routeForm) []byte {
	s := &c.shards[maphash.Bytes(c.seed, topic)%cacheShards]
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, e := range s.byKey[string(topic)] {
		if e.form == form {
			return e.text
		}
	}
	return nil
}

// put is called with the tables' read lock held.
func (c *routeCache) put(topic string, form routeForm, text []byte) {
	s := &c.shards[maphash.String(c.seed, topic)%cacheShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.byKey[topic], func(e cachedRoute) bool {
		return e.form == form || e.form.acting != form.acting || e.form.order != form.order
	}) {
		s.dropLocked(topic)
	}
	if s.bytes+len(text) > maxCachedRouteBytes/cacheShards {
		clear(s.byKey)
		s.bytes = 0
		if len(text) > maxCachedRouteBytes/cacheShards {
			return
		}
	}
	s.bytes += len(text)
	s.byKey[topic] = append(s.byKey[topic], cachedRoute{form, text})
}

// drop and clear are called with the tables' write lock held.
func (c *routeCache) drop(topic string) {
	s := &c.shards[maphash.String(c.seed, topic)%cacheShards]
	s.mu.Lock()
	s.dropLocked(topic)
	s.mu.Unlock()
}

func (s *cacheShard) dropLocked(topic string) {
	for _, e := range s.byKey[topic] {
		s.bytes -= len(e.text)
	}
	delete(s.byKey, topic)
}

func (c *routeCache) clear() {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		clear(s.byKey)
		s.bytes = 0
		s.mu.Unlock()
	}
}

// CachedRoute is a route as EncodedRoute wrote it last, nil if it has to be asked. It never waits.
func (m *RouteInfoManager) CachedRoute(topic []byte, form routeForm) []byte {
	return m.cache.get(topic, form)
}

// EncodedRoute writes a topic's route in form and keeps it; nil if the topic is not known. With mayWait false
// it gives up, ok false, when a change is under way.
func (m *RouteInfoManager) EncodedRoute(topic string, form routeForm, mayWait bool) (text []byte, ok bool,
	err error) {
	if mayWait {
		m.mu.RLock()
	} else if !m.mu.TryRLock() {
		return nil, false, nil
	}
	defer m.mu.RUnlock()
	r := m.route(topic, form.network)
	if r == nil {
		return nil, true, nil
	}
	r.OrderTopicConf = form.order
	if text, err = r.Encode(0, form.standard); err != nil { // form has judged the client's version
		return nil, true, err
	}
	if form.acting == m.settings().SupportActingMaster { // else the setting has just changed
		m.cache.put(topic, form, text)
	}
	return text, true, nil
}
