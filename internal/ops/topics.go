package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// NameListArgs select topics or groups.
type NameListArgs struct {
	ListArgs
	System bool `json:"system" help:"include system groups, or system, retry and dead-letter topics"`
}

// TopicArgs name a topic.
type TopicArgs struct {
	Topic string `json:"topic" arg:"TOPIC"`
}

// TopicSummary is a row of the list of topics.
type TopicSummary struct {
	Name    string   `json:"name"`
	Type    string   `json:"type"`
	Queues  int32    `json:"queues"`
	Perm    string   `json:"perm"`
	Brokers []string `json:"brokers"`
	Traffic
	DiskUse
}

type topicTable = map[string]*body.TopicConfig

func (s *Session) topicTable(ctx context.Context, b Broker) (topicTable, error) {
	w, err := Decode[body.TopicConfigSerializeWrapper](s.Call(ctx, b, Request(codec.ReqGetAllTopicConfig, nil)))
	return w.TopicConfigTable, err
}

// isOwnTopic reports whether a broker needs a topic for itself.
func isOwnTopic(b Broker, name string) bool {
	return codec.IsSystemTopic(name) || name == b.Name || name == b.Cluster || name == codec.ReplyTopic(b.Cluster) ||
		name == codec.HeartbeatSyncerTopic || strings.HasPrefix(name, "RMQ_SYS_")
}

func isUserTopic(b Broker, name string) bool {
	return !isOwnTopic(b, name) && !codec.IsRetryTopic(name) && !codec.IsDLQTopic(name)
}

// TopicListArgs select and sort topics.
type TopicListArgs struct {
	NameListArgs
	Sort    string `json:"sort" default:"name" help:"sort by name, or in descending order by in, out, lag, size or queues"`
	Reverse bool   `json:"reverse" help:"reverse the order"`
}

var topicKeys = sortKeys[*TopicSummary]{
	"in":     func(t *TopicSummary) float64 { return t.InRate },
	"out":    func(t *TopicSummary) float64 { return t.OutRate },
	"lag":    func(t *TopicSummary) float64 { return float64(t.Lag) },
	"size":   func(t *TopicSummary) float64 { return float64(t.bytes()) },
	"queues": func(t *TopicSummary) float64 { return float64(t.Queues) },
}

// ListTopics lists topics. A figure that is asked for by name is fetched only for the page, unless it decides the order.
func (s *Session) ListTopics(ctx context.Context, a *TopicListArgs) (*Page[*TopicSummary], error) {
	order, err := topicKeys.order(cmp.Or(a.Sort, "name"), a.Reverse, func(t *TopicSummary) string { return t.Name })
	if err != nil {
		return nil, err
	}
	all, brokers, err := s.listTopics(ctx, a.NameListArgs)
	java := s.listTraffic(ctx, brokers, all)
	costly := map[string]func([]*TopicSummary){
		"size": func(list []*TopicSummary) { s.listDiskUse(ctx, brokers, list) },
		"in": func(list []*TopicSummary) {
			for _, b := range java {
				parallel(len(list), func(i int) { list[i].InRate += s.javaInRate(ctx, b, list[i].Name) })
			}
		},
	}
	if fetch := costly[a.Sort]; fetch != nil {
		fetch(all)
		delete(costly, a.Sort)
	}
	slices.SortFunc(all, order)
	page := pageOf(a.ListArgs, all)
	for _, fetch := range costly {
		fetch(page.Items)
	}
	return page, err
}

// listTopics returns all matching topics by name, without traffic and disk use, and the brokers that have answered.
func (s *Session) listTopics(ctx context.Context, a NameListArgs) ([]*TopicSummary, []Broker, error) {
	tables, err := Gather(ctx, s, s.Readers, func(b Broker) (topicTable, error) { return s.topicTable(ctx, b) })
	byName := map[string]*TopicSummary{}
	for _, r := range tables {
		for name, c := range r.Value {
			if !a.matches(name) || !a.System && !isUserTopic(r.Broker, name) {
				continue
			}
			t := byName[name]
			if t == nil {
				t = &TopicSummary{Name: name, Type: c.Attributes[messageTypeAttribute], Perm: permText(c.Perm)}
				byName[name] = t
			}
			t.Queues, t.Brokers = t.Queues+c.ReadQueueNums, append(t.Brokers, r.Broker.Name)
		}
	}
	byText := func(a, b *TopicSummary) int { return cmp.Compare(a.Name, b.Name) }
	return slices.SortedFunc(maps.Values(byName), byText), answerers(tables), err
}

// TopicNames returns the names that the user may list. It ignores errors, since it serves hints and completion.
func (s *Session) TopicNames(ctx context.Context, system bool) (names []string) {
	all, _, _ := s.listTopics(ctx, NameListArgs{System: system})
	for _, t := range all {
		names = append(names, t.Name)
	}
	return names
}

func (s *Session) unknownTopic(ctx context.Context, name string) error {
	return unknownName("topic", name, s.TopicNames(ctx, true))
}

