package ops

import (
	"context"
	"errors"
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

// unreadByBroadcast lists the lag of the groups that keep their own offsets.
func (run *retiring) unreadByBroadcast(ctx context.Context, l *look, groups []insight.GroupSummary) (remainders, error) {
	readers, err := run.broadcasts.listReaders(ctx, l, "", run.s)
	if err != nil {
		return nil, err
	}
	for _, name := range sortedKeys(run.broadcasts) {
		if len(run.broadcasts[name].recorded) > 0 &&
			!slices.ContainsFunc(groups, func(g insight.GroupSummary) bool { return g.Name == name }) {
			groups = append(groups, insight.GroupSummary{Name: name}) // only a slave has seen it
		}
	}
	members, errs := make([]body.ConsumerConnection, len(groups)), make([]error, len(groups))
	parallel(len(groups), func(i int) {
		if run.java || groups[i].Members > 0 { // Java's list does not count the members
			members[i], errs[i] = l.Connections(ctx, l.master, groups[i].Name)
		}
	})
	var list remainders
	run.awaited, run.mayGrow, run.doubt = nil, readers.Starting, run.broadcasts.doubtAbout(ctx, l, readers, run.Abandon)
	for i, g := range groups {
		if errs[i] != nil {
			return nil, errs[i]
		}
		seen, kind := run.broadcasts.get(g.Name), kindBroadcastLeft
		if len(members[i].ConnectionSet) == 0 {
			kind = kindBroadcastOffline
		}
		if len(members[i].ConnectionSet) > 0 && members[i].ConsumeType != body.ConsumeActively {
			// Waiting would not help. stored lists the topics to which nobody subscribes, if the group has offsets there.
			g.Pulled = slices.DeleteFunc(g.Pulled, func(q insight.PulledQueue) bool { return !seen.recorded[q.Topic] })
		}
		seen.notePulled(g.Pulled)
		lag, err := run.lagOfConnected(ctx, l, seen, &members[i])
		if err != nil {
			return nil, err
		}
		list.add(kindBroadcast, g.Name, lag)
		lag, err = seen.lagOfAbsent(ctx, run.s, l.master, &members[i], l.filledQueues, run.Abandon)
		if err != nil {
			return nil, err
		}
		list.add(kind, g.Name, lag)
		lag, pulled, err := seen.lagByPulls(ctx, l.master, g.Pulled, g.Topics, l.filledQueues)
		if err != nil {
			return nil, err
		}
		if list.add("not pulled", g.Name, lag); !run.abandons(g.Name) {
			run.awaited, run.mayGrow = append(run.awaited, seen.awaited...), run.mayGrow || seen.mayReturn
		}
		if g.Members > 0 && !broadcasts(&members[i]) { // a broadcaster's pull says nothing of the other members
			seen.topics = pulled
		}
	}
	return list, nil
}

// lagOfConnected accepts that the members of an abandoned group tell nothing.
func (run *retiring) lagOfConnected(ctx context.Context, l *look, g *broadcastGroup, online *body.ConsumerConnection,
) (int64, error) {
	if slices.Contains(run.silent, g.name) {
		return 0, nil
	}
	lag, err := g.lagOfConnected(ctx, l.Session, l.master, online, l.filledQueues)
	if _, untold := errors.AsType[untoldError](err); !untold {
		return lag, err
	} else if !run.abandons(g.name) {
		return 0, errorf("the unread messages of %s cannot be counted; --abandon %s gives them up: %w", g.name, g.name, err)
	}
	run.silent = append(run.silent, g.name)
	run.s.warnf("the abandoned messages of %s cannot be counted: %v", g.name, err)
	return 0, nil
}

// filledQueues returns the master's queues of some topics that have messages and are offered to broadcasters.
func (l *look) filledQueues(ctx context.Context, topics []string) (list []Queue, _ error) {
	if l.topics == nil {
		table, err := l.topicTable(ctx, l.master)
		if err != nil {
			return nil, err
		}
		l.topics = table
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
