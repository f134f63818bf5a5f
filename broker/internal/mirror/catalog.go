package mirror

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/nested"
	"skylark/internal/shared/insight"
)

// offsetTable has the consumer offsets of each queue, by "topic@group".
type offsetTable map[string]map[int32]codec.QueueOffset

func offsetKey(topic, group string) string { return topic + codec.TopicGroupSeparator + group }

// catalog is what a source broker has.
type catalog struct {
	topics  map[string]*body.TopicConfig
	version body.DataVersion // of the topics
	static  map[string]*body.TopicQueueMappingDetail
	groups  map[string]*body.SubscriptionGroupConfig
	bans    map[string]map[string]int32 // by group and topic
	mirrors insight.MirrorList          // empty unless the source is Skylark
}

// wants reports whether an ordinary topic of the source belongs to the mirror.
func (s *source) wants(topic string) bool {
	return s.isOrdinary(topic) && insight.Matches(s.spec.Topics, topic)
}

func (s *source) isOrdinary(topic string) bool {
	b := s.master.Load()
	own := codec.IsSystemTopic(topic) || topic == b.Cluster || topic == b.BrokerName || topic == codec.HeartbeatSyncerTopic ||
		topic == b.Cluster+"_"+codec.ReplyTopicPostfix || strings.HasPrefix(topic, "RMQ_SYS_")
	return !own && !codec.IsRetryTopic(topic) && !codec.IsDLQTopic(topic) && !codec.IsLMQ(topic)
}

func isLite(c *body.TopicConfig) bool { return c.Attributes["message.type"] == "LITE" }

func isUserGroup(name string) bool {
	return !codec.IsSystemGroup(name) && (!codec.IsPredefinedGroup(name) || name == codec.DefaultConsumerGroup) &&
		name != "CID_"+codec.HeartbeatSyncerTopic
}

// companions lists the topics that hold what a group has failed to consume of a topic.
func companions(topic, group string) []string {
	return []string{codec.RetryTopic(group), codec.DLQTopic(group), codec.PopRetryTopicV1(topic, group),
		codec.PopRetryTopicV2(topic, group)}
}

func (s *source) catalog(ctx context.Context) (*catalog, error) {
	if s.asConsumer() {
		return s.catalogFromRoutes(ctx)
	}
	topics, err := ask[body.TopicConfigAndMappingSerializeWrapper](ctx, s, codec.ReqGetAllTopicConfig)
	if err != nil {
		return nil, err
	}
	groups, err := ask[body.SubscriptionGroupWrapper](ctx, s, codec.ReqGetAllSubscriptionGroupConfig)
	if err != nil {
		return nil, err
	}
	c := &catalog{topics: topics.TopicConfigTable, static: topics.TopicQueueMappingDetailMap,
		groups: groups.SubscriptionGroupTable, bans: groups.ForbiddenTable, version: topics.DataVersion}
	maps.DeleteFunc(c.topics, func(name string, t *body.TopicConfig) bool { return t == nil || t.TopicName != name })
	return c, s.listMirrors(ctx, &c.mirrors)
}

