package ops

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"skylark/broker/group"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// resendMarker is the group whose offset in a dead-letter topic says how far bulk resends have come.
const resendMarker = codec.ToolsConsumerGroup

// DeadLetterArgs select dead letters.
type DeadLetterArgs struct {
	GroupArgs
	Content
	Paging
}

// DeadLetter is a message that a group has given up.
type DeadLetter struct {
	Origin string `json:"origin"`
	// Resent is true if a bulk resend has covered it.
	Resent bool `json:"resent"`
	// ResentSingly is true if the group has got a later copy of it. An export does not tell.
	ResentSingly bool `json:"resentSingly,omitempty" table:"optional"`
	Message
}

// originOf returns the topic to which a retry or a dead letter of a group was first sent.
func originOf(m *Message, group string) string {
	return codec.NormalTopicOf(cmp.Or(m.Properties[codec.PropRetryTopic], m.Properties[codec.PropDLQOriginTopic]), group)
}

// ListDeadLetters lists a group's dead letters.
func (s *Session) ListDeadLetters(ctx context.Context, a *DeadLetterArgs) (*Found[DeadLetter], error) {
	queues, _, err := s.queues(ctx, s.Readers, codec.DLQTopic(a.Group))
	if err == nil && len(queues) == 0 {
		_, err = s.inspectAll(ctx, s.Readers, a.Group)
	}
	if err != nil {
		return nil, err
	}
	found, err := s.browse(ctx, &SearchArgs{Content: a.Content, Paging: a.Paging},
		func() ([]Queue, error) { return slices.Clone(queues), nil })
	if err != nil {
		return nil, err
	}
	resent := map[body.MessageQueue]codec.QueueOffset{}
	for _, q := range queues {
		mark, err := s.committed(ctx, q, resendMarker)
		if err != nil {
			s.warnf("resent dead letters may not be marked: %v", err)
		}
		resent[body.MessageQueue{BrokerName: q.At.Name, QueueID: q.ID}] = mark
	}
	page := &Found[DeadLetter]{[]DeadLetter{}, found.Coverage}
	for _, m := range found.Items {
		mark := resent[body.MessageQueue{BrokerName: m.Broker, QueueID: m.Queue}]
		page.Items = append(page.Items, DeadLetter{Origin: originOf(m, a.Group), Resent: m.Offset < mark, Message: *m})
	}
	if !a.Export {
		s.markSingleResends(ctx, a.Group, page.Items)
	}
	return page, err
}

// markSingleResends asks the index, for as long as a page may take. It leaves a topic alone after its first error, since
// few users may read that of the delay levels, and each denial is audited.
func (s *Session) markSingleResends(ctx context.Context, group string, letters []DeadLetter) {
	failed, began := map[string]bool{}, time.Now()
	for i := range letters {
		d := &letters[i]
		for _, topic := range append(retryTopics(d.Origin, group), codec.ScheduleTopic) {
			if d.Resent || d.ResentSingly || failed[topic] {
				continue
			} else if time.Since(began) > pageDuration {
				s.warnf("there was no time to look for single resends of all these dead letters")
				return
			}
			copies, err := s.laterCopies(ctx, &d.Message, topic)
			failed[topic], d.ResentSingly = err != nil, slices.ContainsFunc(copies, func(c *Message) bool {
				return topic != codec.ScheduleTopic || c.Home == codec.RetryTopic(group)
			})
		}
	}
}

// laterCopies searches a topic at the dead letter's broker. A mirror keeps store times, but not the order in the log.
func (s *Session) laterCopies(ctx context.Context, d *Message, topic string) ([]*Message, error) {
	q := byID(topic, d.ID)
	q.Span.From = d.Stored.Add(-time.Second).UnixMilli() // the index has whole seconds
	copies, err := s.Search(ctx, Only(d.At), q)
	return slices.DeleteFunc(copies, func(c *Message) bool {
		return !d.resentAs(c) || c.Record.PhyOffset <= d.Record.PhyOffset || c.Stored.Before(d.Stored)
	}), err
}

// resentAs is stricter than differs, since several messages can have one id and a resend changes none of these fields.
func (m *Message) resentAs(c *Message) bool {
	origin, has := m.Properties[codec.PropOriginMessageID] // otherwise the resend may add one
	return c.ID == m.ID && !m.differs(c) && c.Record.BodyCRC == m.Record.BodyCRC && c.Born.Equal(m.Born) &&
		(!has || c.Properties[codec.PropOriginMessageID] == origin)
}

