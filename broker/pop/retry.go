package pop

import (
	"errors"
	"strconv"
	"strings"

	"skylark/broker/internal/msgprop"
	"skylark/broker/stats"
	"skylark/codec"
	"skylark/internal/innerbatch"
	"skylark/store"
)

// errHidden stands for a message that was dropped on purpose, and is no loss to report.
var errHidden = errors.New("pop: the message is behind its topic's horizon")

// giveBack puts a message into the group's retry topic, or to the dead letters. The check point was valid when the log
// ended at source.
func (s *Service) giveBack(ck *CheckPoint, source codec.PhyOffset, at codec.QueueOffset, limit int32, id returnOf) error {
	raw, err := s.original(ck, at)
	if errors.Is(err, errHidden) {
		return nil
	} else if err != nil {
		return err
	}
	rec, err := codec.ParseRecord(raw, true)
	if err != nil {
		s.o.Log.Error("popped message lost: its record is gone or damaged", "topic", ck.Topic, "group", ck.Group, "queueId",
			ck.QueueID, "offset", int64(at))
		return nil
	}
	if s.own(ck) {
		// RocketMQ leaves no record of a topic's deletion, so a check point may name a message of the next topic. The offset
		// alone does not prove that, since archives can hold records of another log.
		successor := rec.PhyOffset > source && rec.PhyOffset < s.o.Store.MaxPhyOffset() && rec.StoreTimestamp >= ck.PopTime
		if successor || s.o.Hidden != nil && s.o.Hidden(&rec) {
			return nil
		}
		source = min(source, rec.PhyOffset)
	}
	if !rec.IsInnerBatch() {
		return s.retry(ck, &rec, source, limit, id)
	}
	whole := !ck.Unpacked || codec.IsLMQ(ck.Topic)
	if whole {
		at, id = rec.QueueOffset, returnOf{} // its messages share one place
	}
	for entry := range innerbatch.Unpack(&rec, at) {
		if err := s.retry(ck, &entry, source, limit, id); err != nil || !whole {
			return err
		}
	}
	return nil
}

// retry stores the copy of a message that was not acknowledged.
func (s *Service) retry(ck *CheckPoint, rec *codec.Record, source codec.PhyOffset, limit int32, id returnOf) error {
	failures, normal := msgprop.Failures(rec), codec.NormalTopicOf(ck.Topic, ck.Group)
	m := &codec.Message{Topic: ck.Topic, Flag: rec.Flag, SysFlag: rec.SysFlag, BornTimestamp: rec.BornTimestamp,
		BornHost: s.o.StoreHost(), StoreHost: s.o.StoreHost(), ReconsumeTimes: failures + 1, Body: rec.Body,
		Properties: codec.RemoveProperty(nil, rec.Properties, codec.PropOriginStored), WaitStoreMsgOK: true,
		StoreTimestamp: rec.StoreTimestamp, PreparedTransactionOffset: id.mark}
	if !codec.IsRetryTopic(ck.Topic) {
		m.Topic = s.RetryTopics(ck.Topic, ck.Group)[0]
	}
	if _, ok := codec.LookupProperty(m.Properties, codec.PropFirstPopTime); !ok || failures == 0 {
		m.Properties = codec.RemoveProperty(nil, m.Properties, codec.PropFirstPopTime)
		m.Properties = codec.AppendProperty(m.Properties, codec.PropFirstPopTime, strconv.FormatInt(ck.PopTime, 10))
	}
	event, tooLong := stats.Revived, len(m.Topic) > codec.MaxRetryTopicLength
	if tooLong {
		s.o.Log.Error("message goes to the dead letters: the name of its retry topic is too long", "topic", ck.Topic,
			"group", ck.Group, "limit", codec.MaxRetryTopicLength)
	}
	if ck.Suspend != nil && *ck.Suspend && !tooLong {
		m.ReconsumeTimes--
	} else if failures >= limit || tooLong {
		if event, m.Topic = stats.DeadLetter, codec.DLQTopic(ck.Group); normal == m.Topic {
			return nil // it is one of the group's dead letters already
		}
		if _, ok := codec.LookupProperty(m.Properties, codec.PropRetryTopic); !ok {
			m.Properties = codec.AppendProperty(m.Properties, codec.PropRetryTopic, normal)
		}
	}
	if st, ok := s.o.Store.(*store.MessageStore); ok && event == stats.Revived && s.own(ck) {
		m.Properties = msgprop.StampOrigin(m.Properties, rec, st.Horizon(string(rec.Topic)))
	}
	m.Properties = retryProperties(m, ck.Group, rec.Properties)
	if tags, ok := codec.LookupProperty(m.Properties, codec.PropTags); ok {
		m.TagsCode = codec.TagsCode(tags)
	}
	err := s.o.MakeTopic(m.Topic)
	if err == nil && event == stats.Revived && s.o.Settings().SeparateRetryQueues {
		m.QueueID, err = ck.QueueID, s.o.GrowTopic(m.Topic, max(s.o.TopicQueues(normal), ck.QueueID+1))
	}
	if err != nil {
		return err
	}
	if event == stats.Revived && !s.acting.Load() {
		s.beginRetries(queueKey{m.Topic, ck.Group, m.QueueID})
	}
	if id.earlier != nil && id.earlier.has(m) {
		return nil
	}
	if put, alive := s.o.Forward(m, normal, source); alive {
		if err = s.appended(m, &put); err == nil {
			s.count(event, ck.Group, normal)
		}
	}
	s.trace("returned", ck.queue(), "offset", int64(rec.QueueOffset), "popTime", ck.PopTime,
		"to", m.Topic, "times", m.ReconsumeTimes, "error", err)
	return err
}

// beginRetries gives a group an offset in its retry queue, as Java does. That makes the queue part of the group's lag.
func (s *Service) beginRetries(k queueKey) {
	if s.committed(k) >= 0 {
		return
	}
	q := s.lockQueue(k)
	defer q.mu.Unlock()
	s.position(q, &Request{})
}

// retryProperties names the group in the properties of a returned message if the name of its retry topic may stand for
// other groups too, and makes them fit into a record. The stored ones always do.
func retryProperties(m *codec.Message, group string, stored []byte) []byte {
	props := m.Properties
	if _, ok := codec.LookupProperty(props, msgprop.OriginGroup); ok {
		props = codec.RemoveProperty(nil, props, msgprop.OriginGroup)
	}
	if FlagOf(m.Topic) == RetryTopicV1 && (strings.Count(m.Topic, "_") > 1 || m.Topic == codec.RetryTopic(group)) {
		props = codec.AppendProperty(props, msgprop.OriginGroup, group)
	}
	if props, ok := msgprop.Fit(props); ok {
		return props
	}
	if props, ok := msgprop.Fit(m.Properties); ok {
		return props
	}
	return stored
}
