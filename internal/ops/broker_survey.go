package ops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// BrokerArgs name a replica group.
type BrokerArgs struct {
	Name string `json:"name" arg:"NAME"`
}

// holdings is what joining and retiring must know of a master.
type holdings struct {
	Broker
	metadata
	forbidden map[string]map[string]int32 // by group and topic
	offsets   map[string]map[int32]codec.QueueOffset
	settings  map[string]string
	mirrors   []insight.Mirror
	// retirement is nil for a broker that does not know the request, such as Java's.
	retirement *insight.Retirement
}

const keyPermission = "brokerPermission"

func permitsSends(settings map[string]string) bool {
	return slices.Contains([]string{"2", "3", "6", "7"}, settings[keyPermission])
}

func (h *holdings) takesSends() bool {
	return permitsSends(h.settings) && (h.retirement == nil || h.retirement.Phase == insight.Serving)
}

func (h *holdings) offsetsOf(group, topic string) map[int32]codec.QueueOffset {
	return h.offsets[topic+codec.TopicGroupSeparator+group]
}

func (s *Session) retirementOf(ctx context.Context, b Broker) (*insight.Retirement, error) {
	return decodeOptional[*insight.Retirement](s.Call(ctx, b, Request(codec.ReqGetRetirement, nil)))
}

func (s *Session) holdingsOf(ctx context.Context, b Broker) (*holdings, error) {
	get := func(code int) (*codec.Command, error) { return s.Call(ctx, b, Request(code, nil)) }
	topics, topicErr := Decode[body.TopicConfigAndMappingSerializeWrapper](get(codec.ReqGetAllTopicConfig))
	groups, groupErr := Decode[body.SubscriptionGroupWrapper](get(codec.ReqGetAllSubscriptionGroupConfig))
	offsets, offsetErr := Decode[body.ConsumerOffsetSerializeWrapper](get(codec.ReqGetAllConsumerOffset))
	settings, settingErr := s.BrokerSettings(ctx, b)
	mirrors, mirrorErr := decodeOptional[insight.MirrorList](get(codec.ReqListMirrors))
	retirement, err := s.retirementOf(ctx, b)
	h := &holdings{b, metadata{topics: topics.TopicConfigTable, groups: groups.SubscriptionGroupTable,
		static: topics.TopicQueueMappingDetailMap},
		groups.ForbiddenTable, offsets.OffsetTable, settings, mirrors.Mirrors, retirement}
	return h, cmp.Or(topicErr, groupErr, offsetErr, settingErr, mirrorErr, err)
}

// replicasOf returns the registered members of a group, the master first.
func (s *Session) replicasOf(ctx context.Context, name string) ([]Broker, error) {
	if s.Broker != "" || s.Direct != "" {
		return nil, Invalidf("this needs the whole cluster; give the name servers, and select no broker")
	}
	replicas, err := s.brokersNamed(ctx, name)
	if err == nil && replicas[0].ID != codec.MasterID {
		return nil, errorf("%s has no master", name)
	}
	return replicas, err
}

// surveyCluster asks the master of a group and all other masters of its cluster. Each must answer.
func (s *Session) surveyCluster(ctx context.Context, name string) (own *holdings, others []*holdings, _ error) {
	replicas, err := s.replicasOf(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	masters, _ := s.Readers(ctx) // they have been looked up
	masters = slices.DeleteFunc(masters, func(b Broker) bool { return b.Cluster != replicas[0].Cluster || b.Name == name })
	if len(masters) == 0 {
		return nil, nil, Invalidf("%s is the only replica group of the cluster %s", name, replicas[0].Cluster)
	}
	masters = slices.Insert(masters, 0, replicas[0])
	all, errs := make([]*holdings, len(masters)), make([]error, len(masters))
	parallel(len(all), func(i int) {
		if errs[i] = errorf("%s has no master", masters[i].Name); masters[i].ID == codec.MasterID {
			all[i], errs[i] = s.holdingsOf(ctx, masters[i])
		}
	})
	return all[0], all[1:], errors.Join(errs...)
}

// readersOf returns, by topic, the groups that have offsets in it.
func readersOf(brokers ...*holdings) map[string][]string {
	readers := map[string][]string{}
	for _, h := range brokers {
		for _, key := range sortedKeys(h.offsets) {
			topic, group, _ := strings.Cut(key, codec.TopicGroupSeparator)
			if h.groups[group] != nil && !insight.IsOwnGroup(group) && !slices.Contains(readers[topic], group) {
				readers[topic] = append(readers[topic], group)
			}
		}
	}
	return readers
}

// orderedTopics returns the topics in which it matters that a key stays in its queue, each with the reason.
func (s *Session) orderedTopics(ctx context.Context, brokers ...*holdings) (map[string]string, error) {
	why, groups := map[string]string{}, groupTable{}
	for _, h := range brokers {
		maps.Copy(groups, h.groups)
	}
	names := slices.DeleteFunc(sortedKeys(groups), insight.IsOwnGroup)
	views, errs := make([]*Group, len(names)), make([]error, len(names))
	cluster := s.fork()
	cluster.Cluster = brokers[0].Cluster
	parallel(len(names), func(i int) { views[i], errs[i] = cluster.GetGroup(ctx, &GroupArgs{names[i]}) })
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	if warnings, partial := cluster.Warnings(); partial {
		return nil, errorf("it is unknown which groups read in order: %s", someOf(warnings))
	}
	for _, g := range views {
		for _, q := range g.Queues {
			if q.Ordered || groups[g.Name].ConsumeMessageOrderly {
				why[q.Topic] = s.textf("group %s reads it in order", g.Name)
			}
		}
	}
	for _, h := range brokers {
		for name, c := range h.topics {
			switch kind := c.Attributes[messageTypeAttribute]; {
			case kind == "FIFO", kind == "LITE":
				why[name] = s.textf("its type is %s", kind)
			case c.Order:
				why[name] = "it has the order flag"
			case isCompacted(c):
				why[name] = "it is compacted"
			}
		}
	}
	maps.DeleteFunc(why, func(name, _ string) bool { return !isUserTopic(brokers[0].Broker, name) })
	return why, nil
}

func isCompacted(c *body.TopicConfig) bool { return c.Attributes["cleanup.policy"] == "COMPACTION" }

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// someOf lists the first names.
func someOf(names []string) *phrase {
	if len(names) > maxTopicsNamed {
		return phrasef("%s and %d more", someOf(names[:maxTopicsNamed]), len(names)-maxTopicsNamed)
	}
	return joinPhrase(names, ", ")
}

// inOrder makes each step depend on those before it.
func (p *Plan) inOrder() *Plan {
	for i := range p.Steps {
		p.Steps[i].needsEarlier = true
	}
	return p
}

func (p *Plan) waitsFor(reason string) {
	if p.Waiting != nil {
		p.Waiting(reason)
	}
}

func parseSpan(name, text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, Invalidf("%s %q is not a time such as 30s", name, text)
	}
	return d, nil
}
