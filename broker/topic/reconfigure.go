package topic

import (
	"maps"
	"reflect"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
)

// Reconfigure applies AutoCreateTopicEnable, DefaultTopicQueueNums, ClusterTopicEnable, BrokerTopicEnable,
// ValidateSystemTopic and MixedMessageType, and ignores the other options. It reports whether that changed a system topic;
// OnChange is not called. After an error nothing has changed.
func (m *Manager) Reconfigure(o Options) (changed bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.live.Load()
	next := *old
	next.AutoCreateTopicEnable, next.DefaultTopicQueueNums = o.AutoCreateTopicEnable, o.DefaultTopicQueueNums
	next.ClusterTopicEnable, next.BrokerTopicEnable = o.ClusterTopicEnable, o.BrokerTopicEnable
	next.ValidateSystemTopic, next.MixedMessageType = o.ValidateSystemTopic, o.MixedMessageType

	table, before := maps.Clone(*m.table.Load()), systemTopics(old)
	for _, c := range systemTopics(&next) {
		if !slices.ContainsFunc(before, func(b body.TopicConfig) bool { return reflect.DeepEqual(b, c) }) {
			table[c.TopicName], changed = m.make(c), true
		}
	}
	if old.AutoCreateTopicEnable && !next.AutoCreateTopicEnable {
		delete(table, codec.AutoCreateTopicKey)
		changed = true
	}
	if changed {
		if err := m.publish(table); err != nil {
			return false, err
		}
	}
	m.live.Store(&next)
	return changed, nil
}
