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
func (l *look) doubtAbout(ctx context.Context, list insight.Readers, abandon abandoned) *phrase {
	if name := clientName(l.master.Name, "unlisted"); list.Gap && !abandon.has(name) {
		return phrasef("the list of readers at %s is full, damaged or partly hidden from this user; check that all consumers "+
			"that keep their own offsets are running, and pass --abandon %s", l.master.Name, name)
	}
	groups := slices.DeleteFunc(union(list.Doubtful, nil), func(name string) bool {
		return abandon.has(name) || abandon.has(clientName(name, insight.OtherClients))
	})
	if groups = l.withoutCommitting(ctx, groups, list.List); len(groups) == 0 {
		return nil
	}
	return phrasef("the groups %s may have offline clients that %s has not recorded; check that all are running, and pass "+
		"--abandon GROUP/others", someOf(groups), l.master.Name)
}

// withoutCommitting drops the unlisted groups that have offsets at another broker. Clients also send heartbeats to brokers
// that they do not read.
func (l *look) withoutCommitting(ctx context.Context, groups []string, listed []insight.Reader) []string {
	if len(groups) == 0 {
		return nil
	}
	cluster := l.fork()
	// Without an answer, the doubt stays.
	views, _ := Gather(ctx, cluster, cluster.Readers, func(b Broker) (map[string]bool, error) {
		all, err := Decode[body.ConsumerOffsetSerializeWrapper](cluster.Call(ctx, b, Request(codec.ReqGetAllConsumerOffset, nil)))
		return committingGroups(all.OffsetTable), err
	})
	for _, v := range views {
		groups = slices.DeleteFunc(groups, func(name string) bool {
			return v.Value[name] && !slices.ContainsFunc(listed, func(r insight.Reader) bool { return r.Group == name })
		})
	}
	return groups
}

func committingGroups(table map[string]map[int32]codec.QueueOffset) map[string]bool {
	commits := map[string]bool{}
	for key, offsets := range table {
		_, group, _ := strings.Cut(key, codec.TopicGroupSeparator)
		commits[group] = commits[group] || len(offsets) > 0
	}
	return commits
}
