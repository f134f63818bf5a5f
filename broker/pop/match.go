package pop

import (
	"slices"

	"skylark/broker/pop/internal/keyorder"
	"skylark/store"
)

// Matches reports whether a group may have a message that passes a filter. A queue in which more than limit messages wait is
// not read and counts as a match, so that a pop comes and moves the group on. It may wait for the disk.
func (s *Service) Matches(req *Request, limit int) bool {
	if req.Order && slices.ContainsFunc(s.heldBy(req), req.reads) {
		return true
	}
	if req.Lite != nil {
		for name := range req.Lite {
			if s.queueMatches(req, name, 0, limit) {
				return true
			}
		}
		return false
	}
	for _, topic := range append([]string{req.Topic}, s.RetryTopics(req.Topic, req.Group)...) {
		for id := range s.o.TopicQueues(topic) {
			if (topic != req.Topic || req.QueueID < 0 || req.QueueID == id) && s.queueMatches(req, topic, id, limit) {
				return true
			}
		}
	}
	return false
}

func (s *Service) queueMatches(req *Request, topic string, id int32, limit int) bool {
	t, key, more := s.table.Load(), queueKey{topic, req.Group, id}, false
	if t.withKeyed(key, func(k *keyorder.Queue) { more = s.hasMore(t, key, k) }) {
		return more
	}
	at, _ := s.Position(topic, req.Group, id)
	end := s.o.Store.MaxOffset(topic, id)
	switch {
	case end <= at, req.Order && s.order.blocked(req.AttemptID, key, 0):
		return false
	case req.Filter == nil, int64(end-at) > int64(limit):
		return true
	}
	res := s.getOne(key, at, req.Filter)
	res.Messages.Release()
	return res.Status != store.GetNoMatchedMessage || res.NextOffset < end
}