// topicConfigs returns the answer of every selected broker, with nil where the topic does not exist.
func (s *Session) topicConfigs(ctx context.Context, pick Selector, name string) ([]Answer[*body.TopicConfig], error) {
	return Gather(ctx, s, pick, func(b Broker) (*body.TopicConfig, error) {
		req := Request(codec.ReqGetTopicConfig, &codec.TopicRequestHeader{Topic: name})
		c, err := Decode[*body.TopicConfig](s.Call(ctx, b, req))
		if insight.IsUnsupported(err) {
			table, err := s.topicTable(ctx, b)
			return table[name], err
		}
		if KindOf(err) == NotFound {
			return nil, nil
		}
		return c, err
	})
}

// TopicConfigs returns a topic's configuration at those selected brokers that have it. There is at least one.
func (s *Session) TopicConfigs(ctx context.Context, pick Selector, name string) ([]Answer[*body.TopicConfig], error) {
	configs, err := s.topicConfigs(ctx, pick, name)
	if configs = present(configs); err == nil && len(configs) == 0 {
		err = s.unknownTopic(ctx, name)
	}
	return configs, err
}

func present[T any](answers []Answer[*T]) []Answer[*T] {
	return slices.DeleteFunc(slices.Clone(answers), func(r Answer[*T]) bool { return r.Value == nil })
}

// Queue is the stored range of a queue.
type Queue struct {
	At        Broker            `json:"-"`
	Topic     string            `json:"-"`
	Broker    string            `json:"broker"`
	ID        int32             `json:"queue"`
	MinOffset codec.QueueOffset `json:"minOffset"`
	MaxOffset codec.QueueOffset `json:"maxOffset"`
	LastWrite time.Time         `json:"lastWrite,omitzero"`
}

// queues returns nothing for an unknown topic. rate is in messages per second.
func (s *Session) queues(ctx context.Context, pick Selector, topic string) (list []Queue, rate float64, err error) {
	req := Request(codec.ReqGetTopicStatsInfo, &codec.TopicRequestHeader{TopicHeader: physical, Topic: topic})
	stats, err := Ask[body.TopicStatsTable](ctx, s, pick, req)
	for _, r := range stats {
		rate += r.Value.TopicPutTPS
		for q, o := range r.Value.OffsetTable {
			list = append(list, Queue{r.Broker, topic, q.BrokerName, q.QueueID, o.MinOffset, o.MaxOffset,
				fromMillis(o.LastUpdateTimestamp)})
		}
	}
	slices.SortFunc(list, func(a, b Queue) int { return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.ID, b.ID)) })
	return list, rate, err
}

// Queues returns the queues of a topic, or only those with the given id. There is at least one.
func (s *Session) Queues(ctx context.Context, topic string, id *int32) ([]Queue, error) {
	list, _, err := s.queues(ctx, s.Readers, topic)
	if err != nil {
		return nil, err
	}
	if len(list) == 0 {
		return nil, s.unknownTopic(ctx, topic)
	}
	if list = slices.DeleteFunc(list, func(q Queue) bool { return id != nil && q.ID != *id }); len(list) == 0 {
		return nil, notFoundf("topic %q has no queue %d", topic, *id)
	}
	return list, nil
}

// GroupsOf returns the groups that subscribe to a topic or have offsets in it.
func (s *Session) GroupsOf(ctx context.Context, pick Selector, topic string) ([]string, error) {
	req := Request(codec.ReqQueryTopicConsumeByWho, &codec.TopicRequestHeader{Topic: topic})
	answers, err := Ask[body.GroupList](ctx, s, pick, req)
	groups := []string{}
	for _, r := range answers {
		groups = append(groups, slices.DeleteFunc(r.Value.GroupList, func(name string) bool {
			if name != topic {
				return insight.IsOwnGroup(name)
			}
			_, err := s.inspect(ctx, r.Broker, &insight.GroupHeader{Group: name}) // Java 5.3.3 lists the topic itself
			return KindOf(err) == NotFound
		})...)
	}
	slices.Sort(groups)
	return slices.Compact(groups), err
}

// Topic is everything about one topic.
type Topic struct {
	Name     string `json:"name"`
	Messages int64  `json:"messages"`
	DiskUse
	Traffic
	Groups  []string    `json:"groups"`
	Configs []TopicSpec `json:"configs"`
	Queues  []Queue     `json:"queues"`
}

// GetTopic describes a topic.
func (s *Session) GetTopic(ctx context.Context, a *TopicArgs) (*Topic, error) {
	configs, err := s.TopicConfigs(ctx, s.Readers, a.Topic)
	if err != nil {
		return nil, err
	}
	t := &Topic{Name: a.Topic}
	for _, r := range configs {
		spec := topicSpecOf(r.Value)
		spec.Brokers = []string{r.Broker.Name}
		t.Configs = append(t.Configs, spec)
	}
	var inRate float64
	if t.Queues, inRate, err = s.queues(ctx, s.Readers, a.Topic); err != nil {
		return nil, err
	}
	for _, q := range t.Queues {
		t.Messages += int64(q.MaxOffset - q.MinOffset)
	}
	req := Request(codec.ReqGetTopicUsage, &codec.TopicRequestHeader{Topic: a.Topic})
	s.addDiskUse(ctx, answerers(configs), req, map[string]*DiskUse{a.Topic: &t.DiskUse})
	t.Groups, err = s.GroupsOf(ctx, s.Readers, a.Topic)
	s.addTraffic(ctx, answerers(configs), t)
	t.InRate = cmp.Or(t.InRate, inRate) // an older broker may refuse its statistics
	return t, err
}
