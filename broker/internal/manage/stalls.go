package manage

import (
	"fmt"
	"maps"
	"sync"

	"skylark/broker/internal/history"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
)

// maxStalls bounds the ordered queues that are watched. Further ones never count as stalled.
const maxStalls = 20_000

// stalls remembers since when ordered queues wait for one message. Deliveries pay nothing for it: a queue is looked at with
// each sample of the history, and when a tool asks.
type stalls struct {
	mu      sync.Mutex
	byQueue map[pop.GroupQueue]stall
}

type stall struct {
	at          codec.QueueOffset
	holder      string
	first, last int64 // when it was seen, in steady ms
}

// watchOrder adds the holder of the queue's lock, and how long an ordered queue has waited for its first message.
func (svc *Service) watchOrder(group string, q *insight.Queue) {
	holder := svc.o.Locks.Owner(group, svc.o.Self.Queue(q.Topic, q.ID))
	if holder != "" {
		q.Owner, q.Ordered = holder, true
	}
	if q.Ordered && q.Delivered > q.Committed {
		key := pop.GroupQueue{Topic: q.Topic, Group: group, QueueID: q.ID}
		q.StalledMillis = svc.stalls.see(key, q.Committed, holder, clock.Steady(svc.o.Clock))
	}
}

func (s *stalls) see(key pop.GroupQueue, at codec.QueueOffset, holder string, now int64) (millis int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old, known := s.byQueue[key]
	if !known && len(s.byQueue) >= maxStalls {
		return 0
	}
	if !known || old.at != at || old.holder != holder {
		old.first = now
	}
	if s.byQueue == nil {
		s.byQueue = map[pop.GroupQueue]stall{}
	}
	s.byQueue[key] = stall{at, holder, old.first, now}
	return now - old.first
}

// prune follows a sample, and forgets the queues that it has not found waiting.
func (s *stalls) prune(now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byQueue, func(_ pop.GroupQueue, v stall) bool { return now-v.last > history.Step.Milliseconds()/2 })
}

// The limits of the blocked keys in one response.
const maxBlockedKeys, maxBlockedKeysOfQueue, maxKeyRunes = 1000, 20, 256

func (svc *Service) blockedKeys(group string, q *insight.Queue, most int) (list []insight.BlockedKey) {
	for _, b := range svc.o.Pop.BlockedKeys(pop.GroupQueue{Topic: q.Topic, Group: group, QueueID: q.ID}, most) {
		b.Key = fmt.Sprintf("%.*s", maxKeyRunes, b.Key)
		list = append(list, insight.BlockedKey(b))
	}
	return list
}

// firstHeldKey returns insight.KeyOrder.FirstKey. It may wait for the disk.
func (svc *Service) firstHeldKey(q *insight.Queue) *string {
	if q.ByKey.FirstHeld < 0 {
		return nil
	}
	key, ok := svc.o.Pop.KeyAt(q.Topic, q.ID, q.ByKey.FirstHeld)
	if !ok {
		return nil
	}
	return new(fmt.Sprintf("%.*s", maxKeyRunes, key))
}
