package ops

import (
	"context"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// guessReaders stands in for the list of a replica that keeps none.
func (l *look) guessReaders(ctx context.Context, topic string) (insight.Readers, error) {
	all := insight.Readers{Incomplete: true}
	h, err := l.holdingsOf(ctx, l.master)
	if KindOf(err) == Denied {
		return all, nil
	} else if err != nil {
		return all, err
	}
	commits := committingGroups(h.offsets)
	for name := range h.groups {
		if h.topics[codec.RetryTopic(name)] == nil || commits[name] || insight.IsOwnGroup(name) {
			continue
		}
		online, err := l.Connections(ctx, l.master, name)
		if err != nil {
			return all, err
		}
		subscribes := len(online.SubscriptionTable) == 0 || topic == "" || online.SubscriptionTable[topic] != nil
		if len(online.ConnectionSet) == 0 || subscribes && (broadcasts(&online) || online.ConsumeType == body.ConsumeActively) {
			all.Doubtful = append(all.Doubtful, name)
		}
	}
	return all, nil
}

// doubtAbout returns why a list does not allow a drain. It is nil once the user has given up the missing readers.
func (all broadcastGroups) doubtAbout(ctx context.Context, l *look, list insight.Readers, abandon abandoned) *phrase {
	if name := clientName(l.master.Name, "unlisted"); list.Gap && !abandon.has(name) {
		return phrasef("the list of readers at %s is incomplete or partly hidden from this user; check that all consumers "+
			"that keep their own offsets are running, and pass --abandon %s", l.master.Name, name)
	}
	groups := slices.DeleteFunc(union(list.Doubtful, nil), func(name string) bool {
		return abandon.has(name) || abandon.has(clientName(name, insight.OtherClients))
	})
	if slices.ContainsFunc(groups, func(name string) bool { return !all.get(name).searched }) {
		all.searchOffsets(ctx, l, groups)
	}
	groups = slices.DeleteFunc(groups, func(name string) bool {
		if g := all.get(name); !g.commits || len(g.recorded)+len(g.members) > 0 {
			return false
		}
		online, err := l.Connections(ctx, l.master, name)
		return err == nil && !broadcasts(&online)
	})
	if len(groups) == 0 {
		return nil
	}
	return phrasef("the groups %s may have offline clients that %s has not recorded; check that all are running, and pass "+
		"--abandon GROUP/others", someOf(groups), l.master.Name)
}

// searchOffsets asks all brokers whether some groups commit, since clients also send heartbeats to brokers that they
// do not read.
func (all broadcastGroups) searchOffsets(ctx context.Context, l *look, groups []string) {
	cluster := l.fork()
	// Without an answer, the doubt stays.
	views, err := Gather(ctx, cluster, cluster.Readers, func(b Broker) (map[string]bool, error) {
		w, err := Decode[body.ConsumerOffsetSerializeWrapper](cluster.Call(ctx, b, Request(codec.ReqGetAllConsumerOffset, nil)))
		return committingGroups(w.OffsetTable), err
	})
	_, partial := cluster.Warnings()
	for _, name := range groups {
		g := all.get(name)
		g.commits = g.commits || slices.ContainsFunc(views, func(v Answer[map[string]bool]) bool { return v.Value[name] })
		g.searched = g.commits || err == nil && !partial
	}
}

func committingGroups(table map[string]map[int32]codec.QueueOffset) map[string]bool {
	commits := map[string]bool{}
	for key, offsets := range table {
		_, group, _ := strings.Cut(key, codec.TopicGroupSeparator)
		commits[group] = commits[group] || len(offsets) > 0
	}
	return commits
}
