package conn

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/reactor"
)

// Client is one client on one connection.
type Client struct {
	Conn       reactor.Conn
	ID         string
	Language   codec.LanguageCode
	Version    int
	LastUpdate int64 // ms, of the last heartbeat

	// heard is LastUpdate on the steady clock.
	heard int64
	// missed counts the heartbeats of the same client id on other connections since the last one on this.
	missed int
	// twice: another connection of this id is alive too, and that has been looked into.
	twice bool
	// broadcasts is what its own last heartbeat said.
	broadcasts bool
}

// stamp sets heard.
func (c *Client) stamp(ck clock.Clock) { c.heard = clock.Steady(ck) - max(ck.Millis()-c.LastUpdate, 0) }

// Consumers is a consumer group that has members (Java ConsumerGroupInfo).
type Consumers struct {
	Group string
	subs  atomic.Pointer[map[string]*Subscription]
	model atomic.Pointer[body.MessageModel]
	mixed atomic.Bool // its members have had different models
	own   memberFilters

	mu          sync.Mutex
	clients     map[uint64]*Client
	ids         map[string]int        // client id → connections
	signatures  map[string]uint64     // client id → what it subscribes, as a key of spoken
	spoken      map[uint64]*signature // more than one: the members do not agree
	consumeType body.ConsumeType
	from        body.ConsumeFromWhere
	fingerprint int32 // of the last V2 heartbeat, 0 = none
	differing   []string
	conflict    string
	said        string // the conflict that was reported last, "" if none or it is over
	saidAt      int64  // ms
}

func newConsumers(group string) *Consumers {
	c := &Consumers{Group: group, clients: map[uint64]*Client{}, ids: map[string]int{},
		signatures: map[string]uint64{}, spoken: map[uint64]*signature{}}
	c.subs.Store(&map[string]*Subscription{})
	c.model.Store(new(body.Clustering))
	return c
}

// Subscription is the newest that a member has for a topic, or nil. No lock, no allocation.
func (c *Consumers) Subscription(topic []byte) *Subscription { return (*c.subs.Load())[string(topic)] }

// Subscriptions are all of the group's by topic; not to be changed.
func (c *Consumers) Subscriptions() map[string]*Subscription { return *c.subs.Load() }

// Broadcasting tells that every member gets every message.
func (c *Consumers) Broadcasting() bool { return *c.model.Load() == body.Broadcasting }

// BroadcastsOn is Broadcasting for one member, whose model may not be that of the last heartbeat while a group changes it.
func (c *Consumers) BroadcastsOn(conn reactor.Conn) bool {
	if c.mixed.Load() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if cl := c.clients[conn.ID()]; cl != nil {
			return cl.broadcasts
		}
	}
	return c.Broadcasting()
}

// AllBroadcast reports whether every member has said that it broadcasts. Broadcasting follows only the last heartbeat.
func (c *Consumers) AllBroadcast() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, cl := range c.clients {
		if !cl.broadcasts {
			return false
		}
	}
	return len(c.clients) > 0
}

// Model is the group's message model.
func (c *Consumers) Model() body.MessageModel { return *c.model.Load() }

// Type and From are what the last heartbeat said.
func (c *Consumers) Type() (body.ConsumeType, body.ConsumeFromWhere) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.consumeType, c.from
}

// Pushes tells that the group's last heartbeat came from a push consumer.
func (c *Consumers) Pushes() bool {
	typ, _ := c.Type()
	return typ != body.ConsumeActively
}

// Has tells whether a connection is a member.
func (c *Consumers) Has(conn reactor.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clients[conn.ID()] != nil
}

// Clients are the members, by client id.
func (c *Consumers) Clients() []*Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := slices.Collect(maps.Values(c.clients))
	slices.SortFunc(out, func(a, b *Client) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// IDs are the members' client ids, sorted and without doubles.
func (c *Consumers) IDs() []string {
	clients := c.Clients()
	out := make([]string, 0, len(clients))
	for _, cl := range clients {
		out = append(out, cl.ID)
	}
	return slices.Compact(out)
}

// Client finds a member by its id; of several connections the one that was heard from last.
func (c *Consumers) Client(id string) *Client {
	var found *Client
	for _, cl := range c.Clients() {
		if cl.ID == id && (found == nil || cl.heard > found.heard) {
			found = cl
		}
	}
	return found
}

// updateClient enters or refreshes a member; true when it is new. c.mu is held, as below.
func (c *Consumers) updateClient(cl Client) (changed bool) {
	id := cl.Conn.ID()
	old := c.clients[id]
	c.clients[id] = &cl
	switch {
	case old == nil:
	case old.ID == cl.ID:
		cl.missed, cl.twice = old.missed, old.twice
		return false
	default:
		c.forgetID(old.ID)
	}
	c.ids[cl.ID]++
	return true
}

// forgetID is called when a connection does not speak for a client any more.
func (c *Consumers) forgetID(clientID string) {
	if c.ids[clientID]--; c.ids[clientID] <= 0 { // else another connection does
		delete(c.ids, clientID)
		c.forgetSignature(clientID)
	}
}

// removeClient takes a connection out; false when it is no member.
func (c *Consumers) removeClient(id uint64) bool {
	cl := c.clients[id]
	if cl == nil {
		return false
	}
	delete(c.clients, id)
	c.forgetSubscriptions(id)
	c.forgetID(cl.ID)
	return true
}

// IDOf returns the client id of the member on a connection, or "".
func (c *Consumers) IDOf(conn reactor.Conn) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cl := c.clients[conn.ID()]; cl != nil {
		return cl.ID
	}
	return ""
}
