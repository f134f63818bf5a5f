package topic

import (
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/wording"
)

// usage counts the topics that are not the system's, and their queues.
type usage struct{ topics, queues int }

func (u *usage) add(c *body.TopicConfig, sign int) {
	u.topics += sign
	u.queues += sign * int(max(c.ReadQueueNums, c.WriteQueueNums))
}

// checkLimits refuses a change that grows the table past a limit.
func (m *Manager) checkLimits(d *delta) error {
	after, reserve, newSystem := m.usage, MaxAutoTopics, 0
	for name, c := range d.Set {
		if m.IsSystem(name) {
			if m.table.Get(name) == nil {
				newSystem++
			}
			continue
		}
		if old := m.table.Get(name); old != nil {
			after.add(&old.Config, -1)
		}
		after.add(c, 1)
		if !codec.IsRetryTopic(name) && !codec.IsDLQTopic(name) {
			reserve = 0
		}
	}
	switch o := m.live.Load(); {
	case o.MaxTopics > 0 && after.topics > max(o.MaxTopics+reserve, m.usage.topics):
		return wording.Wrapf(ErrTooMany, "the broker would have %d topics, and maxTopicNum is %d", after.topics, o.MaxTopics)
	case o.MaxQueues > 0 && after.queues > max(o.MaxQueues+reserve, m.usage.queues):
		return wording.Wrapf(ErrTooMany, "the broker would have %d queues, and maxQueueNum is %d", after.queues, o.MaxQueues)
	case o.MaxTopics > 0 && newSystem > 0 && m.Len()-m.usage.topics+newSystem > MaxAutoTopics:
		// Clients can choose such names too.
		return wording.Wrapf(ErrTooMany, "more than %d would have names of system topics", MaxAutoTopics)
	}
	return nil
}

// putAutomatic is put for topics that no tool has asked for.
func (m *Manager) putAutomatic(list ...body.TopicConfig) ([]*Topic, error) {
	if m.live.Load().MaxTopics == 0 && m.Len()+len(list) > MaxAutoTopics {
		return nil, wording.Wrapf(ErrTooMany, "there are %d, none is made automatically", m.Len())
	}
	return m.put(list...)
}
