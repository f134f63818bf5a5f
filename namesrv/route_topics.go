package namesrv

import (
	"log/slog"
	"slices"

	"skylark/codec/body"
)

// DeleteTopic removes a topic, from the brokers of one cluster if that is not "" (216), and tells from how
// many. A broker that still has it brings it back with its next registration.
func (m *RouteInfoManager) DeleteTopic(topic, cluster string) (brokers int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name := range m.topicQueueTable[topic] {
		if cluster == "" || m.brokerAddrTable[name].data.Cluster == cluster {
			m.deleteQueueData(topic, name)
			brokers++
		}
	}
	for name, p := range m.placements {
		if _, has := p.Queues[topic]; has && (cluster == "" || p.Cluster == cluster) {
			m.unplace(p, topic)
			if b := m.brokerAddrTable[name]; b == nil || !b.hasMaster() { // it has missed the deletion, and keeps its consumers
				if p.Queues[topic] = 0; b != nil {
					b.complete = false // the next master decides
				}
			}
		}
	}
	return brokers
}

// RegisterTopic merges a topic's queues (217). If any of the brokers is unknown nothing happens.
func (m *RouteInfoManager) RegisterTopic(topic string, queues []*body.QueueData) (eff Effects) {
	m.mu.Lock()
	defer m.mu.Unlock()
	unknown := func(q *body.QueueData) bool { return q == nil || m.brokerAddrTable[q.BrokerName] == nil }
	if i := slices.IndexFunc(queues, unknown); i >= 0 {
		name := ""
		if queues[i] != nil {
			name = queues[i].BrokerName
		}
		eff.note(slog.LevelWarn, "topic of an unknown broker ignored", "topic", topic, "broker", name)
		return eff
	}
	for _, q := range queues {
		if m.putQueueData(m.brokerAddrTable[q.BrokerName], topic, *q) {
			eff.note(slog.LevelInfo, "topic registered", "topic", topic, "broker", q.BrokerName)
		}
	}
	return eff
}
