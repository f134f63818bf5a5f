package ops

import (
	"context"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
)

// stranded is a logical queue of a static topic in which a group may have messages left on a broker that is down.
type stranded struct {
	id     int32
	former string
	head   body.MessageQueue
	// bypassed says that unordered pops have begun a later segment. Only the former broker knows what they have left.
	bypassed bool
}

// describeGroup is GetGroup with a warning if the lag leaves out a broker.
func (s *Session) describeGroup(ctx context.Context, a *GroupArgs) (*Group, error) {
	g, err := s.GetGroup(ctx, a)
	if err != nil {
		return g, err
	}
	var former []stranded
	if g.mapped {
		former = s.strandedQueues(ctx, g)
	}
	s.downBrokers(ctx, g, former)
	return g, nil
}

// askedTopics returns maxAskedTopics of a group's ordinary topics at most.
func (g *Group) askedTopics() []string {
	topics := map[string]bool{}
	maps.Copy(topics, g.subscribed)
	for _, q := range g.Queues {
		topics[q.Topic] = true
	}
	names := slices.DeleteFunc(sortedKeys(topics), func(t string) bool { return codec.IsLMQ(t) || codec.IsRetryTopic(t) })
	return names[:min(len(names), maxAskedTopics)]
}

// strandedQueues warns of what it finds. It asks about maxAskedTopics at most, and ignores errors, since the user may lack
// the right to read topics.
func (s *Session) strandedQueues(ctx context.Context, g *Group) (list []stranded) {
	if s.Direct != "" { // the other brokers are unknown
		return nil
	}
	names, all := g.askedTopics(), s.fork()
	all.Cluster, all.Broker = "", ""
	found := make([][]stranded, len(names))
	parallel(len(found), func(i int) { found[i] = all.strandedIn(ctx, g, names[i]) })
	selected, _ := s.Readers(ctx) // they have been looked up
	list = slices.DeleteFunc(slices.Concat(found...), func(q stranded) bool {
		return !slices.ContainsFunc(selected, func(b Broker) bool { return b.Name == q.head.BrokerName })
	})
	for _, q := range list {
		s.missing(phrasef("the lag leaves out the older messages of %s on %s, which is down or lacks the topic", q.head.Topic,
			q.former))
	}
	return list
}

// mappedShares asks the masters for their shares of a static topic. One that has no mapping runs without its store.
func (s *Session) mappedShares(ctx context.Context, topic string) []Answer[topicShare] {
	shares, _ := Ask[topicShare](ctx, s, s.Masters, shareRequest(topic))
	return slices.DeleteFunc(shares, func(r Answer[topicShare]) bool { return r.Value.MappingDetail == nil })
}

func (s *Session) strandedIn(ctx context.Context, g *Group, topic string) (list []stranded) {
	shares, up := s.mappedShares(ctx, topic), map[string]Broker{}
	for _, r := range shares {
		up[r.Broker.Name] = r.Broker
	}
	hasBegun := func(it body.LogicQueueMappingItem) bool {
		at, err := s.storedOffset(ctx, up[it.BrokerName], g.Name, topic, it.QueueID)
		return err == nil && int64(at) > it.StartOffset
	}
	unordered := g.popsWithoutOrder(topic)
	for _, r := range shares {
		queues := r.Value.MappingDetail.HostedQueues
		for _, id := range slices.Sorted(maps.Keys(queues)) {
			items, down := queues[id], -1
			for i, it := range items {
				if _, ok := up[it.BrokerName]; !ok {
					down = i
				}
			}
			if down < 0 || items[len(items)-1].BrokerName != r.Broker.Name { // only the leader's list is up to date
				continue
			}
			if begun := slices.ContainsFunc(items[down+1:], hasBegun); !begun || unordered {
				head := body.MessageQueue{Topic: topic, BrokerName: r.Broker.Name, QueueID: items[len(items)-1].QueueID}
				list = append(list, stranded{id, items[down].BrokerName, head, begun})
			}
		}
	}
	return list
}

// leadsAllQueues reports whether a topic is static, and the masters that are up lead all its queues. Any other broker then
// has only former segments.
func (s *Session) leadsAllQueues(ctx context.Context, topic string) bool {
	led, total := map[int32]bool{}, 0
	for _, r := range s.mappedShares(ctx, topic) {
		total = max(total, int(r.Value.MappingDetail.TotalQueues))
		for id, items := range r.Value.MappingDetail.HostedQueues {
			if len(items) > 0 && items[len(items)-1].BrokerName == r.Broker.Name {
				led[id] = true
			}
		}
	}
	return total > 0 && len(led) == total
}

func (g *Group) popsWithoutOrder(topic string) bool {
	return (g.Config.Ordered == nil || !*g.Config.Ordered) &&
		slices.ContainsFunc(g.Queues, func(q Progress) bool { return q.Topic == topic && q.Popped && !q.Ordered })
}

// addStranded replaces the findings that would blame the consumers for the queues that wait.
func (d *Diagnosis) addStranded(list []stranded) {
	if len(list) == 0 {
		return
	}
	waits := func(q Progress) bool {
		return slices.ContainsFunc(list, func(s stranded) bool { return s.head == q.key() && !s.bypassed })
	}
	d.excuse(waits, UnownedQueue, SlowConsumers)
	named := map[[2]string]bool{}
	for _, q := range list {
		if key := [2]string{q.head.Topic, q.former}; !named[key] {
			named[key] = true
			if q.bypassed {
				d.add(FormerBrokerDown, nil, "queue {0} of {1} may have unfinished messages on {2}", q.id, q.head.Topic, q.former)
			} else {
				d.add(FormerBrokerDown, nil, "queue {0} of {1} has older messages on {2}", q.id, q.head.Topic, q.former)
			}
		}
	}
}
