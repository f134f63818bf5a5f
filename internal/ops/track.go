package ops

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/filter"
	"skylark/internal/shared/insight"
)

// State is what has become of a message in one group.
type State string

// The states.
const (
	Waiting     State = "waiting"
	FilteredOut State = "filtered-out"
	PassedOver  State = "passed-over"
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
	// DeadLetter is the offset id of the dead letter, if the message's own id stands for others too.
	DeadLetter string `json:"deadLetter,omitempty" table:"optional"`
}

// Track is a message with its state in every group of its topic, and its story.
type Track struct {
	Message *Message   `json:"message"`
	Groups  []Delivery `json:"groups"`
	Story   []Event    `json:"story"`
	// Note says what the story lacks.
	Note string `json:"note,omitempty"`
}

// TrackArgs name a message and the place of its trace.
type TrackArgs struct {
	IDArgs
	TraceTopic string `json:"traceTopic" help:"a custom trace topic to read in addition to RMQ_SYS_TRACE_TOPIC"`
}

// TrackMessage answers "where is my message?".
func (s *Session) TrackMessage(ctx context.Context, a *TrackArgs) (*Track, error) {
	m, err := s.GetMessage(ctx, &a.IDArgs)
	if err != nil {
		return nil, err
	}
	traced, note := s.readTrace(ctx, codec.TraceTopic, m.ID)
	if a.TraceTopic != "" && a.TraceTopic != codec.TraceTopic {
		if _, err := s.Queues(ctx, a.TraceTopic, nil); err != nil && KindOf(err) != Denied {
			s.warnf("the trace cannot be read: %v", err)
		} else if more, itsNote := s.readTrace(ctx, a.TraceTopic, m.ID); len(more) > 0 || len(traced) == 0 {
			traced, note = append(traced, more...), itsNote
		} else if itsNote == traceDenied {
			s.warnf("copies in %s are not shown, because you may not read it", a.TraceTopic)
		}
	}
	h, err := s.historyOf(ctx, m)
	if h.shared {
		traced = nil
		note = "Other messages have this id, as in a batch. A trace cannot tell them apart, so deliveries are not shown."
	}
	story := h.timeline(m, traced, func(c *Message) time.Time { return s.dueTime(ctx, c) })
	return &Track{m, h.groups, story, note}, err
}

// Deliveries returns the state of a message, which was read whole, in every group. For a retry, a dead letter or a delayed
// copy it follows the message in its own topic.
func (s *Session) Deliveries(ctx context.Context, m *Message) ([]Delivery, error) {
	h, err := s.historyOf(ctx, m)
	return h.groups, err
}

