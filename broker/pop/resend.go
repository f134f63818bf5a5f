package pop

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"time"

	"skylark/broker/internal/msgprop"
	"skylark/broker/stats"
	"skylark/codec"
	"skylark/store"
)

// Resend copies a dead letter into the retry topic that a group reads when it pops topic, with no attempts counted.
func (s *Service) Resend(rec *codec.Record, topic, group string) error {
	fresh := *rec
	fresh.ReconsumeTimes = 0
	fresh.Properties = codec.RemoveProperty(nil, rec.Properties, codec.PropDLQOriginTopic, codec.PropDLQOriginMessageID,
		codec.PropOriginStored)
	alive, err := s.copyTo(s.RetryTopics(topic, group)[0], &fresh, topic, group)
	if err == nil && !alive {
		return fmt.Errorf("pop: topic %s was deleted after this message", topic)
	}
	return err
}

// copyTo copies a group's retry or dead letter of topic to one of its retry topics, or to its dead letters. It stores
// nothing if topic was deleted since.
func (s *Service) copyTo(name string, rec *codec.Record, topic, group string) (alive bool, err error) {
	m, dead := rec.Message(), name == codec.DLQTopic(group)
	pops := !dead && name != codec.RetryTopic(group)
	m.PreparedTransactionOffset = 0 // it may be a mirror's mark
	m.Topic, m.QueueID, m.BornHost, m.StoreHost = name, 0, s.o.StoreHost(), s.o.StoreHost()
	m.Properties = codec.RemoveProperty(nil, rec.Properties, codec.PropRetryTopic, codec.PropDelayTimeLevel)
	if dead {
		m.Properties = codec.RemoveProperty(nil, m.Properties, codec.PropOriginStored)
	}
	if !pops && topic != "" {
		m.Properties = codec.AppendProperty(m.Properties, codec.PropRetryTopic, topic)
	}
	m.Properties = retryProperties(m, group, rec.Properties)
	if err := s.o.MakeTopic(name); err != nil {
		return false, err
	}
	if pops {
		s.beginRetries(queueKey{name, group, 0})
	}
	put, alive := s.o.Forward(m, cmp.Or(topic, string(rec.Topic)), rec.PhyOffset)
	if !alive {
		return false, nil
	}
	if err = s.appended(m, &put); err == nil && dead {
		s.count(stats.DeadLetter, group, topic)
	}
	return true, err
}

// idleBeforeMove is how long a group has not popped a topic when it is taken to have changed to pulls.
const idleBeforeMove = 30 * time.Second

// MoveRetries moves some of a group's POP retries to the retry topic of its pull consumers, which must exist. It
// reports whether more are left. With the name of that retry topic, it moves the other way.
func (s *Service) MoveRetries(topic, group string) (more bool, err error) {
	return s.moveRetries(topic, group, func(rec *codec.Record, origin string) string {
		if topic != codec.RetryTopic(group) {
			return codec.RetryTopic(group)
		}
		name := s.RetryTopics(origin, group)[0]
		_, fits := msgprop.Fit(codec.AppendProperty(codec.RemoveProperty(nil, rec.Properties, codec.PropRetryTopic,
			codec.PropDelayTimeLevel, msgprop.OriginGroup), msgprop.OriginGroup, group))
		if !fits || s.o.TopicQueues(origin) == 0 || len(name) > codec.MaxRetryTopicLength { // no pop here can get it
			return codec.DLQTopic(group)
		}
		return name
	})
}

// GiveUpRetries is MoveRetries for a group that has no consumer for them. They become dead letters.
func (s *Service) GiveUpRetries(topic, group string) (more bool, err error) {
	return s.moveRetries(topic, group, func(*codec.Record, string) string { return codec.DLQTopic(group) })
}

// moveRetries moves a batch of each retry queue. target names the topic for a retry that was first sent to origin.
func (s *Service) moveRetries(topic, group string, target func(rec *codec.Record, origin string) string,
) (more bool, _ error) {
	sources, pulled := []string{topic}, topic == codec.RetryTopic(group)
	if !pulled {
		sources = s.RetryTopics(topic, group)
	}
	storeCopy := func(rec *codec.Record) error {
		origin := topic
		if pulled {
			named, _ := rec.Property(codec.PropRetryTopic)
			origin = string(named)
		}
		_, err := s.copyTo(target(rec, origin), rec, origin, group)
		return err
	}
	for _, name := range sources {
		for _, id := range s.o.StoredQueues(name) {
			if at, _ := s.Position(name, group, id); at >= s.o.Store.MaxOffset(name, id) {
				continue
			}
			left, err := s.moveBatch(queueKey{name, group, id}, storeCopy)
			if more = more || left; err != nil {
				return more, err
			}
		}
	}
	return more, nil
}

