package pop

import (
	"strings"

	"skylark/codec"
)

// GroupQueue names a queue as one group consumes it.
type GroupQueue struct {
	Topic, Group string
	QueueID      int32
}

// Unacked describes the popped messages of a queue that are neither acknowledged nor returned.
type Unacked struct {
	Count       int64
	First, Last codec.QueueOffset
	Ordered     bool
}

// Unacked covers the messages from an offset on, of one group or with "" of all. It knows unordered pops only since the
// broker's start.
func (s *Service) Unacked(group string, from codec.QueueOffset) map[GroupQueue]Unacked {
	out := map[GroupQueue]Unacked{}
	add := func(q GroupQueue, at codec.QueueOffset, ordered bool) {
		if at < from || group != "" && q.Group != group {
			return
		}
		u, ok := out[q]
		if !ok {
			u.First = at
		}
		out[q] = Unacked{u.Count + 1, min(u.First, at), max(u.Last, at), ordered}
	}
	s.ledger.mu.Lock()
	for k, e := range s.ledger.table {
		for i := range int(e.ck.Num) {
			if e.acked&(1<<i) == 0 {
				add(GroupQueue{k.topic, k.group, k.queueID}, e.ck.offset(i), false)
			}
		}
	}
	s.ledger.mu.Unlock()

	s.order.mu.Lock()
	defer s.order.mu.Unlock()
	for name, queues := range s.order.table {
		topic, owner, _ := strings.Cut(name, codec.TopicGroupSeparator)
		for id, o := range queues {
			for i := range o.Offsets {
				if o.CommitBits&(1<<i) == 0 {
					add(GroupQueue{topic, owner, id}, codec.QueueOffset(o.offset(i)), true)
				}
			}
		}
	}
	return out
}

// Pops reports whether a group has popped a queue lately.
func (s *Service) Pops(topic, group string, queueID int32) bool {
	return s.peekQueue(topic, group, queueID) != nil
}
