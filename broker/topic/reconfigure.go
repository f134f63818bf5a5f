package topic

import (
	"reflect"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
)

// Reconfigure applies AutoCreateTopicEnable, DefaultTopicQueueNums, ClusterTopicEnable, BrokerTopicEnable,
// ValidateSystemTopic, MixedMessageType and the limits, and ignores the other options. It reports whether that changed a
// system topic; OnChange is not called. After an error nothing has changed.
func (m *Manager) Reconfigure(o Options) (changed bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.live.Load()
	next := *old
	next.AutoCreateTopicEnable, next.DefaultTopicQueueNums = o.AutoCreateTopicEnable, o.DefaultTopicQueueNums
	next.ClusterTopicEnable, next.BrokerTopicEnable = o.ClusterTopicEnable, o.BrokerTopicEnable
	next.ValidateSystemTopic, next.MixedMessageType = o.ValidateSystemTopic, o.MixedMessageType
	next.MaxTopics, next.MaxQueues = o.MaxTopics, o.MaxQueues

	d, before := &delta{}, systemTopics(old)
	for _, c := range systemTopics(&next) {
		if !slices.ContainsFunc(before, func(b body.TopicConfig) bool { return reflect.DeepEqual(b, c) }) {
			d.Put(c.TopicName, &c)
		}
	}
	if old.AutoCreateTopicEnable && !next.AutoCreateTopicEnable {
		d.Deleted = []string{codec.AutoCreateTopicKey}
	}
	if changed = d.Len() > 0; changed {
		if err := m.publish(d); err != nil {
			return false, err
		}
	}
	m.live.Store(&next)
	return changed, nil
}
