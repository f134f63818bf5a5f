package lock

import (
	"cmp"
	"slices"
	"strings"

	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/internal/nested"
	"skylark/internal/persist"
)

// file is queueLocks.json. Java knows no such file and leaves it alone.
type file struct {
	Locks []owned `json:"locks"`
}

// owned is a queue with its owner.
type owned struct {
	BrokerName string `json:"brokerName"`
	ClientID   string `json:"clientId"`
	Group      string `json:"group"`
	QueueID    int32  `json:"queueId"`
	Topic      string `json:"topic"`
}

// Load reads the owners of before the restart: call it before anything else. They have half of MaxLive to renew
// their locks, from now on.
func (m *RebalanceLockManager) Load() error {
	if m.o.FS == nil {
		return nil
	}
	var f file
	found, err := persist.Load(m.o.FS, m.o.File, &f, m.o.Log)
	if err != nil || !found {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	renewed := clock.Steady(m.o.Clock) - m.o.MaxLive.Milliseconds()/2
	for i := range f.Locks {
		l := &f.Locks[i]
		if l.Group == "" || l.ClientID == "" || m.count >= MaxLocks {
			continue
		}
		locks := nested.Inner(m.groups, l.Group)
		q := body.MessageQueue{BrokerName: l.BrokerName, QueueID: l.QueueID, Topic: l.Topic}
		if locks[q] == nil {
			locks[q] = &holder{clientID: l.ClientID, renewed: renewed}
			m.count++
		}
	}
	return nil
}

// Persist writes the owners if they have changed since the last time. Expired ones are left out.
func (m *RebalanceLockManager) Persist() error {
	if m.o.FS == nil {
		return nil
	}
	m.saving.Lock()
	defer m.saving.Unlock()
	now := clock.Steady(m.o.Clock)
	m.mu.Lock()
	changes, count := m.changes, m.count
	m.mu.Unlock()
	if changes == m.saved {
		return nil
	}
	f := file{Locks: make([]owned, 0, count)}
	for p, h := range m.all {
		if !m.expired(&h, now) {
			f.Locks = append(f.Locks, owned{p.queue.BrokerName, h.clientID, p.group, p.queue.QueueID, p.queue.Topic})
		}
	}
	slices.SortFunc(f.Locks, func(a, b owned) int {
		return cmp.Or(strings.Compare(a.Group, b.Group), strings.Compare(a.Topic, b.Topic), cmp.Compare(a.QueueID, b.QueueID))
	})
	if err := persist.Save(m.o.FS, m.o.File, &f); err != nil {
		return err
	}
	m.saved = changes
	return nil
}

// Close writes the owners for the next start. From now on nothing is released: the connections end because the
// broker stops, not because their clients have gone.
func (m *RebalanceLockManager) Close() error {
	m.mu.Lock()
	m.frozen = true
	m.mu.Unlock()
	return m.Persist()
}