func (s *Session) historyOf(ctx context.Context, m *Message) (*history, error) {
	topic, owner := homeOf(m)
	h := &history{topic: topic}
	h.sent, _ = s.Search(ctx, s.Readers, byID(topic, m.ID))
	h.shared, h.sent = slices.ContainsFunc(h.sent, m.differs), slices.DeleteFunc(h.sent, m.differs)
	crowded := false
	held := []*Message{m} // and the copies that wait for their time, retries among them
	if topic != m.Topic && len(h.sent) > 0 {
		original, _ := s.whole(ctx, h.sent[len(h.sent)-1])
		m = cmp.Or(original, m)
	}
	pick := Only(m.At)
	if topic != m.Topic { // groups may not have come to a broker that has had nothing for them
		pick = s.Readers
	}
	groups, err := s.GroupsOf(ctx, pick, topic)
	if owner != "" && topic != m.Topic { // the original has expired
		groups = []string{owner}
	}
	for _, holding := range holdingTopics {
		delays := holding == codec.ScheduleTopic || holding == codec.TimerTopic
		if !delays && m.Topic == topic && m.Record.TransactionState() == codec.SysFlagTransactionNone {
			continue
		}
		found, cut, err := h.copies(ctx, s, m, holding)
		crowded = crowded || cut
		if held = append(held, found...); delays && KindOf(err) == Denied {
			s.warnf("a retry that is not due yet shows as consumed, because you may not read %s", holding)
		}
	}
	for _, c := range held {
		if home, group := homeOf(c); home == topic && group == "" {
			h.sent = append(h.sent, c)
		}
	}
	h.sent = slices.DeleteFunc(h.sent, func(c *Message) bool { return c.ID != m.ID }) // a key may equal the id
	if owner == "" && m.Topic != topic && len(h.sent) > 0 {
		m = slices.MaxFunc(h.sent, oldestFirst) // a transaction may have been given up or resumed since
	}
	h.groups, h.retries = make([]Delivery, len(groups)), make([][]*Message, len(groups))
	parallel(len(groups), func(i int) {
		var d Delivery
		retries, hidden, cut, err := s.retriesOf(ctx, h, m, groups[i], held)
		if h.retries[i] = retries; err == nil {
			d, err = s.delivery(ctx, m, topic, groups[i], retries, slices.ContainsFunc(hidden, codec.IsDLQTopic))
		}
		if err != nil {
			d, hidden = Delivery{State: Unknown, Detail: s.text(err)}, nil
		} else if h.shared && d.State == Dead {
			d.DeadLetter = slices.MaxFunc(retries, oldestFirst).OffsetID
		} else if crowded || cut {
			d = Delivery{State: Unknown, Detail: "too many retries and dead letters have this id"}
		}
		for _, name := range hidden {
			s.warnf("copies in %s are not shown, because you may not read it", name)
		}
		d.Group = groups[i]
		h.groups[i] = d
	})
	return h, err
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

func (s *Session) delivery(ctx context.Context, m *Message, topic, group string, retries []*Message, mayBeDead bool,
) (Delivery, error) {
	var last *Message
	if len(retries) > 0 {
		last = slices.MaxFunc(retries, oldestFirst)
	}
	switch {
	case last == nil && m.Topic != topic:
		return Delivery{State: Waiting, Detail: holdingDetails[m.Topic]}, nil
	case last == nil:
		d, err := s.position(ctx, m, group)
		if d.State == Consumed && mayBeDead {
			d.Detail = "or dead: you may not read the dead letters"
		}
		return d, err
	case codec.IsDLQTopic(last.Topic):
		return Delivery{State: Dead, Detail: s.textf("given up at %s", last.Stored.Format(time.RFC3339))}, nil
	case !codec.IsRetryTopic(last.Topic):
		return Delivery{State: Retried, Detail: s.textf("retry %d is not due yet", last.Retries)}, nil
	}
	d, err := s.position(ctx, last, group)
	switch n := max(last.Retries, 1); {
	case d.State == Consumed && mayBeDead:
		return Delivery{State: Retried, Detail: s.textf("retry %d is consumed or dead", n)}, err
	case d.Detail == "", d.State == Waiting, d.State == InFlight, last.Topic == codec.RetryTopic(group):
		return Delivery{State: Retried, Detail: s.textf("retry %d is %s", n, d.State)}, err
	default: // it says what the filters have done
		return Delivery{State: Retried, Detail: s.textf("retry %d is %s: %s", n, d.State, d.Detail)}, err
	}
}

func retryTopics(topic, group string) []string {
	return []string{codec.RetryTopic(group), codec.PopRetryTopicV1(topic, group), codec.PopRetryTopicV2(topic, group)}
}

// retriesOf returns the copies of m among a group's retries and dead letters, and the topics that are denied.
// held is the record that was asked for, followed by the copies that wait for their time.
func (s *Session) retriesOf(ctx context.Context, h *history, m *Message, group string, held []*Message,
) (copies []*Message, hidden []string, crowded bool, _ error) {
	own := append(retryTopics(h.topic, group), codec.DLQTopic(group))
	copies = slices.DeleteFunc(slices.Clone(held[1:]), func(c *Message) bool {
		return !slices.Contains(own, c.Properties[codec.PropRealTopic])
	})
	if asked := held[0]; slices.Contains(own, asked.Topic) {
		copies = append(copies, asked)
	}
	for _, name := range own {
		found, cut, err := h.copies(ctx, s, m, name)
		if KindOf(err) == Denied {
			hidden = append(hidden, name)
		} else if err != nil {
			return nil, nil, false, err
		}
		copies, crowded = append(copies, found...), crowded || cut
	}
	return copies, hidden, crowded, nil
}

// position compares a message's place with a group's progress.
func (s *Session) position(ctx context.Context, m *Message, group string) (Delivery, error) {
	g, err := s.inspect(ctx, m.At, &insight.GroupHeader{Group: group, From: m.Offset})
	if err != nil {
		return Delivery{}, err
	}
	members, err := s.Connections(ctx, m.At, group)
	i := slices.IndexFunc(g.Queues, func(q insight.Queue) bool { return q.Topic == m.Topic && q.ID == m.Queue })
	if i >= 0 && g.Queues[i].PassedOver != nil && g.Queues[i].PassedOver.First == m.Offset {
		reset := resetCommand(group, body.MessageQueue{Topic: m.Topic, BrokerName: m.At.Name, QueueID: m.Queue}, m.Offset)
		if g.Queues[i].PassedOver.Estimated {
			detail := s.textf("another member's filter may have passed over it; to be sure: %s", reset)
			return Delivery{State: Unknown, Detail: detail}, err
		}
		return Delivery{State: PassedOver, Detail: s.textf("by another member's filter; to recover it: %s", reset)}, err
	}
	filtered := codec.NormalTopicOf(m.Topic, group) // a pop's filter applies to its retries too, unlike a pull's
	sub, filterKnown := g.Subscriptions[filtered]
	filters := g.Variants[filtered]
	if filters == nil && filterKnown {
		filters = []insight.Subscription{sub}
	}
	var rejecting []string
	for _, f := range filters {
		if !codec.IsRetryTopic(filtered) && !Matches(f, m) {
			rejecting = append(rejecting, f.Expression)
		}
	}
	if len(rejecting) > 0 && len(rejecting) == len(filters) {
		return Delivery{State: FilteredOut, Detail: s.textf("filter: %s", strings.Join(rejecting, "; "))}, nil
	}
	if i < 0 && codec.IsRetryTopic(m.Topic) { // the group has not come to it yet
		return Delivery{State: Waiting}, err
	} else if i < 0 {
		return Delivery{State: Unknown, Detail: "the group broadcasts, or no longer reads this queue"}, err
	}
	q, online := g.Queues[i], len(members.ConnectionSet) > 0
	switch finished := m.Offset < q.Committed || q.AckedAhead || q.ByKey != nil && m.Offset < q.Delivered; {
	case q.FirstUnacked != nil && *q.FirstUnacked == m.Offset && !q.AckedAhead:
		return Delivery{State: InFlight, Detail: "received and not acknowledged"}, err
	case q.ByKey != nil && q.ByKey.FirstHeld == m.Offset:
		return Delivery{State: Waiting, Detail: "for the earlier messages of its key, or for a consumer"}, err
	case finished && !filterKnown:
		return Delivery{State: Consumed, Detail: "or filtered out: the subscription is not known"}, err
	case finished && len(rejecting) > 0: // the member that wants it may have come later, or have changed its filter
		return Delivery{State: Consumed, Detail: "or filtered out: the members' filters differ"}, err
	case finished:
		return Delivery{State: Consumed}, err
	case m.Offset < q.Delivered && online:
		return Delivery{State: InFlight, Detail: s.textf("pulled by %s and not committed", cmp.Or(q.Owner, "a member"))}, err
	case !online:
		return Delivery{State: Waiting, Detail: "no consumer is connected"}, err
	default:
		ahead := min(int64(m.Offset-q.Committed), q.Lag-int64(q.End-m.Offset)+q.CompactedLater)
		return Delivery{State: Waiting, Detail: s.textf("%d messages are ahead of it", max(ahead, 0))}, err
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
