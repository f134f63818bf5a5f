package ops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"skylark/broker/topic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

const (
	messageTypeAttribute = "message.type"
	// defaultQueues is mqadmin's number of queues on each broker.
	defaultQueues = 8
)

// TopicSpec is the wanted state of a topic. A field that is not set keeps its value, or gets the default.
type TopicSpec struct {
	Name        string            `json:"topic" yaml:"name" arg:"TOPIC" table:"-"`
	Brokers     []string          `json:"brokers,omitempty" yaml:"brokers,omitempty,flow" help:"broker names (default all)"`
	Queues      *int32            `json:"queues,omitempty" yaml:"queues,omitempty" short:"q" help:"number of queues on each broker (8 for a new topic)"`
	WriteQueues *int32            `json:"writeQueues,omitempty" yaml:"writeQueues,omitempty" help:"number of queues that accept messages (default all)"`
	Perm        string            `json:"perm,omitempty" yaml:"perm,omitempty" help:"RW, R, W or none"`
	Type        string            `json:"type,omitempty" yaml:"type,omitempty" help:"message type, such as NORMAL, FIFO, DELAY or TRANSACTION"`
	Order       *bool             `json:"order,omitempty" yaml:"order,omitempty" help:"the order flag of 4.x clients"`
	Attributes  map[string]string `json:"attributes,omitempty" yaml:"attributes,omitempty" help:"key=value; an empty value removes the key"`

	noDrain bool
	abandon abandoned
	grace   *time.Duration
}

// TopicUpdate is a change of an existing topic.
type TopicUpdate struct {
	TopicSpec
	NoDrain bool     `json:"noDrain,omitempty" help:"remove queues at once, which hides their unread messages"`
	Grace   string   `json:"grace,omitempty" default:"55s" help:"time for producers to leave the queues that are removed"`
	Abandon []string `json:"abandon,omitempty" help:"remove queues even if these groups or offline clients (GROUP/CLIENT) miss messages"`
}

var permTexts = [...]string{0: "none", codec.PermWrite: "W", codec.PermRead: "R", readWrite: "RW"}

const readWrite = codec.PermRead | codec.PermWrite

func permText(perm int32) string { return permTexts[perm&readWrite] }

func parsePerm(text string) (int32, error) {
	for perm, name := range permTexts {
		if name != "" && (strings.EqualFold(name, text) || text == fmt.Sprint(perm)) {
			return int32(perm), nil
		}
	}
	return 0, errorf("perm %q is not RW, R, W or none", text)
}

func topicSpecOf(c *body.TopicConfig) TopicSpec {
	spec := TopicSpec{Name: c.TopicName, Queues: &c.ReadQueueNums, WriteQueues: &c.WriteQueueNums, Perm: permText(c.Perm),
		Order: &c.Order, Type: c.Attributes[messageTypeAttribute], Attributes: maps.Clone(c.Attributes)}
	delete(spec.Attributes, messageTypeAttribute)
	return spec
}

func setIf[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}

// TopicHeader returns the request header that keeps a topic as c has it, or with nil creates it with the defaults.
func TopicHeader(name string, c *body.TopicConfig) codec.CreateTopicRequestHeader {
	c = cmp.Or(c, &body.TopicConfig{ReadQueueNums: defaultQueues, WriteQueueNums: defaultQueues, Perm: readWrite})
	return codec.CreateTopicRequestHeader{Topic: name, DefaultTopic: codec.AutoCreateTopicKey, Perm: c.Perm, Order: c.Order,
		ReadQueueNums: c.ReadQueueNums, WriteQueueNums: c.WriteQueueNums, TopicSysFlag: new(c.TopicSysFlag),
		TopicFilterType: string(cmp.Or(c.TopicFilterType, body.SingleTag))}
}

// attributeChanges returns the differences from old, with keys that carry a sign as on the wire.
func attributeChanges(old, wanted map[string]string) map[string]string {
	changes := map[string]string{}
	for key, value := range wanted {
		if value == "" && old[key] != "" {
			changes["-"+key] = ""
		} else if value != old[key] {
			changes["+"+key] = value
		}
	}
	return changes
}

// attributeText writes changes as +key=value,-key.
func attributeText(changes map[string]string) string {
	var parts []string
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		parts = append(parts, strings.TrimSuffix(key+"="+changes[key], "="))
	}
	return strings.Join(parts, ",")
}

// applyTo changes h, which describes old.
func (spec *TopicSpec) applyTo(h *codec.CreateTopicRequestHeader, old *body.TopicConfig) error {
	setIf(&h.ReadQueueNums, spec.Queues)
	setIf(&h.WriteQueueNums, cmp.Or(spec.WriteQueues, spec.Queues))
	setIf(&h.Order, spec.Order)
	for _, n := range []int32{h.ReadQueueNums, h.WriteQueueNums} {
		if n < 1 || n > topic.MaxQueueNums {
			return errorf("%d queues are not in [1, %d]", n, topic.MaxQueueNums)
		}
	}
	if spec.Perm != "" {
		perm, err := parsePerm(spec.Perm)
		if err != nil {
			return err
		}
		h.Perm = h.Perm&^readWrite | perm
	}
	wanted := map[string]string{}
	if maps.Copy(wanted, spec.Attributes); spec.Type != "" {
		wanted[messageTypeAttribute] = strings.ToUpper(spec.Type)
	}
	changes := attributeChanges(cmp.Or(old, &body.TopicConfig{}).Attributes, wanted)
	h.Attributes = attributeText(changes)
	return topic.CheckAttributes(old, changes)
}

