package broker

import (
	"bytes"
	"errors"
	"sync"

	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/fastjson"
	"skylark/store"
)

// deletionGuard keeps waiting messages out of a topic while it is deleted. Without it, a service could find the topic alive
// and append just after the deletion, into the next topic of that name.
type deletionGuard struct {
	mu     sync.RWMutex // read-locked around an append, locked only to change topics
	topics map[string]int
}

var errBeingDeleted = errors.New("broker: the topic is being deleted")

// beginDeletion is called before the store deletes a topic, and end after it.
func (b *Broker) beginDeletion(topic string) (end func() error) {
	g := &b.deleting
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.topics == nil {
		g.topics = map[string]int{}
	}
	g.topics[topic]++
	return func() error {
		b.duplicates.Forget(topic)
		g.mu.Lock()
		if g.topics[topic]--; g.topics[topic] == 0 {
			delete(g.topics, topic)
		}
		g.mu.Unlock()
		return b.pop.SaveOrder()
	}
}

// forwardLocally appends m, a copy of the record at source that is meant for topic. It returns false, and appends nothing,
// if that topic, or the one that the message is about, was deleted after source was stored.
func (b *Broker) forwardLocally(m *codec.Message, topic string, source codec.PhyOffset) (store.PutResult, bool) {
	about := b.topicBehind(m, topic)
	g := &b.deleting
	g.mu.RLock()
	defer g.mu.RUnlock()
	switch {
	case b.outdated(m, topic, about, source):
		return store.PutResult{}, false
	case g.topics[topic] > 0 || g.topics[string(about)] > 0:
		return store.PutResult{Status: store.ServiceNotAvailable, Err: errBeingDeleted}, true
	}
	return b.store.Append(m), true
}

// forwardOrEscape is forwardLocally for the services that an acting master runs too.
func (b *Broker) forwardOrEscape(m *codec.Message, topic string, source codec.PhyOffset) (store.PutResult, bool) {
	switch {
	case !b.isSlave():
		return b.forwardLocally(m, topic, source)
	case b.outdated(m, topic, b.topicBehind(m, topic), source):
		return store.PutResult{}, false
	}
	return (&escapeStore{b.store, b}).Append(m), true
}

// topicBehind names the topic that a retry, a check point or an ack is about. It is nil for other messages.
func (b *Broker) topicBehind(m *codec.Message, topic string) (name []byte) {
	switch {
	case codec.IsRetryTopic(topic):
		name, _ = codec.LookupProperty(m.Properties, codec.PropRetryTopic)
	case topic == b.pop.ReviveTopic(): // the key begins with the topic, also in Java
		name, _ = codec.LookupProperty(m.Properties, codec.PropUniqKey)
		name, _, _ = bytes.Cut(name, []byte(codec.TopicGroupSeparator))
	}
	return name
}

// outdated reports whether topic or about was deleted after source was stored.
func (b *Broker) outdated(m *codec.Message, topic string, about []byte, source codec.PhyOffset) bool {
	switch {
	case source < b.store.DeletedBefore(topic):
		return true
	case about == nil || source >= b.store.DeletedBefore(string(about)):
		return false
	case topic != b.pop.ReviveTopic():
		return true
	}
	var ck pop.CheckPoint // that of an acting master is about its own topic
	return fastjson.Unmarshal(m.Body, &ck) != nil || ck.BrokerName == "" || ck.BrokerName == b.cfg.broker.BrokerName
}
