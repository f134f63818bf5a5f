package upstream

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/shared/resperr"
)

// Some clients name no broker, and all brokers have the proxy's address. An offset that is meant for one broker would skip
// messages at another. So the proxy infers a broker only if the client can mean no other, not even one that is down.

// RouteGrace is how long clients may use a broker that has left a topic's route. They ask for routes every 30 s, and commit
// a queue's offset in the next rebalance.
const RouteGrace = 2 * time.Minute

// sightings is the brokers that clients may know.
type sightings struct {
	asked   atomic.Bool // the name servers have told which brokers they remember
	listed  atomic.Bool // they have named one, which RocketMQ's never do
	several atomic.Bool // there has been another name than first

	mu      sync.Mutex
	first   string
	byTopic map[string]map[string]time.Time // when each broker was first missed in the topic's route, or zero
}

// noteBroker is called with mu.
func (s *sightings) noteBroker(name string) {
	if s.first == "" {
		s.first = name
	} else if s.first != name {
		s.several.Store(true)
	}
}

// noteBrokers is called before a directory is published. It asks once for the brokers that went down before the proxy began.
func (c *Cluster) noteBrokers(d directory) {
	s := &c.sightings
	s.mu.Lock()
	for name := range d {
		s.noteBroker(name)
	}
	s.mu.Unlock()
	if len(d) == 1 && !s.several.Load() && !s.asked.Load() {
		all, err := c.loadShares(codec.AutoCreateTopicKey) // those of any topic name all brokers
		s.noteRemembered(all)
		s.listed.Store(len(all) > 0)
		s.asked.Store(err == nil)
	}
}

// noteRemembered leaves out current shares. Their brokers are listed, or are the source of a mirror.
func (s *sightings) noteRemembered(all shares) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, share := range all {
		if !share.Current {
			s.noteBroker(name)
		}
	}
}

// holders returns the entry of a topic in byTopic. It is called with mu.
func (c *Cluster) holders(topic string) map[string]time.Time {
	all := c.sightings.byTopic
	if all[topic] == nil {
		for other := range all { // evicts at random
			if len(all) < c.routes.maxEntries {
				break
			}
			delete(all, other)
		}
		all[strings.Clone(topic)] = map[string]time.Time{}
	}
	return all[topic]
}

// noteRoute records a route that the proxy has loaded. A broker that has failed with writable queues stays in it.
func (c *Cluster) noteRoute(topic string, r route, all shares) {
	c.sightings.noteRemembered(all)
	c.sightings.mu.Lock()
	defer c.sightings.mu.Unlock()
	holders := c.holders(topic)
	for name, share := range all {
		if share.Queues > 0 && holders[name].IsZero() {
			holders[name] = time.Time{}
		}
	}
	for name, missed := range holders {
		if missed.IsZero() {
			holders[name] = time.Now()
		}
	}
	for _, q := range slices.Concat(r.all, r.placed) {
		holders[q.BrokerName] = time.Time{}
	}
}

// NoteRouted records that a client is given a route with a broker. That route may be newer than the proxy's own.
func (c *Cluster) NoteRouted(ctx context.Context, topic, broker string) {
	_, _ = c.Addr(ctx, broker) // has the brokers listed again if this one is new
	c.sightings.mu.Lock()
	defer c.sightings.mu.Unlock()
	c.holders(topic)[broker] = time.Time{}
}

// SoleBroker is OnlyBroker if neither the proxy nor the name servers remember a second broker name. It does not wait.
func (c *Cluster) SoleBroker() string {
	// In this order, because a second broker is noted before it is listed.
	if broker := c.OnlyBroker(); c.sightings.asked.Load() && !c.sightings.several.Load() {
		return broker
	}
	return ""
}

// RemembersOneBroker reports whether there is a SoleBroker, and the name servers would remember another.
func (c *Cluster) RemembersOneBroker() bool { return c.SoleBroker() != "" && c.sightings.listed.Load() }

// SameBroker reports whether two names are equal, or those of a mirror's source and target.
func (c *Cluster) SameBroker(a, b string) bool { return c.ownName(a) == c.ownName(b) }

// OnlyHolder returns the broker of a topic, or "" if its route has several. It returns an error if clients may still
// mean a broker that has left the route, and TOPIC_NOT_EXIST if no broker is known to have the topic.
func (c *Cluster) OnlyHolder(ctx context.Context, topic string) (string, error) {
	r, err := c.routes.getTimely(ctx, topic)
	if Code(err) == codec.RespTopicNotExist {
		all, err := c.loadShares(topic)
		if err != nil {
			return "", err
		}
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if all[name].Queues > 0 && !all[name].Current {
				return "", mayBeMeantFor(name)
			}
		}
	}
	if len(r.names) != 1 {
		return "", Refusal(err)
	}
	c.sightings.mu.Lock()
	defer c.sightings.mu.Unlock()
	holders := c.sightings.byTopic[topic]
	for _, name := range slices.Sorted(maps.Keys(holders)) {
		if missed := holders[name]; !c.SameBroker(name, r.names[0]) && (missed.IsZero() || time.Since(missed) < RouteGrace) {
			return "", mayBeMeantFor(name)
		}
	}
	return r.names[0], nil
}

// mayBeMeantFor is not VERSION_NOT_SUPPORTED, which Java's client before 5.0 takes for a group without an offset.
func mayBeMeantFor(broker string) error {
	return resperr.Newf(codec.RespServiceNotAvailable, "the request has no field bname, and may be meant for "+
		"broker %s; if that is gone for good, run `mqadmin wipeWritePerm -b %[1]s`", broker)
}