// ResendArgs select the dead letters to deliver again.
type ResendArgs struct {
	GroupArgs
	IDs     []string `json:"ids" help:"resend only these messages (default all that no earlier bulk resend has sent)"`
	ToTopic bool     `json:"toTopic" help:"publish them to their topic, where every group gets them again"`
}

const (
	// resendChunk is the number of dead letters in one step, unless that makes more than maxResendSteps for a queue.
	resendChunk    = 100
	maxResendSteps = 1000
)

// ResendDeadLetters gives dead letters back to their group. An interrupted bulk resend goes on where it stopped.
func (s *Session) ResendDeadLetters(ctx context.Context, a *ResendArgs) (*Plan, error) {
	views, err := s.inspectAll(ctx, s.Masters, a.Group)
	if err != nil {
		return nil, err
	}
	resend, err := s.resender(ctx, a, views)
	if err != nil {
		return nil, err
	}
	p, topic := &Plan{Destructive: true, Steps: []Step{}}, codec.DLQTopic(a.Group)
	for _, id := range slices.Compact(slices.Sorted(slices.Values(a.IDs))) {
		m, err := s.GetMessage(ctx, &IDArgs{ID: id, Topic: topic})
		if err != nil {
			return nil, err
		}
		if m.Topic != topic {
			return nil, Invalidf("message %s is not a dead letter of group %s", id, a.Group)
		}
		if !strings.EqualFold(strings.TrimSpace(id), m.OffsetID) {
			if all, _ := s.Search(ctx, s.Readers, byID(topic, m.ID)); slices.ContainsFunc(all, m.differs) {
				return nil, Invalidf("different dead letters have the id %s; give an offset id, which -o json shows", m.ID)
			}
		}
		q := Queue{At: m.At, Topic: topic, ID: m.Queue, MinOffset: m.Offset, MaxOffset: m.Offset + 1}
		p.add(m.At.String(), s.textf("resend %s", m.ID), func(ctx context.Context) (string, error) {
			return "", s.Read(ctx, q, Whole, func(m *Message) error { return resend(ctx, m) })
		})
	}
	if len(a.IDs) == 0 {
		err = s.planBulkResend(ctx, p, a.Group, resend)
	}
	return p, err
}

type resendFunc func(context.Context, *Message) error

// noTopicError is the failure of a dead letter that has no topic in which its group could pop it.
type noTopicError struct{ error }

func (e noTopicError) Unwrap() error  { return e.error }
func (e noTopicError) Wording() error { return e.error }

// planBulkResend goes on after a noTopicError, but leaves the marker at the first such letter of a queue. So the next bulk
// resend tries that letter again, and has to recognize the later ones that were resent.
func (s *Session) planBulkResend(ctx context.Context, p *Plan, group string, resend resendFunc) error {
	queues, _, err := s.queues(ctx, s.Masters, codec.DLQTopic(group))
	allLeft, resend := 0, s.unlessResentToPop(group, resend)
	for _, q := range queues {
		if q.MinOffset, err = s.committed(ctx, q, resendMarker); err != nil {
			return err
		}
		size, held := max(resendChunk, (q.MaxOffset-q.MinOffset)/maxResendSteps), false
		for from := q.MinOffset; from < q.MaxOffset; from += size {
			chunk, step := q, len(p.Steps)
			chunk.MinOffset, chunk.MaxOffset = from, min(from+size, q.MaxOffset)
			action := s.textf("resend %d dead letters from offset %d", chunk.MaxOffset-from, from)
			p.add(q.At.String(), action, func(ctx context.Context) (note string, err error) {
				marker, left, err := s.resendRange(ctx, chunk, group, resend)
				if place := (body.MessageQueue{Topic: q.Topic, QueueID: q.ID}); !held {
					err = cmp.Or(err, s.Commit(context.WithoutCancel(ctx), q.At, resendMarker, place, marker))
				}
				if allLeft += len(left); len(left) > 0 {
					held, note = true, s.textf("not resent: %s", someOf(left))
				}
				if allLeft > 0 && step == len(p.Steps)-1 { // earlier, it would look like a missing broker
					s.missing(errorf("%d dead letters were not resent; --to-topic resends them once their topic exists",
						allLeft))
				}
				return note, err
			}).needsEarlier = true
		}
	}
	return err
}

