package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

// Remainder is messages that would be lost if a retiring broker were switched off.
type Remainder struct {
	Kind string `json:"kind"`
	// Name is a group or a topic.
	Name      string `json:"name"`
	Messages  int64  `json:"messages"`
	Abandoned bool   `json:"abandoned" table:"optional"`
}

// remainders leaves out those without messages.
type remainders []Remainder

func (list *remainders) add(kind, name string, messages int64) {
	if messages > 0 {
		*list = append(*list, Remainder{Kind: kind, Name: name, Messages: messages})
	}
}

func (run *retiring) abandons(name string) bool { return abandoned(run.Abandon).has(name) }

// report puts the list into the plan, and describes what the user has not given up.
func (run *retiring) report(list remainders) *phrase {
	var needed []string
	for i, r := range list {
		list[i].Abandoned = run.abandons(r.Name)
		if !list[i].Abandoned {
			needed = append(needed, fmt.Sprintf("%s (%s: %d)", cmp.Or(r.Name, run.Name), r.Kind, r.Messages))
		}
	}
	run.plan.Remains = list
	return someOf(needed)
}

// emptied counts the waiting messages before and after the unread ones, since a failed message moves between the two.
func (run *retiring) emptied(ctx context.Context, l *look) error {
	before, err := run.waiting(ctx, l)
	if err != nil {
		return err
	}
	list, err := run.unread(ctx, l)
	if err != nil {
		return err
	}
	list.add("open transactions", "", before.Transactions)
	for _, topic := range sortedKeys(before.Waiting) {
		if codec.IsRetryTopic(topic) {
			list.add("retries", codec.GroupOfRetryTopic(topic), before.Waiting[topic])
		} else {
			list.add("delayed", topic, before.Waiting[topic])
		}
	}
	const counting = "the delayed messages are being looked through"
	if text := run.report(list); text.Error() != "" || !before.Counted {
		if text.Error() == "" {
			text = phrasef(counting)
		}
		text = awaitingClients(text, run.awaited)
		if slices.ContainsFunc(list, func(r Remainder) bool {
			return !r.Abandoned && r.Kind == kindBroadcast
		}) {
			text = phrasef("%s; --abandon gives a broadcasting group up", text)
		}
		if before.Passed > 0 {
			text = phrasef("%s; %d passed on", text, before.Passed)
		}
		if before.Problem != "" {
			text = phrasef("%s; %s", text, before.Problem)
		}
		return text
	}
	stored, err := run.stored(ctx, l)
	if err != nil {
		return err
	}
	// A check point that expires moves a message between two queues, which are not read at the same moment.
	again, err := run.unread(ctx, l)
	if text := run.report(again); err != nil || text.Error() != "" {
		return cmp.Or[error](err, text)
	} else if run.mayGrow {
		return errors.New(reconnecting)
	}
	if after, err := run.waiting(ctx, l); err != nil || !after.Counted || after.Arrivals != before.Arrivals ||
		after.Transactions > 0 {
		return cmp.Or(err, errors.New(counting))
	}
	if text := run.report(append(list, stored...)); text.Error() != "" {
		return finalError{errorf("this would be left behind: %s; save what you need, and name the rest with --abandon",
			text)}
	} else if run.doubt != nil {
		return finalError{run.doubt}
	}
	return nil
}

func (run *retiring) waiting(ctx context.Context, l *look) (*insight.Retirement, error) {
	if run.java {
		return l.javaWaiting(ctx)
	}
	r, err := decodeInsight[insight.Retirement](l.Call(ctx, l.master, Request(codec.ReqPassMessages, nil)))
	if insight.IsUnsupported(err) || err == nil && r.Phase != insight.Closed {
		err = errUndone
	}
	return &r, err
}