// planTopic adds the step that brings one broker to spec, if it needs one. old is nil if the broker lacks the topic.
func (s *Session) planTopic(ctx context.Context, p *Plan, b Broker, spec *TopicSpec, old *body.TopicConfig) error {
	before := TopicHeader(spec.Name, old)
	h := before
	if err := cmp.Or(codec.ValidateTopic(spec.Name), spec.applyTo(&h, old)); err != nil {
		return Invalidf("topic %q: %w", spec.Name, err)
	}
	if old != nil && h == before {
		return nil
	}
	if isOwnTopic(b, spec.Name) {
		return Invalidf("topic %q belongs to the broker", spec.Name)
	}
	attributes := strings.TrimSpace(h.Attributes)
	action := s.textf("create topic %s: %d queues, %s", spec.Name, h.ReadQueueNums,
		strings.TrimSpace(permText(h.Perm)+" "+attributes))
	// A queue goes if consumers no longer see it, or if it was only written and no longer is.
	shrinks := old != nil && (h.ReadQueueNums < old.ReadQueueNums ||
		max(h.ReadQueueNums, h.WriteQueueNums) < old.WriteQueueNums)
	if old != nil {
		changes := differences(topicSpecOf(old), TopicSpec{Name: spec.Name, Queues: &h.ReadQueueNums,
			WriteQueues: &h.WriteQueueNums, Perm: permText(h.Perm), Order: &h.Order})
		action = s.textf("update topic %s: %s", spec.Name, strings.TrimSpace(changes+" "+attributes))
		p.Destructive = p.Destructive || shrinks // hides the messages of the other queues
	}
	if h.WriteQueueNums > h.ReadQueueNums {
		s.warnf("topic %s takes messages in %d queues, but only %d are read", spec.Name, h.WriteQueueNums, h.ReadQueueNums)
	}
	s.warnOfType(ctx, b, spec.Name, h.Attributes)
	loss, err := s.planRetention(ctx, p, b, spec, old)
	if err != nil {
		return err
	}
	if action = strings.TrimSpace(action); loss != "" {
		action = s.textf("%s; %s", action, loss)
	}
	if shrinks {
		if isCompacted(old) {
			s.warnf("topic %s is compacted, and new readers will miss the keys of the removed queues", spec.Name)
		}
		return (&shrink{s: s, broker: b, before: before, after: h, abandon: spec.abandon, broadcasts: broadcastGroups{},
			grace: *cmp.Or(spec.grace, new(shrinkGrace))}).plan(ctx, p, action, !spec.noDrain)
	}
	p.addRequest(s, b, action, Request(codec.ReqUpdateAndCreateTopic, &h))
	return nil
}

// typeNeeds lists the settings without which a kind of topic does not work.
var typeNeeds = map[string][]string{
	"+message.type=LITE":         {"enableLmq=true", "enableMultiDispatch=true"},
	"+message.type=DELAY":        {"timerWheelEnable=true"},
	"+message.type=TRANSACTION":  {"rejectTransactionMessage=false"},
	"+cleanup.policy=COMPACTION": {"enableCompaction=true"},
}

// warnOfType does not refuse, since a script may change the settings afterwards.
func (s *Session) warnOfType(ctx context.Context, b Broker, name, attributes string) {
	for attribute := range strings.SplitSeq(attributes, ",") {
		for _, need := range typeNeeds[attribute] {
			load, _ := s.settings.LoadOrStore(b, sync.OnceValue(func() []ExplainedSetting {
				list, _ := s.explainSettings(ctx, b) // the user may lack that right
				return list
			}))
			key, want, _ := strings.Cut(need, "=")
			if slices.ContainsFunc(load.(func() []ExplainedSetting)(), func(e ExplainedSetting) bool {
				return e.Key == key && *cmp.Or(e.InForce, &e.Value) != want
			}) {
				s.warnf("topic %s will not work as %s until %s runs with %s", name, attribute[1:], b.Name, need)
			}
		}
	}
}

func (s *Session) topicPlanner(ctx context.Context) planner[TopicSpec, body.TopicConfig] {
	return func(p *Plan, b Broker, spec *TopicSpec, old *body.TopicConfig) error {
		return s.planTopic(ctx, p, b, spec, old)
	}
}

