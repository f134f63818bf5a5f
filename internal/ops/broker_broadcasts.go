package ops

import (
	"context"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// The kinds of Remainder for a broadcasting group.
const (
	kindBroadcast        = "unread, broadcasting"
	kindBroadcastOffline = "unread, broadcasting group offline"
)

// unreadByBroadcast lists the lag of the groups that broadcast. A group that has disconnected keeps its last lag, since
// clients take a while to return after a restart or a failover.
func (run *retiring) unreadByBroadcast(ctx context.Context, l *look, groups []insight.GroupSummary) (remainders, error) {
	members, errs := make([]body.ConsumerConnection, len(groups)), make([]error, len(groups))
	parallel(len(groups), func(i int) {
		if run.java || groups[i].Members > 0 { // Java's list does not count the members
			members[i], errs[i] = l.Connections(ctx, l.master, groups[i].Name)
		}
	})
	var list remainders
	for i, g := range groups {
		switch {
		case errs[i] != nil:
			return nil, errs[i]
		case len(members[i].ConnectionSet) == 0:
			last := run.broadcasts[g.Name].lag
			run.broadcasts[g.Name] = broadcastProgress{lag: last} // it no longer counts as a reader
			list.add(kindBroadcastOffline, g.Name, last)
		case members[i].MessageModel != body.Broadcasting:
			delete(run.broadcasts, g.Name)
		case !slices.Contains(run.silent, g.Name):
			p, err := run.progressOf(ctx, l, g.Name, &members[i])
			if err != nil {
				return nil, err
			}
			run.broadcasts[g.Name] = p
			list.add(kindBroadcast, g.Name, p.lag)
		}
	}
	return list, nil
}

// progressOf asks the members of a broadcasting group, unless the broker has no messages for them.
func (run *retiring) progressOf(ctx context.Context, l *look, group string, members *body.ConsumerConnection,
) (p broadcastProgress, _ error) {
	queues, err := l.filledQueues(ctx, slices.DeleteFunc(sortedKeys(members.SubscriptionTable), codec.IsRetryTopic))
	if err != nil || len(queues) == 0 {
		return p, err
	}
	if p, err = l.askBroadcasters(ctx, l.master, group, members, queues); err != nil {
		if !run.abandons(group) {
			return p, errorf("the unread messages of %s cannot be counted; --abandon %s gives them up: %w",
				group, group, err)
		}
		run.silent = append(run.silent, group)
		run.s.warnf("the abandoned messages of %s cannot be counted: %v", group, err)
	}
	for _, id := range p.uncounted {
		run.s.warnf("client %s of group %s reports no offsets, so it is not waited for", id, group)
	}
	return p, nil
}

// filledQueues returns the master's queues of some topics that have messages and are offered to consumers.
func (l *look) filledQueues(ctx context.Context, topics []string) (list []Queue, _ error) {
	if l.topics == nil {
		all, err := Decode[body.TopicConfigAndMappingSerializeWrapper](
			l.Call(ctx, l.master, Request(codec.ReqGetAllTopicConfig, nil)))
		if err != nil {
			return nil, err
		}
		l.topics = all.TopicConfigTable
	}
	for _, topic := range topics {
		c := l.topics[topic]
		if c == nil {
			continue
		}
		queues, err := l.allQueues(ctx, topic, c.ReadQueueNums)
		if err != nil {
			return nil, err
		}
		for _, q := range queues {
			if q.ID < c.ReadQueueNums && q.MaxOffset > q.MinOffset {
				list = append(list, q)
			}
		}
	}
	return list, nil
}
