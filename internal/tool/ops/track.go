package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/filter"
	"skylark/internal/shared/insight"
)

// State is what has become of a message in one group.
type State string

// The states.
const (
	Waiting     State = "waiting"
	FilteredOut State = "filtered-out"
	InFlight    State = "in-flight"
	Consumed    State = "consumed"
	Retried     State = "retried"
	Dead        State = "dead"
	Unknown     State = "unknown"
)

// Delivery is the state of a message in one group.
type Delivery struct {
	Group  string `json:"group"`
	State  State  `json:"state"`
	Detail string `json:"detail"`
}

// Track is a message with its state in every group of its topic.
type Track struct {
	Message *Message   `json:"message"`
	Groups  []Delivery `json:"groups"`
}

// TrackMessage answers "where is my message?".
func (s *Session) TrackMessage(ctx context.Context, a *IDArgs) (*Track, error) {
	m, err := s.GetMessage(ctx, a)
	if err != nil {
		return nil, err
	}
	groups, err := s.Deliveries(ctx, m)
	return &Track{m, groups}, err
}

// Deliveries returns the state of a message, which was read whole, in every group. For a retry, a dead letter or a delayed
// copy it follows the message in its own topic.
func (s *Session) Deliveries(ctx context.Context, m *Message) ([]Delivery, error) {
	topic, owner := homeOf(m)
	if topic != m.Topic {
		if originals, _ := s.Search(ctx, s.Readers, byID(topic, m.ID)); len(originals) > 0 {
			original, _ := s.whole(ctx, originals[len(originals)-1])
			m = cmp.Or(original, m)
		}
	}
	groups, err := s.GroupsOf(ctx, Only(m.At), topic)
	if owner != "" && topic != m.Topic { // the original has expired
		groups = []string{owner}
	}
	var delayed []*Message // retries that wait for their time
	for _, holding := range []string{codec.ScheduleTopic, codec.TimerTopic} {
		found, err := s.Search(ctx, s.Readers, byID(holding, m.ID))
		if delayed = append(delayed, found...); KindOf(err) == Denied {
			s.warnf("a retry that is not due yet shows as consumed, because you may not read %s", holding)
		}
	}
	list := make([]Delivery, len(groups))
	parallel(len(groups), func(i int) {
		d, err := s.delivery(ctx, m, topic, groups[i], delayed)
		if err != nil {
			d = Delivery{State: Unknown, Detail: err.Error()}
		}
		d.Group = groups[i]
		list[i] = d
	})
	return list, err
}

// homeOf returns the topic to which a message was sent, and for a retry or a dead letter its group.
func homeOf(m *Message) (topic, group string) {
	if topic = m.Topic; slices.Contains(holdingTopics, topic) {
		topic = cmp.Or(m.Properties[codec.PropRealTopic], topic)
	}
	for _, prefix := range []string{codec.RetryTopicPrefix, codec.DLQTopicPrefix} {
		if group, ok := strings.CutPrefix(topic, prefix); ok && originOf(m, group) != "" {
			return originOf(m, group), group
		}
	}
	return topic, ""
}

// holdingDetails explain why a message is not in its topic.
var holdingDetails = map[string]string{
	codec.TimerTopic:             "not due yet, or recalled",
	codec.ScheduleTopic:          "not due yet",
	codec.HalfTopic:              "its transaction is open, or was rolled back",
	codec.TransCheckMaxTimeTopic: "its transaction was given up",
}

func (s *Session) delivery(ctx context.Context, m *Message, topic, group string, delayed []*Message) (Delivery, error) {
	last, err := s.lastRetry(ctx, m, topic, group, delayed)
	switch {
	case err != nil:
		return Delivery{}, err
	case last == nil && m.Topic != topic:
		return Delivery{State: Waiting, Detail: holdingDetails[m.Topic]}, nil
	case last == nil:
		return s.position(ctx, m, group)
	case codec.IsDLQTopic(last.Topic):
		return Delivery{State: Dead, Detail: "given up at " + last.Stored.Format(time.RFC3339)}, nil
	case !codec.IsRetryTopic(last.Topic):
		return Delivery{State: Retried, Detail: fmt.Sprintf("retry %d is not due yet", last.Retries)}, nil
	}
	d, err := s.position(ctx, last, group)
	if d.State == Unknown { // the group has not come to its retry topic yet
		d.State = Waiting
	}
	return Delivery{State: Retried, Detail: fmt.Sprintf("retry %d is %s", max(last.Retries, 1), d.State)}, err
}