// CreateTopic creates a topic where it is missing. It refuses to change an existing one.
func (s *Session) CreateTopic(ctx context.Context, spec *TopicSpec) (*Plan, error) {
	if err := codec.ValidateTopic(spec.Name); err != nil {
		return nil, Invalidf("%w", err)
	}
	configs, err := s.topicConfigs(ctx, s.mastersNamed(spec.Brokers), spec.Name)
	if err != nil {
		return nil, err
	}
	return planCreation(s, configs, spec, s.topicPlanner(ctx))
}

// UpdateTopic changes a topic at the brokers that have it.
func (s *Session) UpdateTopic(ctx context.Context, a *TopicUpdate) (*Plan, error) {
	grace, err := parseSpan("grace", cmp.Or(a.Grace, shrinkGrace.String()))
	if err != nil {
		return nil, err
	}
	spec := &a.TopicSpec
	spec.noDrain, spec.abandon, spec.grace = a.NoDrain, a.Abandon, &grace
	configs, err := s.TopicConfigs(ctx, s.mastersNamed(spec.Brokers), spec.Name)
	if err != nil {
		return nil, err
	}
	return planUpdate(s, spec.Name, spec.Brokers, configs, spec, s.topicPlanner(ctx))
}

// DeleteTopic deletes a topic with its messages.
func (s *Session) DeleteTopic(ctx context.Context, a *TopicArgs) (*Plan, error) {
	configs, err := s.TopicConfigs(ctx, s.Masters, a.Topic)
	if KindOf(err) == NotFound && s.hasLeftoverRoute(ctx, a.Topic) { // the brokers still check the user's rights
		configs, err = s.topicConfigs(ctx, s.Masters, a.Topic)
	}
	if err != nil {
		return nil, err
	}
	if isOwnTopic(configs[0].Broker, a.Topic) {
		return nil, Invalidf("topic %q belongs to the broker", a.Topic)
	}
	p := &Plan{Destructive: true}
	s.planDeletion(ctx, p, a.Topic, configs)
	s.warnOfAbsent(ctx, a.Topic)
	return p, s.requireComplete()
}

// hasLeftoverRoute reports whether a name server routes a topic to one of the masters, none of which has it.
func (s *Session) hasLeftoverRoute(ctx context.Context, name string) bool {
	masters, err := s.Masters(ctx)
	if err != nil || s.Broker != "" || s.Direct != "" {
		return false
	}
	isSelected := func(d *body.BrokerData) bool {
		return d != nil && slices.ContainsFunc(masters, func(b Broker) bool { return b.Addr == d.MasterAddr() })
	}
	return slices.ContainsFunc(s.nameServersOf(ctx, masters), func(addr string) bool {
		route, err := client.NewNameServers(s.Client, []string{addr}).Route(ctx, name)
		return err == nil && slices.ContainsFunc(route.BrokerDatas, isSelected)
	})
}

// nameServersOf returns the name servers that may have routes to the brokers. Name servers do not know each other, so
// a session inside one learns the rest from the brokers' settings.
func (s *Session) nameServersOf(ctx context.Context, brokers []Broker) []string {
	if !s.InNameServer {
		return s.NameServers
	}
	lists := make([][]string, len(brokers))
	parallel(len(brokers), func(i int) {
		settings, _ := s.BrokerSettings(ctx, brokers[i]) // the user may lack that right
		lists[i], _ = client.SplitAddrs(settings["namesrvAddr"])
	})
	all := slices.Clone(s.NameServers)
	for i, list := range lists {
		if len(list) == 0 {
			s.warnf("the name servers of %s are unknown, so others than this one may keep its routes", brokers[i].Name)
		}
		for _, addr := range list {
			if len(list) > 1 && !slices.Contains(all, addr) { // a single one is this one, perhaps under another name
				all = append(all, addr)
			}
		}
	}
	return all
}

// planDeletion removes the route only after the brokers have agreed, because name servers check no rights.
func (s *Session) planDeletion(ctx context.Context, p *Plan, name string, holders []Answer[*body.TopicConfig]) {
	for _, r := range holders {
		req := Request(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: name})
		p.addRequest(s, r.Broker, s.textf("delete topic %s and its messages", name), req).needsEarlier = true
	}
	if len(holders) == 0 {
		return
	}
	if s.Broker != "" || s.Direct != "" {
		s.warnf("the route of %s is left to the name servers, since other brokers may have the topic", name)
		return
	}
	for _, addr := range s.nameServersOf(ctx, answerers(holders)) {
		server := s.textf("name server %s", addr)
		step := p.add(server, s.textf("delete the route of %s", name), func(ctx context.Context) (string, error) {
			h := &codec.DeleteTopicInNamesrvRequestHeader{Topic: name, ClusterName: s.Cluster}
			_, err := s.Client.Do(ctx, addr, Request(codec.ReqDeleteTopicInNamesrv, h))
			if err != nil {
				s.missing(errorf("name server %s may still have the route of %s: %w", addr, name, err))
			}
			return "", err
		})
		step.needsEarlier, step.mayFail = true, true // the other name servers must still hear of it
	}
}
