package console

import (
	"crypto/sha256"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"skylark/client"
)

const (
	sessionLife = 12 * time.Hour
	maxSessions = 1024
	// An address may fail maxFailures logins in a failureWindow. At most maxPeers addresses are counted apart.
	maxFailures   = 10
	failureWindow = time.Minute
	maxPeers      = 4096
)

// sessionKey is a hash, so that the time of a lookup reveals nothing.
type sessionKey [sha256.Size]byte

func keyOf(kind, secret string) sessionKey { return sha256.Sum256([]byte(kind + " " + secret)) }

// session keeps the password, because each request to a broker is signed with it.
type session struct {
	user  client.Credentials
	until time.Time
}

type sessions struct {
	mu    sync.Mutex
	table map[sessionKey]session
}

func (s *sessions) get(key sessionKey) (client.Credentials, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.table[key]
	return found.user, time.Now().Before(found.until)
}

// put ends the oldest session if there are too many.
func (s *sessions) put(key sessionKey, user client.Credentials) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.table == nil {
		s.table = map[sessionKey]session{}
	}
	maps.DeleteFunc(s.table, func(_ sessionKey, old session) bool { return time.Now().After(old.until) })
	if len(s.table) >= maxSessions {
		delete(s.table, slices.MinFunc(slices.Collect(maps.Keys(s.table)), func(a, b sessionKey) int {
			return s.table[a].until.Compare(s.table[b].until)
		}))
	}
	s.table[key] = session{user, time.Now().Add(sessionLife)}
}

func (s *sessions) remove(key sessionKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.table, key)
}

// attempts slows down the guessing of passwords.
type attempts struct {
	mu     sync.Mutex
	counts map[netip.Addr]int
	until  time.Time
}

// add returns the new count of an address.
func (a *attempts) add(peer netip.Addr, n int) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Now().After(a.until) {
		a.counts, a.until = map[netip.Addr]int{}, time.Now().Add(failureWindow)
	}
	if _, counted := a.counts[peer]; !counted && len(a.counts) >= maxPeers {
		peer = netip.Addr{}
	}
	a.counts[peer] += n
	return a.counts[peer]
}

func (a *attempts) allowed(peer netip.Addr) bool { return a.add(peer, 0) < maxFailures }

// begin counts a login as failed until refund.
func (a *attempts) begin(peer netip.Addr) bool { return a.add(peer, 1) <= maxFailures }
func (a *attempts) refund(peer netip.Addr)     { a.add(peer, -1) }