// lastRetry returns the newest copy of m among a group's retries and dead letters, or nil.
func (s *Session) lastRetry(ctx context.Context, m *Message, topic, group string, delayed []*Message) (*Message, error) {
	own := []string{codec.RetryTopic(group), codec.PopRetryTopicV1(topic, group), codec.PopRetryTopicV2(topic, group),
		codec.DLQTopic(group)}
	copies := slices.DeleteFunc(slices.Clone(delayed), func(c *Message) bool {
		return !slices.Contains(own, c.Properties[codec.PropRealTopic])
	})
	if slices.Contains(own, m.Topic) && m.Topic != topic {
		copies = append(copies, m)
	}
	for _, name := range own {
		found, err := s.Search(ctx, s.Readers, byID(name, m.ID))
		if KindOf(err) == Denied {
			s.warnf("copies in %s are not shown, because you may not read it", name)
		} else if err != nil {
			return nil, err
		}
		copies = append(copies, found...)
	}
	if len(copies) == 0 {
		return nil, nil
	}
	return slices.MaxFunc(copies, oldestFirst), nil
}

// position compares a message's place with a group's progress.
func (s *Session) position(ctx context.Context, m *Message, group string) (Delivery, error) {
	g, err := s.inspect(ctx, m.At, &insight.GroupHeader{Group: group, From: m.Offset})
	if err != nil {
		return Delivery{}, err
	}
	members, err := s.Connections(ctx, m.At, group)
	sub, filterKnown := g.Subscriptions[m.Topic]
	if filterKnown && !codec.IsRetryTopic(m.Topic) && !Matches(sub, m) {
		return Delivery{State: FilteredOut, Detail: "filter: " + sub.Expression}, nil
	}
	i := slices.IndexFunc(g.Queues, func(q insight.Queue) bool { return q.Topic == m.Topic && q.ID == m.Queue })
	if i < 0 {
		return Delivery{State: Unknown, Detail: "the group broadcasts, or no longer reads this queue"}, err
	}
	switch q, online := g.Queues[i], len(members.ConnectionSet) > 0; {
	case q.FirstUnacked != nil && *q.FirstUnacked == m.Offset:
		return Delivery{State: InFlight, Detail: "received and not acknowledged"}, err
	case m.Offset < q.Committed && !filterKnown:
		return Delivery{State: Consumed, Detail: "or filtered out: the subscription is not known"}, err
	case m.Offset < q.Committed:
		return Delivery{State: Consumed}, err
	case m.Offset < q.Delivered && online:
		return Delivery{State: InFlight, Detail: "pulled by " + cmp.Or(q.Owner, "a member") + " and not committed"}, err
	case !online:
		return Delivery{State: Waiting, Detail: "no consumer is connected"}, err
	default:
		return Delivery{State: Waiting, Detail: fmt.Sprintf("%d messages are ahead of it", m.Offset-q.Committed)}, err
	}
}

// Matches reports whether a subscription selects a message that was read whole. A malformed one selects everything.
func Matches(sub insight.Subscription, m *Message) bool {
	if filter.IsTagType(sub.Type) {
		tags, err := filter.ParseTags(sub.Expression)
		return err != nil || tags.All() || tags.MatchTag([]byte(m.Tag))
	}
	sql, err := filter.Compile(sub.Expression)
	if err != nil {
		return true
	}
	matched, _ := sql.MatchRecord(&m.Record) // the broker skips a message on which the expression fails
	return matched
}
