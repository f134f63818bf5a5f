package clients

import (
	"slices"
	"strings"
	"sync"

	"skylark/broker/broadcast"
	"skylark/codec"
	"skylark/reactor"
)

// NewQueues knows the queues that a connection must read from their start, whatever offset its client has. Each table has at
// most broadcast.MaxQueues entries.
type NewQueues struct {
	mu sync.Mutex
	// known is how many queues a topic had when a broadcasting consumer subscribed to it. The client would begin at the end of
	// the others, when it learns of them.
	known  map[groupTopic]int32
	pulled map[groupQueue]bool // of those others
	// stale is where the client was in a deleted topic. It goes on there when the topic is made again.
	stale map[groupQueue]codec.QueueOffset
}

func (s *Session) lockNewQueues() *NewQueues {
	if s.NewQueues.Load() == nil {
		s.NewQueues.CompareAndSwap(nil, &NewQueues{known: map[groupTopic]int32{}, pulled: map[groupQueue]bool{},
			stale: map[groupQueue]codec.QueueOffset{}})
	}
	n := s.NewQueues.Load()
	n.mu.Lock()
	return n
}

func (s *Session) noteBroadcast(group, topic string, queues int32) {
	n := s.lockNewQueues()
	defer n.mu.Unlock()
	if _, ok := n.known[groupTopic{group, topic}]; !ok && len(n.known) < broadcast.MaxQueues &&
		len(topic) <= codec.MaxRetryTopicLength {
		n.known[groupTopic{strings.Clone(group), strings.Clone(topic)}] = queues
	}
}

// BeginDeletion calls NoteDeleted for the last pulls of a topic, because it may be made again before the next ones.
func (svc *Service) BeginDeletion(topic string, queues []int32) {
	for _, group := range slices.Concat(svc.o.Offsets.GroupsOf(topic), svc.members.GroupsOf(topic)) {
		for _, id := range queues {
			last := svc.o.Offsets.LastPull(group, topic, id)
			if s, ok := svc.sessions.Load(last.Conn); ok && last.Next > 0 {
				s.(*Session).NoteDeleted(group, topic, id, last.Next)
			}
		}
	}
}

// HasStaleOffset reports whether a client would commit an offset of a deleted topic.
func HasStaleOffset(c reactor.Conn, group, topic string, id int32) bool {
	s := SessionOf(c)
	if s == nil || s.NewQueues.Load() == nil {
		return false
	}
	n := s.lockNewQueues()
	defer n.mu.Unlock()
	return n.stale[groupQueue{group, topic, id}] > 0
}

// NoteDeleted says where the client pulls next in a deleted topic. Tools and mirrors choose their offsets themselves.
func (s *Session) NoteDeleted(group, topic string, id int32, at codec.QueueOffset) {
	if codec.IsPredefinedGroup(group) {
		return
	}
	n := s.lockNewQueues()
	defer n.mu.Unlock()
	if _, broadcasts := n.known[groupTopic{group, topic}]; broadcasts {
		n.known[groupTopic{group, topic}] = 0
		delete(n.pulled, groupQueue{group, topic, id})
	}
	if at > 0 && len(n.stale) < broadcast.MaxQueues {
		n.stale[groupQueue{group, topic, id}] = at
	}
}

// Take is called for each accepted pull. It reports, once for a queue, that the pull would skip its first messages. stale
// says that the offset is one of a deleted topic.
func (n *NewQueues) Take(group, topic string, id int32, at codec.QueueOffset) (skips, stale bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	q := groupQueue{group, topic, id}
	if old, ok := n.stale[q]; ok {
		stale = old == at
		delete(n.stale, q)
	}
	if known, ok := n.known[groupTopic{group, topic}]; ok && id >= known && !n.pulled[q] && len(n.pulled) < broadcast.MaxQueues {
		n.pulled[q], skips = true, at > 0
	}
	return skips || stale, stale
}