// listMirrors asks a master that has refused only once, since Java logs each unknown request.
func (s *source) listMirrors(ctx context.Context, into *insight.MirrorList) error {
	addr := s.addr()
	if last := s.withoutMirrors.Load(); last != nil && *last == addr {
		return nil
	}
	data, err := s.do(ctx, codec.ReqListMirrors, nil)
	if isRefusal(err) {
		s.withoutMirrors.Store(&addr)
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// catalogFromRoutes knows neither attributes nor the settings of groups.
func (s *source) catalogFromRoutes(ctx context.Context) (*catalog, error) {
	c := &catalog{topics: map[string]*body.TopicConfig{}, static: map[string]*body.TopicQueueMappingDetail{}}
	names := slices.Clone(s.spec.Topics)
	for _, group := range s.spec.Groups {
		for _, topic := range s.spec.Topics {
			names = append(names, companions(topic, group)...)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	routes, err := s.routes(ctx, names)
	if err != nil {
		return nil, err
	}
	for i, route := range routes {
		if len(route.TopicQueueMappingByBroker) > 0 {
			c.static[names[i]] = &body.TopicQueueMappingDetail{}
		}
		for _, q := range route.QueueDatas {
			if q != nil && q.BrokerName == s.spec.Broker {
				c.topics[names[i]] = &body.TopicConfig{TopicName: names[i], ReadQueueNums: q.ReadQueueNums,
					WriteQueueNums: q.WriteQueueNums, Perm: q.Perm, TopicSysFlag: q.TopicSysFlag, TopicFilterType: body.SingleTag}
			}
		}
	}
	return c, s.listMirrors(ctx, &c.mirrors)
}

func (s *source) offsets(ctx context.Context) (offsetTable, error) {
	if !s.asConsumer() {
		all, err := ask[body.ConsumerOffsetSerializeWrapper](ctx, s, codec.ReqGetAllConsumerOffset)
		if all.OffsetTable == nil {
			return offsetTable{}, err
		}
		return all.OffsetTable, err
	}
	c, err := s.catalogFromRoutes(ctx)
	if err != nil {
		return nil, err
	}
	type question struct {
		queueKey
		group string
	}
	questions := map[question]bool{}
	for _, group := range s.spec.Groups {
		for _, topic := range s.spec.Topics {
			for _, name := range append(companions(topic, group), topic) {
				for id := int32(0); c.topics[name] != nil && id < c.topics[name].ReadQueueNums && id < maxQueues; id++ {
					questions[question{queueKey{name, id}, group}] = true
				}
			}
		}
	}
	var mu sync.Mutex
	table := offsetTable{}
	return table, each(ctx, slices.Collect(maps.Keys(questions)), func(_ int, q question) error {
		at, err := s.offset(ctx, codec.ReqQueryConsumerOffset,
			&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: q.group, Topic: q.topic, QueueID: q.id})
		if client.IsResponse(err, codec.RespQueryNotFound) || isRefusal(err) && !s.wants(q.topic) {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		key := offsetKey(q.topic, q.group)
		nested.Inner(table, key)[q.id] = at
		return err
	})
}

// queues returns how many queues of a topic to copy. That includes removed ones, which the mirror may never have seen.
func (c *catalog) queues(topic string, t topicState) int32 {
	if !t.exact() && t.State != insight.Following {
		return c.topics[topic].ReadQueueNums
	}
	return max(c.topics[topic].ReadQueueNums, c.mirrors.Stored[topic])
}

// deletion returns the value for topicState.Deleted. The last deletion alone would not do: this master may have forgotten
// one that the next still knows.
func (c *catalog) deletion(topic string) *codec.PhyOffset {
	if c.mirrors.Deleted == nil {
		return nil
	}
	return new(max(c.mirrors.Deleted[topic], c.mirrors.Shown-1))
}

// upstream lists the source's instance and those that it copies from.
func (c *catalog) upstream() (instances []string) {
	if c.mirrors.Instance == "" {
		return nil
	}
	const most = 256 // in a ring of mirrors, instances that have ended would go round for ever
	instances = []string{c.mirrors.Instance}
	for _, m := range c.mirrors.Mirrors {
		for _, id := range m.Upstream {
			if !slices.Contains(instances, id) && len(instances) < most {
				instances = append(instances, id)
			}
		}
	}
	return instances
}

// copiedFrom returns the ordinary topics that the source gets from some instances, with the name of its mirror.
func (c *catalog) copiedFrom(instances []string) map[string]string {
	topics := map[string]string{}
	for _, m := range c.mirrors.Mirrors {
		if !slices.ContainsFunc(m.Upstream, func(id string) bool { return slices.Contains(instances, id) }) {
			continue
		}
		for _, t := range m.Topics {
			if state := (topicState{State: t.State}); state.ordinary() && state.copies() {
				topics[t.Name] = m.Name
			}
		}
	}
	return topics
}