// PoppedLately reports whether a group has popped a topic, or waited for it, within idleBeforeMove. A start counts as a pop.
func (s *Service) PoppedLately(topic, group string) bool {
	if s.o.Clock.Millis()-s.started.Load() < idleBeforeMove.Milliseconds() || s.polling.waitsFor(topic, group) {
		return true
	}
	for id := range s.o.TopicQueues(topic) {
		if q := s.peekQueue(queueKey{topic, group, id}); q != nil && s.steady()-q.used.Load() < idleBeforeMove.Milliseconds() {
			return true
		}
	}
	return false
}

// moveBatch lets the group's offset pass retries only when their copies are confirmed, since lag, a retirement and a mirror
// all take that offset for the truth. If the confirmation fails, the batch is copied again later. So that this happens once
// in an outage, a batch begins only on a confirmed log.
func (s *Service) moveBatch(k queueKey, storeCopy func(*codec.Record) error) (more bool, err error) {
	term, deleted := s.table.Load(), s.o.DeletedBefore(k.topic)
	if err := s.o.Confirm(s.o.Store.MaxPhyOffset()); err != nil || !term.serving.Load() {
		return false, err
	}
	q := s.lockQueue(k)
	from := s.position(q, &Request{})
	next := from
	end, err := s.EachRetry(GroupQueue{k.topic, k.group, k.queueID}, from, entriesPerRead, func(rec *codec.Record) error {
		err := storeCopy(rec)
		if err == nil {
			next = rec.QueueOffset + 1
		}
		return err
	})
	if q.mu.Unlock(); err == nil {
		next = end
	}
	if err := s.o.Confirm(s.o.Store.MaxPhyOffset()); err != nil {
		return false, err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	s.followMove(q)
	// Meanwhile the role, the queue or the offset may have changed.
	if !term.serving.Load() || s.o.DeletedBefore(k.topic) != deleted || s.committed(k) < 0 {
		return false, err
	}
	if at := s.position(q, &Request{}); at >= from {
		s.skip(q, false, at, next)
		s.noteProgress(q)
	}
	return next > from && next < s.o.Store.MaxOffset(k.topic, k.queueID), err
}

// EachRetry visits up to most of a group's messages in a retry queue, and returns the offset after them. It takes none.
func (s *Service) EachRetry(q GroupQueue, from codec.QueueOffset, most int, visit func(*codec.Record) error,
) (next codec.QueueOffset, err error) {
	get := store.GetRequest{Topic: q.Topic, QueueID: q.QueueID, Offset: from, MaxMsgs: most, AllowCold: true, Verify: true}
	if s.o.RetryFilter != nil {
		get.Filter = s.o.RetryFilter(q.Topic, q.Group, nil)
	}
	var res store.GetResult
	s.o.Store.Get(&get, &res)
	defer res.Messages.Release()
	rest, err := res.Messages.TryAppendTo(nil)
	for len(rest) >= codec.MinRecordBytes && err == nil {
		stored := rest[:min(max(int(binary.BigEndian.Uint32(rest)), codec.MinRecordBytes), len(rest))]
		rest = rest[len(stored):]
		if rec, damage := codec.ParseRecord(stored, true); damage != nil {
			s.o.Log.Error("retry lost: its record is damaged", "topic", q.Topic, "group", q.Group, "queueId", q.QueueID,
				"error", damage)
		} else {
			err = visit(&rec)
		}
	}
	return res.NextOffset, err
}

// FinishRetries moves a group to an offset of a retry queue, unless it is further.
func (s *Service) FinishRetries(k GroupQueue, next codec.QueueOffset) {
	q := s.lockQueue(queueKey{k.Topic, k.Group, k.QueueID})
	defer q.mu.Unlock()
	s.skip(q, false, s.position(q, &Request{}), next)
}
