package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

const (
	reserveTimeAttribute = "reserve.time"
	// maxNamedGroups bounds the groups that a step names.
	maxNamedGroups = 5
)

// PurgeArgs select the messages to drop.
type PurgeArgs struct {
	Topic  string `json:"topic" arg:"TOPIC"`
	Before string `json:"before" help:"drop only messages stored before this time, or older than an age such as 2h (default all)"`
}

// Loss counts the messages that a plan drops.
type Loss struct {
	Messages int64 `json:"messages"`
	// Unread adds up, over topics and brokers, what the group that loses most has not finished.
	Unread int64 `json:"unread"`
}

// addLoss makes a plan destructive, and describes the loss.
func (p *Plan) addLoss(l insight.Loss) *phrase {
	p.Destructive, p.Loss = true, cmp.Or(p.Loss, &Loss{})
	p.Loss.Messages += l.Messages
	groups := slices.SortedFunc(maps.Keys(l.Unread), func(a, b string) int {
		return cmp.Or(cmp.Compare(l.Unread[b], l.Unread[a]), strings.Compare(a, b))
	})
	if len(groups) == 0 {
		return phrasef("drops %d messages, which no group waits for", l.Messages)
	}
	p.Loss.Unread += l.Unread[groups[0]]
	text := phrasef("drops %d messages", l.Messages)
	for i, g := range groups {
		if i == maxNamedGroups {
			return phrasef("%s, and some by %d more groups", text, len(groups)-i)
		}
		text = phrasef("%s, %d unread by %s", text, l.Unread[g], g)
	}
	return text
}

func (s *Session) previewLoss(ctx context.Context, b Broker, h *insight.LossHeader) (insight.Loss, error) {
	return decodeInsight[insight.Loss](s.Call(ctx, b, Request(codec.ReqPreviewLoss, h)))
}

// PurgeTopic drops the messages of a topic and keeps its offsets. Messages that arrive after the plan was made stay.
func (s *Session) PurgeTopic(ctx context.Context, a *PurgeArgs) (*Plan, error) {
	h, action := &insight.LossHeader{Topic: a.Topic, Before: insight.Everything}, phrasef("purge topic %s", a.Topic)
	if now := time.Now(); a.Before != "" {
		before, err := ParseTime(a.Before, now)
		if err != nil {
			return nil, err
		}
		if before.After(now) {
			return nil, Invalidf("before is %s, which is in the future; leave it out to purge all", before.Format(time.RFC3339))
		}
		h.Before, action = before.UnixMilli(), phrasef("purge topic %s before %s", a.Topic, before.Format(time.RFC3339))
	}
	configs, err := s.TopicConfigs(ctx, s.Masters, a.Topic)
	if err != nil {
		return nil, err
	}
	p := &Plan{}
	for _, r := range configs {
		loss, err := s.previewLoss(ctx, r.Broker, h)
		if insight.IsUnsupported(err) {
			return nil, errorf("%s cannot purge topics: it runs Java or an earlier release", r.Broker)
		} else if err != nil {
			return nil, err
		}
		p.addRequest(s, r.Broker, s.textf("%s: %s", action, p.addLoss(loss)),
			Request(codec.ReqPurgeTopic, &insight.PurgeHeader{Topic: a.Topic, Before: loss.Before, All: loss.All}))
	}
	s.warnOfAbsent(ctx, a.Topic)
	return p, s.requireComplete()
}

func reserveHours(attributes map[string]string) int64 {
	return (&topic.Topic{Config: body.TopicConfig{Attributes: attributes}}).ReserveHours()
}

// planRetention makes a plan destructive if spec shortens the retention of a topic, and returns what to add to the step.
func (s *Session) planRetention(ctx context.Context, p *Plan, b Broker, spec *TopicSpec, old *body.TopicConfig,
) (string, error) {
	if _, set := spec.Attributes[reserveTimeAttribute]; !set || old == nil {
		return "", nil
	}
	was, next := reserveHours(old.Attributes), reserveHours(spec.Attributes)
	if was == next {
		return "", nil
	}
	switch loss, err := s.previewLoss(ctx, b, &insight.LossHeader{Topic: spec.Name, ReserveHours: &next}); {
	case insight.IsUnsupported(err):
		s.warnf("%s applies %s to tiered storage only, and cannot count what it drops", b, reserveTimeAttribute)
		p.Destructive = p.Destructive || was == 0 || next < was
		return "", nil
	case err == nil && (loss.Shorter || loss.Messages > 0):
		return s.text(p.addLoss(loss)), nil
	default:
		return "", err
	}
}
