package offset

import (
	"strings"
	"sync"

	"skylark/codec"
)

// maxJoins bounds the table of groups that began to consume a topic in this run, about 150 bytes each. Beyond it, an
// arbitrary one is forgotten.
const maxJoins = 1 << 16

// joins remembers the end of the log at the time when a group began to consume a topic.
type joins struct {
	mu sync.Mutex
	at map[[2]string]codec.PhyOffset
}

// Joined is called when a group has no offset in a queue. It returns the place in the log from which on the group has been
// consuming the topic: a queue whose first message lies at or after it is new, and the group must start at its beginning.
//
// A group without any offset in the topic joins now, at logEnd. That is remembered, because a new group takes up the queues
// one by one and must not mistake the later ones for new. For a group that joined in an earlier run the result is 0.
func (m *Manager) Joined(group, topic string, logEnd codec.PhyOffset) codec.PhyOffset {
	if m.o.ConsumedBefore != nil && m.o.ConsumedBefore(group, topic) {
		return 0
	}
	j := &m.joins
	j.mu.Lock()
	defer j.mu.Unlock()
	if m.find(group, topic).committed() {
		return j.at[[2]string{group, topic}]
	}
	if j.at == nil {
		j.at = map[[2]string]codec.PhyOffset{}
	}
	for k := range j.at {
		if len(j.at) < maxJoins {
			break
		}
		delete(j.at, k)
	}
	if len(group) <= codec.MaxRetryTopicLength && len(topic) <= codec.MaxRetryTopicLength {
		j.at[[2]string{strings.Clone(group), strings.Clone(topic)}] = logEnd
	}
	return logEnd
}

// StartAtBeginning commits 0 for a group in those of some queues in which it has no offset.
func (m *Manager) StartAtBeginning(group, topic string, queueIDs []int32) error {
	for _, id := range queueIDs {
		c, err := m.cell(group, topic, id)
		if err != nil {
			return err
		}
		if c.committed.CompareAndSwap(none, 0) {
			m.changed(c.pair)
		}
	}
	return nil
}
