package consume

import (
	"slices"

	"skylark/broker/internal/clients"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

// noteReader puts the sender of a pull on the roster, unless the broker keeps its offsets.
func (q *Pull) noteReader() {
	if q.Mirror || q.Header.SysFlag&codec.PullFlagCommitOffset != 0 && q.Header.CommitOffset >= 0 {
		return
	}
	r := insight.Reader{Group: q.group.Name, Topic: q.topic.Name}
	if _, members := q.broadcastState(); members != nil || len(q.Header.ProxyForwardClientID) > 0 {
		r.Client = q.reader().ClientID
	} else if _, ok := q.svc.o.Offsets.Query(r.Group, r.Topic, q.Header.QueueID); ok {
		return
	}
	q.svc.o.Roster.Note(r, q.svc.o.Self.IsSlave())
}

// ListReaders returns the consumers that keep their own offsets in a topic, or with "" in any topic.
func (svc *Service) ListReaders(topic string) insight.Readers {
	all := insight.Readers{Incomplete: svc.o.Roster.Incomplete() || topic != "" && svc.o.Stale.Unrecorded(topic)}
	if topic == "" {
		for name := range svc.o.Store.UnsortedTopics() {
			all.Incomplete = all.Incomplete || !codec.IsLMQ(name) && !codec.IsSystemTopic(name) && svc.o.Stale.Unrecorded(name)
		}
	}
	recently := svc.o.Clock.Millis() - clients.HeartbeatWaitMillis
	all.Starting = svc.o.Self.StartMillis > recently && (all.Incomplete || svc.o.Crashed) || svc.slaveAt.Load() > recently
	all.List = slices.DeleteFunc(svc.o.Roster.List(topic), func(r insight.Reader) bool {
		return svc.isDeleted(r) || r.Client == "" && len(svc.o.Offsets.Offsets(r.Group, r.Topic)) > 0
	})
	return all
}

func (svc *Service) isDeleted(r insight.Reader) bool {
	return svc.o.Groups.Get(r.Group) == nil || svc.o.Topics.Get(r.Topic) == nil
}

// commitsEverywhere reports whether a group that once pulled without offsets now has one in each queue.
func (svc *Service) commitsEverywhere(r insight.Reader) bool {
	t := svc.o.Topics.Get(r.Topic)
	all := t != nil && r.Client == ""
	for id := int32(0); all && id < t.Config.ReadQueueNums; id++ {
		_, all = svc.o.Offsets.Query(r.Group, r.Topic, id)
	}
	return all
}

// SaveRoster removes the entries that are no longer needed, and saves the others.
func (svc *Service) SaveRoster() {
	isSlave := svc.o.Self.IsSlave()
	if !isSlave {
		svc.o.Roster.Forget(svc.commitsEverywhere)
	} else if svc.o.Store.MaxPhyOffset() > 0 {
		svc.slaveAt.Store(svc.o.Clock.Millis())
	}
	svc.o.Roster.Settle(func(r insight.Reader) bool { return svc.isDeleted(r) || svc.commitsEverywhere(r) }, isSlave)
	svc.o.Roster.Save()
}
