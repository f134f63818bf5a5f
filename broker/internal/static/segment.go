package static

import (
	"net/netip"

	"skylark/broker/statictopic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/wording"
	"skylark/store"
)

// segment is a physical queue, here or on another broker. Its methods take and return physical offsets.
type segment struct {
	*statictopic.Segment
	svc   *Service
	topic string
	local bool
}

func (svc *Service) segment(q *statictopic.Queue, i int) segment {
	return segment{q.Segments[i], svc, q.Topic, svc.IsLocal(q.Segments[i])}
}

// queueOf makes a queue of a mapping's list, whichever broker leads it.
func queueOf(topic string, items []body.LogicQueueMappingItem) *statictopic.Queue {
	q := &statictopic.Queue{Topic: topic}
	for i := range items {
		q.Segments = append(q.Segments, (*statictopic.Segment)(&items[i]))
	}
	return q
}

// physical addresses the segment's own queue on its broker.
func (s segment) physical() codec.TopicHeader {
	return codec.TopicHeader{RPCHeader: codec.RPCHeader{BrokerName: s.BrokerName}, Logical: new(false)}
}

func (s segment) query(code int, header, into any) error {
	answer, err := s.svc.ask(s.topic, s.BrokerName, code, header)
	if err != nil {
		return err
	}
	return codec.DecodeHeader(answer, into)
}

func (s segment) queryOffset(code int, header any) (codec.QueueOffset, error) {
	var h codec.OffsetResponseHeader
	err := s.query(code, header, &h)
	return h.Offset, err
}

func (s segment) header() *codec.TopicQueueRequestHeader {
	return &codec.TopicQueueRequestHeader{TopicHeader: s.physical(), Topic: s.topic, QueueID: s.QueueID}
}

func (s segment) end() (codec.QueueOffset, error) {
	if s.local {
		err := s.svc.CheckSealed(s.topic, s.QueueID)
		return s.svc.o.Store.MaxOffset(s.topic, s.QueueID), err
	}
	end, err := s.queryOffset(codec.ReqGetMaxOffset, s.header())
	if err == nil {
		err = s.checkKept(end)
	}
	return end, err
}

// checkKept must confirm every offset that another broker tells, because a broker without its store answers too, perhaps for
// an ordinary topic of the same name. It takes time to fill one, so a recent check is enough for an offset above 0.
func (s segment) checkKept(told codec.QueueOffset) error {
	svc, key := s.svc, share{s.topic, s.BrokerName}
	svc.mu.Lock()
	recent := svc.kept[key]
	svc.mu.Unlock()
	if recent && told > 0 {
		return nil
	}
	theirs, err := svc.mappingOf(s.topic, s.BrokerName)
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if svc.kept[key] = err == nil && theirs != nil; err == nil && theirs == nil {
		return wording.Errorf("%s has lost its part of the static topic %s", s.BrokerName, s.topic)
	}
	return err
}

// bounds returns the offsets of its first message and behind its last.
func (s segment) bounds() (first, end codec.QueueOffset, err error) {
	if s.local {
		first = s.svc.o.Store.MinOffset(s.topic, s.QueueID)
	} else if first, err = s.queryOffset(codec.ReqGetMinOffset, s.header()); err != nil {
		return 0, 0, err
	}
	end, err = s.end()
	return max(first, codec.QueueOffset(s.StartOffset)), end, err
}

func (s segment) earliestTime() (int64, error) {
	if s.local {
		return s.svc.o.Store.EarliestStoreTime(s.topic, s.QueueID), nil
	}
	var h codec.GetEarliestMsgStoreTimeResponseHeader
	err := s.query(codec.ReqGetEarliestMsgStoreTime, s.header(), &h)
	return h.Timestamp, err
}

// search returns the offset of the first message at or after a time, or the end.
func (s segment) search(millis int64) (codec.QueueOffset, error) {
	if s.local {
		return s.svc.o.Store.SearchByTime(s.topic, s.QueueID, millis, store.BoundaryLower)
	}
	return s.queryOffset(codec.ReqSearchOffsetByTimestamp, &codec.SearchOffsetRequestHeader{TopicHeader: s.physical(),
		Topic: s.topic, QueueID: s.QueueID, Timestamp: millis, BoundaryType: codec.BoundaryLower})
}

// progress returns a group's offset. With orStart, another broker may answer for a new group as it does for any queue.
func (s segment) progress(group string, orStart bool) (at codec.QueueOffset, found bool, err error) {
	if s.local {
		at, found = s.svc.o.Offsets.Query(group, s.topic, s.QueueID)
		return at, found, nil
	}
	at, err = s.queryOffset(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{TopicHeader: s.physical(),
		ConsumerGroup: group, Topic: s.topic, QueueID: s.QueueID, SetZeroIfNotFound: &orStart})
	if client.IsResponse(err, codec.RespQueryNotFound) {
		return 0, false, s.checkKept(0)
	} else if err == nil {
		err = s.checkKept(at)
	}
	return at, err == nil, err
}

// isAhead is Service.IsAhead at the segment's broker, where the group has an offset.
func (s segment) isAhead(group string) (bool, error) {
	if s.local {
		return s.svc.IsAhead(group, s.topic, s.QueueID), nil
	}
	answer, err := s.svc.ask(s.topic, s.BrokerName, codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{
		TopicHeader: s.physical(), ConsumerGroup: group, Topic: s.topic, QueueID: s.QueueID})
	return err == nil && answer.Get(AheadField) == "true", err
}

func (s segment) commit(group string, at codec.QueueOffset) error {
	if s.local {
		return s.svc.o.Offsets.Commit(netip.AddrPort{}, group, s.topic, s.QueueID, at)
	}
	_, err := s.svc.ask(s.topic, s.BrokerName, codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{
		TopicHeader: s.physical(), ConsumerGroup: group, Topic: s.topic, QueueID: s.QueueID, CommitOffset: at})
	return err
}

// groups returns those that have offsets in the topic on the segment's broker, which is not this one.
func (s segment) groups() ([]string, error) {
	answer, err := s.svc.ask(s.topic, s.BrokerName, codec.ReqQueryTopicConsumeByWho, &codec.TopicRequestHeader{Topic: s.topic})
	var list body.GroupList
	if err == nil {
		err = body.Decode(answer.Body, &list)
	}
	return list.GroupList, err
}
