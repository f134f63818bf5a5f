package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"skylark/broker/group"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// GroupSpec is the wanted state of a consumer group. A field that is not set keeps its value, or gets the default.
type GroupSpec struct {
	Name           string   `json:"group" yaml:"name" arg:"GROUP" table:"-"`
	Brokers        []string `json:"brokers,omitempty" yaml:"brokers,omitempty,flow" help:"broker names (default all)"`
	Enabled        *bool    `json:"enabled,omitempty" yaml:"enabled,omitempty" help:"allow the group to consume"`
	Ordered        *bool    `json:"ordered,omitempty" yaml:"ordered,omitempty" help:"gRPC consumers get each queue in order"`
	Broadcast      *bool    `json:"broadcast,omitempty" yaml:"broadcast,omitempty" help:"allow the group to use broadcasting"`
	MaxRetries     *int32   `json:"maxRetries,omitempty" yaml:"maxRetries,omitempty" help:"retries before a message becomes a dead letter (16 for a new group)"`
	RetryQueues    *int32   `json:"retryQueues,omitempty" yaml:"retryQueues,omitempty" help:"number of queues in the retry topic"`
	RetryPolicy    string   `json:"retryPolicy,omitempty" yaml:"retryPolicy,omitempty" help:"retry delays in JSON, as for mqadmin updateSubGroup -p"`
	TimeoutMinutes *int32   `json:"timeoutMinutes,omitempty" yaml:"timeoutMinutes,omitempty" help:"RocketMQ's consumeTimeoutMinute, which Skylark only stores"`
	FromMin        *bool    `json:"fromMin,omitempty" yaml:"fromMin,omitempty" help:"RocketMQ's consumeFromMinEnable, which Skylark only stores"`
	Notify         *bool    `json:"notify,omitempty" yaml:"notify,omitempty" help:"tell the members when one joins or leaves"`
	BrokerID       *int64   `json:"brokerId,omitempty" yaml:"brokerId,omitempty" help:"the replica to read from"`
	SlowBrokerID   *int64   `json:"slowBrokerId,omitempty" yaml:"slowBrokerId,omitempty" help:"the replica to read old messages from"`

	Attributes map[string]string `json:"attributes,omitempty" yaml:"attributes,omitempty" help:"key=value; an empty value removes the key"`
}

func groupSpecOf(c *body.SubscriptionGroupConfig) GroupSpec {
	spec := GroupSpec{Name: c.GroupName, Enabled: &c.ConsumeEnable, Ordered: &c.ConsumeMessageOrderly,
		Broadcast: &c.ConsumeBroadcastEnable, MaxRetries: &c.RetryMaxTimes, RetryQueues: &c.RetryQueueNums,
		TimeoutMinutes: &c.ConsumeTimeoutMinute, FromMin: &c.ConsumeFromMinEnable, Notify: &c.NotifyConsumerIDsChangedEnable,
		BrokerID: &c.BrokerID, SlowBrokerID: &c.WhichBrokerWhenConsumeSlowly}
	if len(c.Attributes) > 0 {
		spec.Attributes = c.Attributes
	}
	if c.GroupRetryPolicy != nil {
		text, _ := body.Encode(c.GroupRetryPolicy) // a plain struct
		spec.RetryPolicy = string(text)
	}
	return spec
}

// applyTo changes c. Its attributes become the changes that a request carries.
func (spec *GroupSpec) applyTo(c *body.SubscriptionGroupConfig) error {
	setIf(&c.ConsumeEnable, spec.Enabled)
	setIf(&c.ConsumeMessageOrderly, spec.Ordered)
	setIf(&c.ConsumeBroadcastEnable, spec.Broadcast)
	setIf(&c.RetryMaxTimes, spec.MaxRetries)
	setIf(&c.RetryQueueNums, spec.RetryQueues)
	setIf(&c.ConsumeTimeoutMinute, spec.TimeoutMinutes)
	setIf(&c.ConsumeFromMinEnable, spec.FromMin)
	setIf(&c.NotifyConsumerIDsChangedEnable, spec.Notify)
	setIf(&c.BrokerID, spec.BrokerID)
	setIf(&c.WhichBrokerWhenConsumeSlowly, spec.SlowBrokerID)
	c.Attributes = attributeChanges(c.Attributes, spec.Attributes)
	if spec.RetryPolicy != "" {
		c.GroupRetryPolicy = &body.GroupRetryPolicy{}
		if err := body.Decode([]byte(spec.RetryPolicy), c.GroupRetryPolicy); err != nil {
			return errorf("retryPolicy: %w", err)
		}
		if c.GroupRetryPolicy.Type == "" {
			return errors.New("retryPolicy: the type is neither CUSTOMIZED nor EXPONENTIAL")
		}
	}
	return group.Check(c)
}

