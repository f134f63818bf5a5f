package delivery

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"sync"

	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/fastjson"
	"skylark/internal/shared/storeerr"
	"skylark/store"
)

// engineStore is the store as the engines read it.
type engineStore struct {
	*store.MessageStore
	svc *Service
}

// escapeStore is the store of the engines that deliver. On an acting master it sends messages to other brokers. If that is
// off or fails, the messages wait.
type escapeStore struct{ engineStore }

// Append stores m. A successful result without EndOffset means that another broker has it.
func (e *escapeStore) Append(m *codec.Message) store.PutResult {
	svc := e.svc
	if !svc.o.Self.IsSlave() {
		return e.MessageStore.Append(m)
	}
	if !svc.o.Self.Acting.Load() {
		return store.PutResult{Status: store.ServiceNotAvailable, Err: store.ErrNotMaster}
	} else if !svc.o.Self.Escapes() {
		return store.PutResult{Status: store.ServiceNotAvailable, Err: errEscapeOff}
	}
	if err := svc.o.SendDue(m); err != nil {
		return store.PutResult{Status: store.ServiceNotAvailable, Err: err}
	}
	return store.PutResult{Status: store.PutOK, Count: 1}
}

// QueueEntries ends before a damaged record on an acting master, so the engines wait there as they do for a repair. The
// master may have the record, and would skip it if it adopted progress beyond it.
func (e *engineStore) QueueEntries(topic string, id int32, from store.QueueOffset, count int) []store.QueueEntry {
	entries := e.MessageStore.QueueEntries(topic, id, from, count)
	if !e.svc.o.Self.Acting.Load() {
		return entries
	}
	var buf []byte
	for i, entry := range entries {
		var err error
		if buf, err = e.ReadRecord(entry.PhyOffset, buf); err == nil {
			_, err = codec.ParseRecord(buf, true)
		}
		if storeerr.IsGone(err) {
			return entries[:i]
		}
	}
	return entries
}

var errEscapeOff = fmt.Errorf("broker: this slave delivers nothing (enableRemoteEscape)")

// deletionGuard keeps waiting messages out of a topic while it is deleted. Without it, a service could find the topic alive
// and append just after the deletion, into the next topic of that name.
type deletionGuard struct {
	mu     sync.RWMutex // read-locked around an append, locked only to change topics
	topics map[string]int
}

var errBeingDeleted = errors.New("broker: the topic is being deleted")

// BeginDeletion is called before the store deletes a topic, and end after it.
func (svc *Service) BeginDeletion(topic string) (end func()) {
	g := &svc.deleting
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.topics == nil {
		g.topics = map[string]int{}
	}
	g.topics[topic]++
	return func() {
		g.mu.Lock()
		if g.topics[topic]--; g.topics[topic] == 0 {
			delete(g.topics, topic)
		}
		g.mu.Unlock()
	}
}

// Forward appends m, a copy of the record at source that is meant for topic. It returns false, and appends nothing,
// if that topic, or the one that the message is about, was deleted after source was stored.
func (svc *Service) Forward(m *codec.Message, topic string, source codec.PhyOffset) (store.PutResult, bool) {
	about := svc.subjectTopic(m, topic)
	g := &svc.deleting
	g.mu.RLock()
	defer g.mu.RUnlock()
	switch {
	case svc.outdated(m, topic, about, source), codec.IsReplicationTopic(m.Topic): // a client has forged the real topic
		return store.PutResult{}, false
	case g.topics[topic] > 0 || g.topics[string(about)] > 0:
		return store.PutResult{Status: store.ServiceNotAvailable, Err: errBeingDeleted}, true
	}
	svc.keepInTopic(m)
	put := svc.o.Store.AppendFromReserve(m)
	if topic == svc.reviveTopic && put.Status == store.PutOK {
		svc.reviveEnd.Store(int64(put.EndOffset))
	}
	return put, true
}

