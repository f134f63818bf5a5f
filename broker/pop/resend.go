package pop

import (
	"encoding/binary"
	"fmt"
	"time"

	"skylark/codec"
	"skylark/store"
)

// Resend copies a dead letter into the retry topic that a group reads when it pops topic, with no attempts counted.
func (s *Service) Resend(rec *codec.Record, topic, group string) error {
	m := rec.Message()
	m.PreparedTransactionOffset = 0 // it may be a mirror's mark
	m.Topic, m.QueueID, m.ReconsumeTimes = s.RetryTopics(topic, group)[0], 0, 0
	m.BornHost, m.StoreHost = s.o.StoreHost(), s.o.StoreHost()
	m.Properties = codec.RemoveProperty(nil, rec.Properties, codec.PropRetryTopic, codec.PropDLQOriginTopic,
		codec.PropDLQOriginMessageID, codec.PropOriginStored)
	m.Properties = retryProperties(m, group, rec.Properties)
	if err := s.o.MakeTopic(m.Topic); err != nil {
		return err
	}
	put, alive := s.o.Forward(m, topic, rec.PhyOffset)
	if !alive {
		return fmt.Errorf("pop: topic %s was deleted after this message", topic)
	}
	return s.appended(m, &put)
}

// idleBeforeMove is how long a group has not popped a topic when it is taken to have changed to pulls.
const idleBeforeMove = 30 * time.Second

// MoveRetries moves some of a group's POP retries to the retry topic of its pull consumers, which must exist. It
// reports whether more are left.
func (s *Service) MoveRetries(topic, group string) (more bool, err error) {
	for _, name := range s.RetryTopics(topic, group) {
		for id := range s.o.TopicQueues(name) {
			if at, _ := s.Position(name, group, id); at >= s.o.Store.MaxOffset(name, id) {
				continue
			}
			left, err := s.moveRetries(queueKey{name, group, id}, topic)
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

func (s *Service) moveRetries(k queueKey, topic string) (more bool, err error) {
	q := s.lockQueue(k)
	defer q.mu.Unlock()
	from := s.position(q, &Request{}, &Settings{})
	next, err := s.EachRetry(GroupQueue{k.topic, k.group, k.queueID}, from, entriesPerRead, func(rec *codec.Record) error {
		err := s.copyForPull(rec, topic, k.group)
		if err == nil {
			s.skip(q, false, from, rec.QueueOffset+1)
			s.noteProgress(q)
		}
		return err
	})
	if err != nil {
		return false, err
	}
	s.skip(q, false, from, next)
	return next > from && next < s.o.Store.MaxOffset(k.topic, k.queueID), nil
}

// EachRetry visits up to most of a group's messages in a retry queue, and returns the offset after them. It takes none.
func (s *Service) EachRetry(q GroupQueue, from codec.QueueOffset, most int, visit func(*codec.Record) error,
) (next codec.QueueOffset, err error) {
	get := store.GetRequest{Topic: q.Topic, QueueID: q.QueueID, Offset: from, MaxMsgs: most, AllowCold: true}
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
	s.skip(q, false, s.position(q, &Request{}, &Settings{}), next)
}

func (s *Service) copyForPull(rec *codec.Record, topic, group string) error {
	m := rec.Message()
	m.PreparedTransactionOffset = 0
	m.Topic, m.QueueID, m.BornHost, m.StoreHost = codec.RetryTopic(group), 0, s.o.StoreHost(), s.o.StoreHost()
	m.Properties = codec.RemoveProperty(nil, rec.Properties, codec.PropRetryTopic)
	m.Properties = codec.AppendProperty(m.Properties, codec.PropRetryTopic, topic)
	m.Properties = retryProperties(m, group, rec.Properties)
	if put, alive := s.o.Forward(m, topic, rec.PhyOffset); alive {
		return s.appended(m, &put)
	}
	return nil
}