func (s *Session) planGroup(p *Plan, b Broker, spec *GroupSpec, old *body.SubscriptionGroupConfig) error {
	before := cmp.Or(old, body.NewSubscriptionGroupConfig(spec.Name))
	c := *before
	if err := spec.applyTo(&c); err != nil {
		return Invalidf("group %q: %w", spec.Name, err)
	}
	action := s.textf("create group %s", spec.Name)
	if old != nil {
		after := groupSpecOf(&c)
		after.Attributes = nil
		changes := strings.TrimSpace(differences(groupSpecOf(old), after) + " " + attributeText(c.Attributes))
		if changes == "" {
			return nil
		}
		action = s.textf("update group %s: %s", spec.Name, changes)
	}
	p.addRequest(s, b, action, BodyRequest(codec.ReqUpdateAndCreateSubscriptionGroup, nil, &c))
	return nil
}

// groupConfigs returns the answer of every selected broker, with nil where the group does not exist.
func (s *Session) groupConfigs(ctx context.Context, pick Selector, name string,
) ([]Answer[*body.SubscriptionGroupConfig], error) {
	return Gather(ctx, s, pick, func(b Broker) (*body.SubscriptionGroupConfig, error) {
		switch g, err := s.inspect(ctx, b, &insight.GroupHeader{Group: name}); {
		case err == nil:
			return g.Config, nil
		case KindOf(err) == NotFound:
			return nil, nil
		default:
			return nil, err
		}
	})
}

// GroupConfigs returns a group's configuration at those selected brokers that have it. There is at least one.
func (s *Session) GroupConfigs(ctx context.Context, pick Selector, name string,
) ([]Answer[*body.SubscriptionGroupConfig], error) {
	configs, err := s.groupConfigs(ctx, pick, name)
	if configs = present(configs); err == nil && len(configs) == 0 {
		err = s.unknownGroup(ctx, name)
	}
	return configs, err
}

// CreateGroup creates a group where it is missing. It refuses to change an existing one.
func (s *Session) CreateGroup(ctx context.Context, spec *GroupSpec) (*Plan, error) {
	configs, err := s.groupConfigs(ctx, s.mastersNamed(spec.Brokers), spec.Name)
	if err != nil {
		return nil, err
	}
	return planCreation(s, configs, spec, s.planGroup)
}

// UpdateGroup changes a group at the brokers that have it.
func (s *Session) UpdateGroup(ctx context.Context, spec *GroupSpec) (*Plan, error) {
	configs, err := s.GroupConfigs(ctx, s.mastersNamed(spec.Brokers), spec.Name)
	if err != nil {
		return nil, err
	}
	return planUpdate(s, spec.Name, spec.Brokers, configs, spec, s.planGroup)
}

// DeleteGroupArgs name a group to delete.
type DeleteGroupArgs struct {
	GroupArgs
	KeepOffsets bool `json:"keepOffsets" help:"keep the group's offsets"`
	KeepRetries bool `json:"keepRetries" help:"keep its retries and dead letters"`
}

// DeleteGroup deletes a group with its offsets, retries and dead letters.
func (s *Session) DeleteGroup(ctx context.Context, a *DeleteGroupArgs) (*Plan, error) {
	if insight.IsOwnGroup(a.Group) {
		return nil, Invalidf("group %q belongs to the broker", a.Group)
	}
	if _, err := s.inspectAll(ctx, s.Masters, a.Group); err != nil {
		return nil, err
	}
	masters, err := s.Masters(ctx) // one that lacks the group may still expect it
	if err != nil {
		return nil, err
	}
	p, action := &Plan{Destructive: true}, s.textf("delete group %s", a.Group)
	if !a.KeepOffsets {
		action = s.textf("delete group %s and its offsets", a.Group)
	}
	h := &codec.DeleteSubscriptionGroupRequestHeader{GroupName: a.Group, CleanOffset: !a.KeepOffsets}
	h.RemoveOffset = &h.CleanOffset
	for _, b := range masters {
		p.addRequest(s, b, action, Request(codec.ReqDeleteSubscriptionGroup, h))
	}
	if !a.KeepRetries {
		err = s.planRetryDeletion(ctx, p, a.Group)
	}
	return p, cmp.Or(err, s.requireComplete())
}

func (s *Session) planRetryDeletion(ctx context.Context, p *Plan, name string) error {
	for _, topic := range []string{codec.RetryTopic(name), codec.DLQTopic(name)} {
		readers, err := s.GroupsOf(ctx, s.Masters, topic)
		if err != nil {
			return err
		}
		// %RETRY%a_b also holds the POP retries of group a in topic b.
		if others := slices.DeleteFunc(readers, func(g string) bool { return g == name }); len(others) > 0 {
			s.warnf("topic %s is kept, because group %s reads it", topic, others[0])
			continue
		}
		configs, err := s.topicConfigs(ctx, s.Masters, topic)
		if err != nil {
			return err
		}
		s.planDeletion(ctx, p, topic, present(configs))
	}
	return nil
}
