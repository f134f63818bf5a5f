package offset

import (
	"slices"

	"skylark/codec"
	"skylark/codec/body"
)

// Pull describes the last pull of a queue. It is kept in memory, for diagnosis.
type Pull struct {
	Next   codec.QueueOffset
	Conn   uint64
	Filter *body.SubscriptionData // shared and never changed
}

// NotePull is CommitPull that also remembers who pulled, and with which subscription.
func (m *Manager) NotePull(group, topic string, queueID int32, p Pull) {
	m.NotePullFrom(group, topic, queueID, p.Next, p)
}

// NotePullFrom is NotePull with the offset that was asked for.
func (m *Manager) NotePullFrom(group, topic string, queueID int32, from codec.QueueOffset, p Pull) {
	c, err := m.cell(group, topic, queueID)
	if err != nil {
		return
	}
	// A load is much cheaper than a store, and these seldom change.
	if c.pulled.Load() != int64(p.Next) {
		c.pulled.Store(int64(p.Next))
	}
	if c.pulledFrom.Load() != int64(from) {
		c.pulledFrom.Store(int64(from))
	}
	if c.puller.Load() != p.Conn {
		c.puller.Store(p.Conn)
	}
	if c.pair.filter.Load() != p.Filter {
		c.pair.filter.Store(p.Filter)
	}
}

// NotePuller changes only the connection of a queue's last pull.
func (m *Manager) NotePuller(group, topic string, queueID int32, conn uint64) {
	if c, err := m.cell(group, topic, queueID); err == nil {
		c.puller.Store(conn)
	}
}

// LastPull returns what NotePull remembered, or the zero value.
func (m *Manager) LastPull(group, topic string, queueID int32) Pull {
	c := m.find(group, topic).cell(m.light(group, queueID))
	if c == nil {
		return Pull{}
	}
	return Pull{Next: codec.QueueOffset(max(c.pulled.Load(), 0)), Conn: c.puller.Load(), Filter: c.pair.filter.Load()}
}

// Received returns the offset up to which a group has got its answers, since it has pulled again from there.
func (m *Manager) Received(group, topic string, queueID int32) codec.QueueOffset {
	if c := m.find(group, topic).cell(m.light(group, queueID)); c != nil {
		return codec.QueueOffset(max(min(c.pulledFrom.Load(), c.pulled.Load()), 0))
	}
	return 0
}

// ReadersOf lists the groups that have pulled from a topic or committed there.
func (m *Manager) ReadersOf(topic string) []string {
	return slices.Collect(m.byTopic.Rows.Get(topic).Names())
}
