package ops

import (
	"context"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
)

// stranded is a logical queue of a static topic in which a group has not got past a segment whose broker is down.
type stranded struct {
	id     int32
	former string
	head   body.MessageQueue
}

// strandedQueues asks about maxAskedTopics at most. It ignores errors, since the user may lack the right to read topics.
func (s *Session) strandedQueues(ctx context.Context, g *Group) (list []stranded) {
	if s.Direct != "" { // the other brokers are unknown
		return nil
	}
	topics := map[string]bool{}
	maps.Copy(topics, g.subscribed)
	for _, q := range g.Queues {
		topics[q.Topic] = true
	}
	names := slices.DeleteFunc(sortedKeys(topics), func(t string) bool { return codec.IsLMQ(t) || codec.IsRetryTopic(t) })
	all := s.fork()
	all.Cluster, all.Broker = "", ""
	found := make([][]stranded, min(len(names), maxAskedTopics))
	parallel(len(found), func(i int) { found[i] = all.strandedIn(ctx, g.Name, names[i]) })
	selected, _ := s.Readers(ctx) // they have been looked up
	return slices.DeleteFunc(slices.Concat(found...), func(q stranded) bool {
		return !slices.ContainsFunc(selected, func(b Broker) bool { return b.Name == q.head.BrokerName })
	})
}

func (s *Session) strandedIn(ctx context.Context, group, topic string) (list []stranded) {
	h := &codec.TopicRequestHeader{TopicHeader: codec.TopicHeader{Logical: new(true)}, Topic: topic}
	shares, _ := Ask[topicShare](ctx, s, s.Masters, Request(codec.ReqGetTopicConfig, h))
	up := map[string]Broker{}
	for _, r := range shares {
		if r.Value.MappingDetail != nil { // else it runs without its store
			up[r.Broker.Name] = r.Broker
		}
	}
	hasBegun := func(it body.LogicQueueMappingItem) bool {
		at, err := s.storedOffset(ctx, up[it.BrokerName], group, topic, it.QueueID)
		return err == nil && int64(at) > it.StartOffset
	}
	for _, r := range shares {
		if r.Value.MappingDetail == nil {
			continue
		}
		queues := r.Value.MappingDetail.HostedQueues
		for _, id := range slices.Sorted(maps.Keys(queues)) {
			items, down := queues[id], -1
			for i, it := range items {
				if _, ok := up[it.BrokerName]; !ok {
					down = i
				}
			}
			// Only the leader's list is up to date.
			if down >= 0 && items[len(items)-1].BrokerName == r.Broker.Name && !slices.ContainsFunc(items[down+1:], hasBegun) {
				head := body.MessageQueue{Topic: topic, BrokerName: r.Broker.Name, QueueID: items[len(items)-1].QueueID}
				list = append(list, stranded{id, items[down].BrokerName, head})
			}
		}
	}
	return list
}

// addStranded replaces the findings that would blame the consumers for these queues.
func (d *Diagnosis) addStranded(list []stranded) {
	if len(list) == 0 {
		return
	}
	waits := func(q Progress) bool {
		return slices.ContainsFunc(list, func(s stranded) bool { return s.head == q.key() })
	}
	var kept []Finding
	for _, f := range d.Findings {
		if f.Cause == UnownedQueue || f.Cause == SlowConsumers {
			if f.Queues = slices.DeleteFunc(f.Queues, waits); len(f.Queues) == 0 {
				continue
			}
		}
		kept = append(kept, f)
	}
	d.Findings = kept
	named := map[[2]string]bool{}
	for _, q := range list {
		if key := [2]string{q.head.Topic, q.former}; !named[key] {
			named[key] = true
			d.add(FormerBrokerDown, nil, "queue {0} of {1} has older messages on {2}", q.id, q.head.Topic, q.former)
		}
	}
}
