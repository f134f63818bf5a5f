package manage

import (
	"errors"
	"slices"

	"skylark/broker/internal/newqueues"
	"skylark/broker/internal/refusal"
	"skylark/broker/statictopic"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// UpdateTopic creates or changes a topic. attributes lists changes in the form "+key=value,-key".
func (svc *Service) UpdateTopic(c body.TopicConfig, attributes string) (err error) {
	if c.Attributes, err = svc.o.Topics.AlterAttributes(svc.o.Topics.Get(c.TopicName), attributes); err != nil {
		return err
	}
	return svc.updateTopics(c)
}

// updateTopics warns of the messages that a smaller readQueueNums hides. They stay, and return with their queues.
func (svc *Service) updateTopics(list ...body.TopicConfig) error {
	if err := svc.o.Topics.Check(list...); err != nil {
		return err
	}
	for _, c := range list { // a readable queue also takes sends
		if err := insight.CheckMapped(c.ReadQueueNums, svc.o.Statics.Get(c.TopicName)); err != nil {
			return err
		}
	}
	for _, c := range list {
		if old := svc.o.Topics.Get(c.TopicName); old != nil && svc.o.Statics.Get(old.Name) == nil {
			// A queue may take sends before it becomes readable.
			svc.o.NewQueues.Adding(old.Name, newqueues.Range(old.Config.ReadQueueNums, max(c.ReadQueueNums, c.WriteQueueNums)))
		}
	}
	if err := svc.o.Horizons.UpdateTopics(list, func() error { return svc.o.Topics.Update(list...) }); err != nil {
		return err
	}
	for _, c := range list {
		for _, id := range svc.o.Store.Queues(c.TopicName) {
			if id >= c.ReadQueueNums {
				svc.warnOfHidden(c.TopicName, id)
			}
		}
	}
	return nil
}

func (svc *Service) warnOfHidden(topic string, id int32) {
	for _, group := range svc.o.Offsets.GroupsOf(topic) {
		at, _ := svc.o.Offsets.Query(group, topic, id)
		if n := svc.o.Store.MaxOffset(topic, id) - max(at, svc.o.Store.MinOffset(topic, id)); n > 0 {
			svc.o.Log.Warn("readQueueNums hides messages that a group has not consumed; raise it until they are", "topic", topic,
				"queueId", id, "group", group, "messages", int64(n))
		}
	}
}

// UpdateTopics creates or changes several topics, all or none.
func (svc *Service) UpdateTopics(configs []*body.TopicConfig) error {
	list := make([]body.TopicConfig, 0, len(configs))
	for _, c := range configs {
		if c == nil {
			continue
		}
		attributes, err := svc.o.Topics.MergeAttributes(svc.o.Topics.Get(c.TopicName), c.Attributes)
		if err != nil {
			return err
		}
		c.Attributes = attributes
		list = append(list, *c)
	}
	return svc.updateTopics(list...)
}

// UpdateStaticTopic creates or changes this broker's part of a static topic. A refusal changes nothing.
func (svc *Service) UpdateStaticTopic(c body.TopicConfig, d *body.TopicQueueMappingDetail, force bool) error {
	if d.Topic != c.TopicName {
		return refusal.Newf(codec.RespInvalidParameter, "the mapping is for topic %q, the request for %q", d.Topic,
			c.TopicName)
	}
	if err := insight.CheckMapped(min(c.ReadQueueNums, c.WriteQueueNums), d); err != nil {
		return err
	}
	if old := svc.o.Topics.Get(c.TopicName); old != nil {
		c.Attributes = old.Config.Attributes
	}
	if err := svc.o.StaticQueues.HandOnResets(d); err != nil {
		return err
	}
	svc.o.StaticQueues.CarryLosses(d)
	if err := svc.storeStaticTopic(&c, d, force); err != nil {
		if errors.Is(err, statictopic.ErrInvalid) {
			return refusal.Newf(codec.RespInvalidParameter, "%v", err)
		}
		return err
	}
	if err := svc.o.StaticQueues.Seal(d.Topic); err != nil {
		return err
	}
	svc.o.StaticQueues.OfferResets(d)
	return nil
}

// storeStaticTopic stores the mapping first, because the topic's registration carries it.
func (svc *Service) storeStaticTopic(c *body.TopicConfig, d *body.TopicQueueMappingDetail, force bool) error {
	old, version := svc.o.Statics.Get(d.Topic), svc.o.Topics.DataVersion()
	if err := svc.o.Statics.Update(d, force); err != nil {
		return err
	}
	fresh := old == nil && svc.o.Topics.Get(d.Topic) == nil && svc.o.NewStatic != nil
	for _, items := range d.HostedQueues {
		fresh = fresh && len(items) == 1 // more mean that a queue moves here
	}
	if fresh {
		svc.o.NewStatic(d.Topic)
	} else if t := svc.o.Topics.Get(d.Topic); old != nil && t != nil {
		from := old.TotalQueues
		for id, items := range d.HostedQueues {
			if len(items) == 1 && items[0].QueueID >= t.Config.ReadQueueNums { // a crash may have left only its mapping
				from = min(from, id)
			}
		}
		svc.o.NewQueues.Adding(d.Topic, newqueues.Range(from, d.TotalQueues))
	}
	if err := svc.o.Topics.UpdateStatic(*c); err != nil {
		return errors.Join(err, svc.o.Statics.Set(d.Topic, old))
	}
	if svc.o.Topics.DataVersion() != version {
		return nil
	}
	if err := svc.o.Topics.NextVersion(); err != nil { // else name servers would not look at the mapping
		return err
	}
	svc.announce([]*topic.Topic{svc.o.Topics.Get(d.Topic)})
	return nil
}

// topicsChanged runs after topics were created or changed. It drops offsets left over from an earlier topic of the same
// name, and wakes parked pulls, whose queue may be gone.
func (svc *Service) topicsChanged(changed []*topic.Topic) {
	empty := map[string]bool{}
	for _, t := range changed {
		// a slave has its master's offsets, maybe before the messages; those of a static topic may be elsewhere
		if !svc.o.Self.IsSlave() && len(svc.o.Store.Queues(t.Name)) == 0 && svc.o.Statics.Lookup([]byte(t.Name)) == nil {
			empty[t.Name] = true
		}
	}
	for _, name := range svc.o.Offsets.WithProgress(empty) {
		svc.o.Log.Warn("consumer offsets of a former topic are forgotten", "topic", name)
		svc.o.Offsets.DeleteTopic(name)
	}
	svc.announce(changed)
}

// announce tells parked pulls, slaves and name servers of changed topics.
func (svc *Service) announce(changed []*topic.Topic) {
	all := map[string]bool{}
	for _, t := range changed {
		all[t.Name] = true
	}
	svc.o.NewQueues.Changing(changed)
	svc.o.Hold.WakeTopics(all)
	svc.o.Cluster.PushTopics(svc.o.Durable.Replicated()) // before producers find the route
	svc.o.RegisterTopics(changed)
	svc.o.NewQueues.Changed(changed)
}

// Topics returns all topics with their static mappings.
func (svc *Service) Topics() body.TopicConfigAndMappingSerializeWrapper {
	w := svc.o.Topics.Wrapper()
	w.TopicQueueMappingDetailMap, w.MappingDataVersion = svc.o.Statics.Details()
	return w
}

// Topic returns one topic. Its MappingDetail is nil unless it is static.
func (svc *Service) Topic(name string) (*body.TopicConfigAndQueueMapping, error) {
	t := svc.o.Topics.Get(name)
	if t == nil {
		if err := svc.o.Self.CheckTables(); err != nil {
			return nil, err
		}
		return nil, refusal.New(codec.RespTopicNotExist, "No topic in this broker. topic: "+name)
	}
	return &body.TopicConfigAndQueueMapping{TopicConfig: t.Config, MappingDetail: svc.o.Statics.Get(t.Name)}, nil
}

// TopicStats returns the offset range of each queue of a topic.
func (svc *Service) TopicStats(name string) (*body.TopicStatsTable, error) {
	t := svc.o.Topics.Get(name)
	if t == nil {
		return nil, refusal.Newf(codec.RespTopicNotExist, "topic[%s] not exist", name)
	}
	table := body.TopicStatsTable{OffsetTable: map[body.MessageQueue]*body.TopicOffset{}}
	for id := range max(t.Config.ReadQueueNums, t.Config.WriteQueueNums) {
		lo, hi := max(svc.o.Store.MinOffset(t.Name, id), 0), max(svc.o.Store.MaxOffset(t.Name, id), 0)
		o := &body.TopicOffset{MinOffset: lo, MaxOffset: hi}
		if hi > lo {
			o.LastUpdateTimestamp = max(svc.o.Store.StoreTimeOf(t.Name, id, hi-1), 0)
		}
		table.OffsetTable[svc.o.Self.Queue(t.Name, id)] = o
	}
	table.TopicPutTPS = svc.o.Stats.TPS(stats.TopicPutNums, t.Name)
	return &table, nil
}

// GroupsOf returns the sorted names of the groups that subscribe to a topic or have offsets in it.
func (svc *Service) GroupsOf(topicName string) []string {
	groups := append(svc.o.Consumers.GroupsOf(topicName), svc.o.Offsets.GroupsOf(topicName)...)
	return slices.Compact(slices.Sorted(slices.Values(groups)))
}
