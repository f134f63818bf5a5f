package pop

import (
	"slices"

	"skylark/broker/pop/internal/keyorder"
	"skylark/store"
)

// Matches reports whether a group may have a message that passes a filter. A queue in which more than limit messages wait is
// not read and counts as a match, so that a pop comes and moves the group on. It may wait for the disk.
func (s *Service) Matches(req *Request, limit int) bool {
	if req.Order && slices.ContainsFunc(s.heldBy(req), func(k queueKey) bool { return !s.leavesToPuller(req, k) }) {
		return true
	}
	for k := range s.queuesOf(req) {
		if !req.withholds(k) && s.queueMatches(req, k, limit) {
			return true
		}
	}
	return false
}

func (s *Service) queueMatches(req *Request, key queueKey, limit int) bool {
	if s.leavesToPuller(req, key) {
		return false
	}
	if q := s.peekQueue(key); q != nil { // Committed wakes waiters before its move is followed
		q.mu.Lock()
		s.followMove(q)
		q.mu.Unlock()
	}
	t, more := s.table.Load(), false
	if t.withKeyed(key, func(k *keyorder.Queue) { more = s.hasMore(t, key, k) }) {
		return more
	}
	at, _ := s.Position(key.topic, key.group, key.queueID)
	end := s.o.Store.MaxOffset(key.topic, key.queueID)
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
