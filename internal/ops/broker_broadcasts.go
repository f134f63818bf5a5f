package ops

import (
	"context"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// The kinds of Remainder for a broadcasting group.
const (
	kindBroadcast        = "unread, broadcasting"
	kindBroadcastOffline = "unread, broadcasting group offline"
	kindBroadcastLeft    = "unread, broadcasting client offline"
)

// broadcastGroup is what a retirement has seen of a broadcasting group.
type broadcastGroup struct {
	// topics are those that its connected members read.
	topics map[string]bool
	// reports has the last answer of each client, also of those that have left.
	reports map[string]*body.ConsumerRunningInfo
}

// unreadByBroadcast lists the lag of the groups that broadcast. A member that has disconnected still counts, since
// clients take a while to return after a restart or a failover.
func (run *retiring) unreadByBroadcast(ctx context.Context, l *look, groups []insight.GroupSummary) (remainders, error) {
	members, errs := make([]body.ConsumerConnection, len(groups)), make([]error, len(groups))
	parallel(len(groups), func(i int) {
		if run.java || groups[i].Members > 0 { // Java's list does not count the members
			members[i], errs[i] = l.Connections(ctx, l.master, groups[i].Name)
		}
	})
	var list remainders
	run.awaited = nil
	for i, g := range groups {
		kind, clients := kindBroadcastLeft, members[i].ConnectionSet
		seen := broadcastGroup{reports: run.broadcasts[g.Name].reports}
		switch {
		case errs[i] != nil:
			return nil, errs[i]
		case len(clients) == 0:
			kind = kindBroadcastOffline
		case members[i].MessageModel != body.Broadcasting:
			seen.reports = nil
		case !slices.Contains(run.silent, g.Name):
			seen.enroll(&members[i])
			run.broadcasts[g.Name] = seen
			p, err := run.progressOf(ctx, l, g.Name, &members[i])
			if err != nil {
				return nil, err
			}
			seen.topics = p.topics
			maps.Copy(seen.reports, p.reports)
			list.add(kindBroadcast, g.Name, p.lag)
		}
		run.broadcasts[g.Name] = seen
		lag, err := run.lagOfAbsent(ctx, l, g.Name, &members[i])
		if err != nil {
			return nil, err
		}
		list.add(kind, g.Name, lag)
	}
	return list, nil
}

// enroll takes new members to have read nothing, in case they leave before they have told their offsets.
func (g *broadcastGroup) enroll(members *body.ConsumerConnection) {
	if g.reports == nil {
		g.reports = map[string]*body.ConsumerRunningInfo{}
	}
	blank := &body.ConsumerRunningInfo{SubscriptionSet: slices.Collect(maps.Values(members.SubscriptionTable))}
	for _, c := range members.ConnectionSet {
		if g.reports[c.ClientID] == nil {
			g.reports[c.ClientID] = blank
		}
	}
}

// lagOfAbsent returns that of the slowest member that has left, from its last offsets to the queues' present ends.
func (run *retiring) lagOfAbsent(ctx context.Context, l *look, group string, members *body.ConsumerConnection,
) (most int64, _ error) {
	absent := maps.Clone(run.broadcasts[group].reports)
	for _, c := range members.ConnectionSet {
		delete(absent, c.ClientID)
	}
	if len(absent) == 0 {
		return 0, nil
	}
	var topics []string
	for _, info := range absent {
		topics = append(topics, reportedTopics(info)...)
	}
	slices.Sort(topics)
	queues, err := l.filledQueues(ctx, slices.Compact(topics))
	for _, id := range sortedKeys(absent) {
		lag := reportedLag(absent[id], l.master, queues)
		if most = max(most, lag); lag > 0 && !run.abandons(group) {
			run.awaited = append(run.awaited, id)
		}
	}
	return most, err
}

// progressOf asks the members of a broadcasting group, unless the broker has no messages for them.
func (run *retiring) progressOf(ctx context.Context, l *look, group string, members *body.ConsumerConnection,
) (p broadcastProgress, _ error) {
	queues, err := l.filledQueues(ctx, sortedKeys(members.SubscriptionTable))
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
	return p, nil
}

// filledQueues returns the master's queues of some topics that have messages and are offered to broadcasters.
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
		if c == nil || codec.IsRetryTopic(topic) {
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