func (l *look) groups(ctx context.Context) ([]insight.GroupSummary, error) {
	req := Request(codec.ReqListGroups, nil)
	req.Set(insight.WithReaders, "true")
	groups, err := decodeInsight[[]insight.GroupSummary](l.Call(ctx, l.master, req))
	if insight.IsUnsupported(err) {
		groups, err = l.javaLags(ctx)
	}
	slices.SortFunc(groups, func(a, b insight.GroupSummary) int { return cmp.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(groups, func(g insight.GroupSummary) bool { return insight.IsOwnGroup(g.Name) }), err
}

// unread lists the lag of the groups, which includes open pops and retries that are due.
func (run *retiring) unread(ctx context.Context, l *look) (list remainders, _ error) {
	groups, err := l.groups(ctx)
	if err != nil {
		return nil, err
	}
	for _, g := range groups {
		if g.Members == 0 {
			list.add("unread, group offline", g.Name, g.Lag)
		} else {
			list.add("unread", g.Name, g.Lag)
		}
	}
	broadcast, err := run.unreadByBroadcast(ctx, l, groups)
	return append(list, broadcast...), err
}

// stored lists the messages that no consumer is going to finish. A group may have offsets only on the other brokers.
// It follows unread, which finds out what the broadcasting groups read.
func (run *retiring) stored(ctx context.Context, l *look) (list remainders, _ error) {
	h, err := l.holdingsOf(ctx, l.master)
	groups, groupErr := l.groups(ctx)
	if err = cmp.Or(err, groupErr); err != nil {
		return nil, err
	}
	read, readers := map[string][]string{}, readersOf(append([]*holdings{h}, run.others...)...)
	readersHere := readersOf(h)
	for _, g := range groups {
		list.add("passed over", g.Name, g.PassedOver)
		for _, topic := range union(run.broadcasts.get(g.Name).topics, g.Topics) {
			read[topic] = append(read[topic], g.Name)
		}
	}
	for _, topic := range sortedKeys(h.topics) {
		kind, name := "read by no group", topic
		switch {
		case isCompacted(h.topics[topic]):
			kind = "compacted"
		case len(read[topic]) > 0:
			// A broker counts no lag in a topic to which none of a group's present members subscribes.
			for _, group := range readers[topic] {
				if !slices.Contains(read[topic], group) {
					n, err := l.behind(ctx, topic, h.topics[topic].ReadQueueNums, h.offsetsOf(group, topic), 0)
					if err != nil {
						return nil, err
					}
					list.add(l.textf("unread, not subscribed to %s", topic), group, n)
				}
			}
			continue
		case codec.IsDLQTopic(topic):
			kind, name = "dead letters", topic[len(codec.DLQTopic("")):]
		case codec.IsRetryTopic(topic) && len(readersHere[topic]) == 0:
			kind, name = "retries", codec.GroupOfRetryTopic(topic)
		case topic == codec.TransCheckMaxTimeTopic:
			kind = "given-up transactions"
		case !isUserTopic(l.master, topic):
			continue
		}
		n, err := l.behind(ctx, topic, h.topics[topic].ReadQueueNums, nil, 0)
		if err != nil {
			return nil, err
		}
		list.add(kind, name, n)
	}
	return list, nil
}

// allQueues covers at least count queues: Java's statistics leave out the delay levels above 18, and in 4.x the queues that
// take no sends.
func (l *look) allQueues(ctx context.Context, topic string, count int32) ([]Queue, error) {
	queues, _, err := l.queues(ctx, Only(l.master), topic)
	for id := int32(len(queues)); id < count && err == nil; id++ {
		first, firstErr := l.bound(ctx, codec.ReqGetMinOffset, topic, id)
		end, endErr := l.bound(ctx, codec.ReqGetMaxOffset, topic, id)
		queues, err = append(queues, Queue{Topic: topic, ID: id, MinOffset: first, MaxOffset: end}), cmp.Or(firstErr, endErr)
	}
	return queues, err
}

// behind counts the messages of at least count queues of a topic from some offsets on. That of queue 0 has the key firstKey.
func (l *look) behind(ctx context.Context, topic string, count int32, done map[int32]codec.QueueOffset, firstKey int32,
) (n int64, _ error) {
	queues, err := l.allQueues(ctx, topic, count)
	for _, q := range queues {
		n += int64(max(q.MaxOffset-max(done[q.ID+firstKey], q.MinOffset), 0))
	}
	return n, err
}