// keepInTopic gives a message another queue if its own was removed while it waited, or takes no messages any more.
func (svc *Service) keepInTopic(m *codec.Message) {
	if m.QueueID <= 0 || m.Topic == svc.reviveTopic || m.Topic == codec.ScheduleTopic {
		return
	}
	if t := svc.o.Topics.Get(m.Topic); t != nil && t.Config.ReadQueueNums > 0 {
		m.QueueID %= min(t.Config.ReadQueueNums, cmp.Or(max(t.Config.WriteQueueNums, 0), t.Config.ReadQueueNums))
	}
}

// forwardOrEscape is Forward for delays and timers, which an acting master runs too. It may wait for the replicas.
func (svc *Service) forwardOrEscape(m *codec.Message, topic string, source codec.PhyOffset) (store.PutResult, bool) {
	switch {
	case source < svc.VoidBefore(topic):
		return store.PutResult{}, false
	case !svc.o.Self.IsSlave() && svc.o.Durable.Replicated():
		svc.awaitWindow()
		put, alive := svc.Forward(m, topic, source)
		if alive && put.Status == store.PutOK {
			svc.fillWindow(&put)
			svc.recordInEachFile(&put)
		}
		return put, alive
	case !svc.o.Self.IsSlave():
		return svc.Forward(m, topic, source)
	case svc.outdated(m, topic, svc.subjectTopic(m, topic), source):
		return store.PutResult{}, false
	}
	return (&escapeStore{engineStore{svc.o.Store, svc}}).Append(m), true
}

// queueAndOffset follows the topic in the key of a check point or an ack.
var queueAndOffset = regexp.MustCompile(`@\d+@\d+@`)

// subjectTopic names the topic that a retry, a check point or an ack is about. It is nil for other messages.
func (svc *Service) subjectTopic(m *codec.Message, topic string) (name []byte) {
	switch {
	case codec.IsRetryTopic(topic):
		name, _ = codec.LookupProperty(m.Properties, codec.PropRetryTopic)
	case topic == svc.reviveTopic: // the key begins with the topic, also in Java
		name, _ = codec.LookupProperty(m.Properties, codec.PropUniqKey)
		if bytes.Contains(name, []byte(codec.LMQPrefix)) { // a light name may hold the separator
			if at := queueAndOffset.FindIndex(name); at != nil {
				return name[:at[0]]
			}
		}
		name, _, _ = bytes.Cut(name, []byte(codec.TopicGroupSeparator))
	}
	return name
}

// hidden reports whether a retry that has waited at source lies behind the horizon of its topic.
func (svc *Service) hidden(topic []byte, source codec.PhyOffset) bool {
	h := svc.o.Store.Horizon(string(topic))
	return source < h.End && h.Hides(svc.o.Store.StoreTimeAfter(source), int64(source))
}

// outdated reports whether topic or about was deleted after source was stored, or a retry is hidden.
func (svc *Service) outdated(m *codec.Message, topic string, about []byte, source codec.PhyOffset) bool {
	switch {
	case source < svc.o.Store.DeletedBefore(topic), about != nil && codec.IsRetryTopic(m.Topic) && svc.hidden(about, source):
		return true
	case about == nil || source >= svc.o.Store.DeletedBefore(string(about)):
		return false
	case topic != svc.reviveTopic:
		return true
	}
	var ck pop.CheckPoint // that of an acting master is about its own topic
	return fastjson.Unmarshal(m.Body, &ck) != nil || ck.BrokerName == "" || ck.BrokerName == svc.o.Config.Broker().BrokerName
}

// VoidBefore is the log offset before which the waiting messages of a topic are never delivered: the topic was deleted, or
// another cluster has taken them over.
func (svc *Service) VoidBefore(topic string) codec.PhyOffset {
	if svc.o.TakenOverBefore == nil {
		return svc.o.Store.DeletedBefore(topic)
	}
	return max(svc.o.Store.DeletedBefore(topic), svc.o.TakenOverBefore(topic))
}
