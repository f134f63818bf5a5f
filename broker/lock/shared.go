package lock

import (
	"fmt"

	"skylark/internal/clock"
	"skylark/internal/nested"
	"skylark/internal/tablelog"
)

// Shared returns the locks as the replicas of a group share them; a value is the holder's id. A renewal is a change, and
// a replica counts the time of a lock from when it applies one. So no clocks are compared, and a lock never ends sooner
// on a replica than on the master.
func (m *RebalanceLockManager) Shared() tablelog.Shared { return shared{m} }

type shared struct{ m *RebalanceLockManager }

const keyFormat = "%q %q %q %d"

func (p place) key() string {
	return fmt.Sprintf(keyFormat, p.group, p.queue.BrokerName, p.queue.Topic, p.queue.QueueID)
}

func (s shared) Watch(changed func()) { s.m.dirty.Watch(changed) }

func (s shared) Changes() tablelog.Entries {
	e := tablelog.Entries{}
	for p := range s.m.dirty.Take() {
		var holder []byte
		s.m.mu.Lock()
		if h := s.m.groups[p.group][p.queue]; h != nil {
			holder = []byte(h.clientID)
		}
		s.m.mu.Unlock()
		e[p.key()] = holder
	}
	return e
}

func (s shared) Snapshot() tablelog.Entries {
	e := tablelog.Entries{}
	for p, h := range s.m.all {
		e[p.key()] = []byte(h.clientID)
	}
	return e
}

func (s shared) Apply(changes tablelog.Entries) error {
	now := clock.Steady(s.m.o.Clock)
	for key, clientID := range changes {
		var p place
		if _, err := fmt.Sscanf(key, keyFormat, &p.group, &p.queue.BrokerName, &p.queue.Topic, &p.queue.QueueID); err != nil {
			return fmt.Errorf("lock: shared entry %s: %w", key, err)
		}
		s.m.set(p, clientID, now)
	}
	return nil
}

// set gives a lock to a client, or with nil releases it.
func (m *RebalanceLockManager) set(p place, clientID []byte, now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if h := m.groups[p.group][p.queue]; h != nil && h.clientID == string(clientID) {
		h.renewed = now
		return
	} else if h != nil {
		m.release(p.group, p.queue, h, nil)
	}
	if clientID != nil {
		nested.Inner(m.groups, p.group)[p.queue] = &holder{clientID: string(clientID), renewed: now}
		m.count++
		m.changes++
	}
}