// resendRange returns the offset before which all is resent, and the ids of the dead letters that it has left.
func (s *Session) resendRange(ctx context.Context, q Queue, group string, resend resendFunc,
) (marker codec.QueueOffset, left []string, err error) {
	marker = q.MinOffset
	err = s.Read(ctx, q, Whole, func(m *Message) error {
		err := resend(ctx, m)
		if _, gone := errors.AsType[noTopicError](err); gone {
			left = append(left, m.ID)
			s.warnf("dead letters of topic %q are not resent: %v", originOf(m, group), err)
		} else if err != nil {
			return errorf("dead letter %s: %w", m.ID, err)
		} else if len(left) == 0 {
			marker = m.Offset + 1
		}
		return nil
	})
	return marker, left, err
}

// unlessResentToPop leaves out a dead letter that has a later copy without failures among the group's POP retries. After a
// noTopicError it needs the index to answer, or else every bulk resend would repeat the same letters.
func (s *Session) unlessResentToPop(group string, resend resendFunc) resendFunc {
	failed, held := map[string]error{}, false // a topic is left alone after an error, since each denial is audited
	return func(ctx context.Context, m *Message) error {
		var doubt error
		for _, topic := range retryTopics(originOf(m, group), group)[1:] {
			var copies []*Message
			if failed[topic] == nil {
				copies, failed[topic] = s.laterCopies(ctx, m, topic)
			}
			if slices.ContainsFunc(copies, func(c *Message) bool { return c.Record.ReconsumeTimes == 0 }) {
				return nil
			}
			doubt = cmp.Or(doubt, failed[topic])
		}
		if held && doubt != nil {
			return errorf("it follows one that was left, and may have been resent: %w", doubt)
		}
		err := resend(ctx, m)
		_, gone := errors.AsType[noTopicError](err)
		held = held || gone
		return err
	}
}

// resender chooses the way that reaches the group. Groups that pull and groups that pop read different retry topics.
func (s *Session) resender(ctx context.Context, a *ResendArgs, views []Answer[*insight.Group]) (resendFunc, error) {
	if a.ToTopic {
		return func(ctx context.Context, m *Message) error {
			_, err := s.Republish(ctx, m, originOf(m, a.Group))
			if _, partial := s.Warnings(); KindOf(err) == NotFound && !partial { // else a silent broker may have the topic
				return errorf("create the topic to go on: %w", err)
			}
			return err
		}, nil
	}
	const wayOut = "resend to the topic instead, where every group gets them"
	var pops, pulls, ordered, lite bool
	for _, r := range views {
		if c := r.Value.Config; c != nil && c.RetryQueueNums <= 0 {
			return nil, Invalidf("group %s has no retry queue; %s", a.Group, wayOut)
		} else if c != nil {
			ordered, lite = ordered || c.ConsumeMessageOrderly, lite || c.Attributes[group.LiteBindTopic] != ""
		}
		// The broker would make dead letters of them again. A user who may not see the members can still resend.
		if online, _ := s.Connections(ctx, r.Broker, a.Group); broadcasts(&online) &&
			online.SubscriptionTable[codec.RetryTopic(a.Group)] == nil {
			return nil, Invalidf("group %s broadcasts, and reads no retries; %s", a.Group, wayOut)
		}
		for _, q := range r.Value.Queues {
			pulls = pulls || q.Topic == codec.RetryTopic(a.Group)
			pops = pops || q.Popped || codec.NormalTopicOf(q.Topic, a.Group) != q.Topic
		}
	}
	code := codec.ReqConsumerSendMsgBack
	switch {
	case lite && !pulls:
		return nil, Invalidf("group %s has no retry queue; %s", a.Group, wayOut)
	case ordered && (pops || !pulls):
		return nil, Invalidf("the ordered group %s reads no retries; %s", a.Group, wayOut)
	case pops:
		code = codec.ReqResendToPop
	case !pulls:
		s.warnf("no member of %s has read its retry topic yet; only remoting push consumers do", a.Group)
	}
	return func(ctx context.Context, m *Message) error {
		_, err := s.Call(ctx, m.At, Request(code, &codec.ConsumerSendMsgBackRequestHeader{Group: a.Group, DelayLevel: 1,
			Offset: m.Record.PhyOffset, OriginTopic: m.Topic, MaxReconsumeTimes: new(int32(math.MaxInt32))}))
		if insight.IsUnsupported(err) {
			return Invalidf("%v cannot resend to a group that pops; %s", m.At, wayOut)
		} else if client.IsResponse(err, codec.RespTopicNotExist) {
			return noTopicError{err}
		}
		return err
	}, nil
}
