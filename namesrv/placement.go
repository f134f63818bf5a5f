package namesrv

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/liveness"
)

const (
	// maxAbsentPlacements bounds the placements of broker names that are not registered.
	maxAbsentPlacements = 1024
	// maxAbsence is how long a running name server remembers such a name. It is the default time for which messages are kept.
	maxAbsence = 72 * time.Hour
)

// placement is the writable queues of a broker name, as its master registered them. Proxies hash message groups over these.
// Unlike a route it outlasts failures, so that only a deliberate change moves a group.
type placement struct {
	Cluster string           `json:"cluster"`
	Queues  map[string]int32 `json:"queues"` // by topic; 0 if none is writable

	absentSince time.Time
}

// placementOf returns the placement of a registered broker name, and makes it if there is none.
func (m *RouteInfoManager) placementOf(b *broker) *placement {
	p := m.placements[b.data.BrokerName]
	if p != nil && p.Cluster == b.data.Cluster {
		p.absentSince = time.Time{}
		return p
	}
	for name := range m.placements {
		if m.brokerAddrTable[name] == nil && len(m.placements) >= len(m.brokerAddrTable)+maxAbsentPlacements {
			delete(m.placements, name)
		}
	}
	p = &placement{Cluster: b.data.Cluster, Queues: map[string]int32{}}
	m.placements[b.data.BrokerName] = p
	m.unsaved.Store(true)
	return p
}

// place records the queues of a topic. What slaves register does not count, since they may lag.
func (m *RouteInfoManager) place(b *broker, topic string, qd body.QueueData) {
	if !b.hasMaster() {
		return
	}
	p, queues := m.placementOf(b), max(qd.WriteQueueNums, 0)
	if qd.Perm&codec.PermWrite == 0 {
		queues = 0
	}
	if old, has := p.Queues[topic]; queues == 0 && b.retired {
		m.unplace(p, topic)
	} else if !has || old != queues {
		p.Queues[topic] = queues
		m.unsaved.Store(true)
	}
}

// retires reports whether a registration takes a broker out of service. RocketMQ and earlier releases can show that only by
// taking no sends.
func (r *Registration) retires() bool {
	for _, c := range r.Topics {
		if c != nil && c.Perm&codec.PermWrite != 0 {
			return false
		}
	}
	return !r.staying
}

// unplace forgets a topic. p may be nil.
func (m *RouteInfoManager) unplace(p *placement, topic string) {
	if p == nil {
		return
	} else if _, has := p.Queues[topic]; has {
		delete(p.Queues, topic)
		m.unsaved.Store(true)
	}
}

// completePlacement is called when a master has registered all its topics. It forgets those that were deleted meanwhile.
func (m *RouteInfoManager) completePlacement(b *broker) {
	if b.complete {
		return
	}
	p := m.placementOf(b)
	for topic := range p.Queues {
		m.mu.step()
		if _, has := b.topics[topic]; !has {
			m.unplace(p, topic)
		}
	}
	b.complete = true
}

// countTopics returns the number of topics of a broker name. A broker that registers page by page tells its own number.
func (m *RouteInfoManager) countTopics(id BrokerIdentity, own int) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	b := m.brokerAddrTable[id.Name]
	if b == nil {
		return 0
	}
	if b.hasMaster() && b.data.MasterAddr() == id.Addr && 0 < own && own <= len(b.topics) {
		m.completePlacement(b)
	}
	return len(b.topics)
}

// expirePlacements forgets the broker names that all scans of the last maxAbsence have missed.
func (m *RouteInfoManager) expirePlacements(now time.Time, eff *Effects) {
	for name, p := range m.placements {
		switch {
		case m.brokerAddrTable[name] != nil:
			p.absentSince = time.Time{}
		case p.absentSince.IsZero():
			p.absentSince = now
		case now.Sub(p.absentSince) >= maxAbsence:
			eff.note(slog.LevelWarn, "a broker name is forgotten, and its message groups move", "broker", name, "absent", maxAbsence)
			m.setReferral(name, nil)
			delete(m.placements, name)
			m.unsaved.Store(true)
		}
	}
}

// forgetQueues returns how many topics a broker name had. It keeps the name, which tells proxies that consumers may still
// have its offsets.
func (m *RouteInfoManager) forgetQueues(name string) int {
	p := m.placements[name]
	if p == nil {
		return 0
	}
	n := len(p.Queues)
	clear(p.Queues)
	m.unsaved.Store(true)
	return n
}

// shares returns what each known broker name has of a topic.
func (m *RouteInfoManager) shares(topic string) map[string]liveness.Share {
	m.mu.RLock()
	defer m.mu.RUnlock()
	all := map[string]liveness.Share{}
	for name, p := range m.placements {
		s := liveness.Share{Queues: p.Queues[topic], Drained: m.drains[name] != nil}
		if b := m.brokerAddrTable[name]; b != nil && b.hasMaster() {
			_, registered := b.topics[topic]
			s.Current = registered || b.complete
		}
		all[name] = s
	}
	m.referShares(all, topic)
	return all
}

// placedOn returns the topics of a broker name, unless it is retired.
func (m *RouteInfoManager) placedOn(name string) []string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if p := m.placements[name]; p != nil {
		return slices.Collect(maps.Keys(p.Queues))
	}
	return nil
}
