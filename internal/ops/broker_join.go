package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// JoinArgs name a new replica group.
type JoinArgs struct {
	BrokerArgs
	Topics      []string `json:"topics" help:"only these topics; * is a wildcard (default all)"`
	SkipOrdered bool     `json:"skipOrdered" help:"leave out the topics whose message order depends on their number of queues"`
	Grace       string   `json:"grace" default:"55s" help:"time for consumers to find the new queues before producers do"`
}

// joining plans one run of JoinBroker.
type joining struct {
	s *Session
	*JoinArgs
	plan   *Plan
	own    *holdings
	others []*holdings
	// modes are the request modes that the new group lacks, by topic.
	modes map[string][]*body.SetMessageRequestModeRequestBody
}

// JoinBroker gives a replica group what the others of its cluster have and it lacks. It can be repeated.
func (s *Session) JoinBroker(ctx context.Context, a *JoinArgs) (*Plan, error) {
	grace, err := parseSpan("grace", a.Grace)
	if err != nil {
		return nil, err
	}
	run := &joining{s: s, JoinArgs: a, plan: &Plan{Steps: []Step{}}}
	if run.own, run.others, err = s.surveyCluster(ctx, a.Name); err != nil {
		return nil, err
	}
	if r := run.own.retirement; r != nil && r.Phase != insight.Serving {
		return nil, Invalidf("%s is retired; broker retire --undo brings it back", a.Name)
	} else if !run.own.takesSends() {
		s.warnf("%s gets no sends until its %s is 6", a.Name, keyPermission)
	}
	run.compareSettings()
	if err := cmp.Or(run.planAccounts(ctx), run.planGroups(), run.findModes(ctx), run.planTopics(ctx, grace)); err != nil {
		return nil, err
	}
	return run.plan.inOrder(), nil
}

func (run *joining) add(action string, req *codec.Command) {
	run.plan.addRequest(run.s, run.own.Broker, action, req)
}

func (run *joining) planGroups() error {
	// A consumer or a proxy that has found a new broker may have created its group there, with the defaults.
	configured := func(g *body.SubscriptionGroupConfig) bool {
		return g != nil && differences(groupSpecOf(body.NewSubscriptionGroupConfig(g.GroupName)), groupSpecOf(g)) != ""
	}
	models := map[string]*holdings{}
	for _, h := range run.others {
		for name, g := range h.groups {
			if old := models[name]; old == nil || configured(g) && !configured(old.groups[name]) {
				models[name] = h
			}
		}
	}
	for _, name := range slices.DeleteFunc(sortedKeys(models), insight.IsOwnGroup) {
		model, what := models[name], phrasef("group %s", name)
		spec := groupSpecOf(model.groups[name])
		if old := run.own.groups[name]; configured(old) {
			run.compare(what, run.own, model, differences(groupSpecOf(old), spec))
		} else if err := run.s.planGroup(run.plan, run.own.Broker, &spec, old); err != nil {
			return err
		}
		for _, h := range run.others {
			if g := h.groups[name]; g != nil {
				run.compare(what, model, h, differences(spec, groupSpecOf(g)))
			}
		}
	}
	return nil
}

func (run *joining) compare(what *phrase, used, other *holdings, difference string) {
	if difference != "" {
		run.s.warnf("%s is as on %s; on %s it differs: %s", what, used.Name, other.Name, difference)
	}
}

// compareSettings warns where the same users and topics would get other limits, or another retention.
func (run *joining) compareSettings() {
	for _, key := range []string{"fileReservedTime", keyLogBytes, "userMaxConnections", "userMaxSendBytes", "userMaxSendRate"} {
		for _, h := range run.others {
			if own, theirs := run.own.settings[key], h.settings[key]; own != "" && theirs != "" && own != theirs {
				run.s.warnf("%s is %s on %s and %s on %s; settings are not copied", key, theirs, h.Name, own, run.own.Name)
				break
			}
		}
	}
}

func (run *joining) findModes(ctx context.Context) error {
	run.modes = map[string][]*body.SetMessageRequestModeRequestBody{}
	seen := map[[2]string]bool{}
	for _, h := range append([]*holdings{run.own}, run.others...) {
		req := Request(codec.ReqGetAllMessageRequestMode, nil)
		w, err := Decode[body.MessageRequestModeSerializeWrapper](run.s.Call(ctx, h.Broker, req))
		if insight.IsUnsupported(err) && h == run.own {
			run.s.warnf("%s knows no request modes", h.Name)
			return nil
		} else if err != nil && !insight.IsUnsupported(err) {
			return err
		}
		for _, topic := range sortedKeys(w.MessageRequestModeMap) {
			for _, group := range sortedKeys(w.MessageRequestModeMap[topic]) {
				mode, key := w.MessageRequestModeMap[topic][group], [2]string{topic, group}
				if h != run.own && !seen[key] && mode != nil {
					run.modes[topic] = append(run.modes[topic], mode)
				}
				seen[key] = true
			}
		}
	}
	return nil
}

func (run *joining) planModes(topic string) {
	for _, mode := range run.modes[topic] {
		run.add(run.s.textf("set mode %s for group %s in %s", mode.Mode, mode.ConsumerGroup, topic),
			BodyRequest(codec.ReqSetMessageRequestMode, nil, mode))
	}
}

// models returns the chosen topics, each as the first broker has it that takes its messages.
func (run *joining) models() (topicTable, error) {
	models, from, barred := topicTable{}, map[string]*holdings{}, map[string]string{}
	for _, h := range run.others {
		for name, c := range h.topics {
			switch old := models[name]; {
			case !isUserTopic(h.Broker, name), !isUserTopic(run.own.Broker, name), !insight.Matches(run.Topics, name):
			case old == nil, c.Perm&^old.Perm&codec.PermWrite != 0:
				models[name], from[name] = c, h
			case run.own.topics[name] == nil:
				run.compare(phrasef("topic %s", name), from[name], h, differences(topicSpecOf(old), topicSpecOf(c)))
			}
		}
	}
	for _, h := range append([]*holdings{run.own}, run.others...) {
		for name := range h.static {
			barred[name] = "it is static; mqadmin remappingStaticTopic moves its queues"
		}
		for _, m := range h.mirrors {
			for _, t := range m.Topics {
				if !isOpen(t) {
					barred[t.Name] = run.s.textf("the mirror %s still copies it; join again after the promotion", m.Name)
				}
			}
		}
	}
	names := sortedKeys(models)
	for _, pattern := range run.Topics {
		if !slices.ContainsFunc(names, func(name string) bool { return insight.Matches([]string{pattern}, name) }) {
			return nil, unknownName("topic", pattern, names)
		}
	}
	for _, name := range names {
		if barred[name] != "" {
			run.s.warnf("topic %s is left out: %s", name, barred[name])
			delete(models, name)
		}
	}
	return models, nil
}

// lacks reports whether a topic is missing, or as an interrupted run leaves it: not writable, and never written.
func (run *joining) lacks(ctx context.Context, model *body.TopicConfig) (bool, error) {
	old := run.own.topics[model.TopicName]
	if old == nil || old.Perm&codec.PermWrite != 0 || model.Perm&^old.Perm&readWrite == 0 {
		if old != nil {
			if d := differences(topicSpecOf(old), topicSpecOf(model)); d != "" {
				run.s.warnf("topic %s stays as it is on %s; elsewhere it differs: %s", model.TopicName, run.Name, d)
			}
		}
		return old == nil, nil
	}
	queues, _, err := run.s.queues(ctx, Only(run.own.Broker), model.TopicName)
	return !slices.ContainsFunc(queues, func(q Queue) bool { return q.MaxOffset > 0 }), err
}

// planTopics opens the new queues to consumers first, since one without an offset may start at the end. Groups get offsets.
// Broadcasting consumers keep their own, so they get time.
func (run *joining) planTopics(ctx context.Context, grace time.Duration) error {
	models, err := run.models()
	if err != nil {
		return err
	}
	ordered, err := run.s.orderedTopics(ctx, run.others...)
	if err != nil {
		return err
	}
	readers, opening := readersOf(run.others...), &Plan{}
	for _, name := range sortedKeys(models) {
		model, old, action := models[name], run.own.topics[name], run.s.textf("open topic %s for sends", name)
		switch lacks, err := run.lacks(ctx, model); {
		case err != nil:
			return err
		case !lacks:
			run.planModes(name)
			run.planBans(name)
			continue
		case ordered[name] != "" && run.SkipOrdered:
			run.s.warnf("topic %s is left out: %s", name, ordered[name])
			continue
		case ordered[name] != "":
			run.plan.Destructive, run.plan.Question = true, "this changes the queues of ordered topics"
			action = run.s.textf("%s (ordered: %s)", action, ordered[name])
			run.s.warnf("keys of ordered topics move to other queues, where new messages can overtake unread ones; " +
				"--skip-ordered leaves these topics out")
		}
		h := run.planReadable(model, old, readers[name])
		if h.Perm = model.Perm; h.Perm&codec.PermWrite != 0 {
			opening.addRequest(run.s, run.own.Broker, action, Request(codec.ReqUpdateAndCreateTopic, &h))
		}
	}
	if len(opening.Steps) > 0 && grace > 0 {
		action := run.s.textf("find the new queues, within %v", grace)
		run.plan.add("consumers", action, func(ctx context.Context) (string, error) {
			run.plan.waitsFor(fmt.Sprintf("%v for consumers to find the new queues", grace))
			if !Wait(ctx, grace) {
				return "", errorf("%w; repeat the command to go on", ctx.Err())
			}
			return "", nil
		})
	}
	run.plan.Steps = append(run.plan.Steps, opening.Steps...)
	return nil
}

// planReadable brings a topic to where it lacks only the write permission. Brokers take request modes only for a topic that
// exists, so one that has any is hidden from consumers at first.
func (run *joining) planReadable(model, old *body.TopicConfig, readers []string) codec.CreateTopicRequestHeader {
	name, readable := model.TopicName, model.Perm&^codec.PermWrite
	h := TopicHeader(name, cmp.Or(old, model))
	if old == nil {
		if h.Perm = readable; len(run.modes[name]) > 0 {
			h.Perm &^= codec.PermRead
		}
		creation := h
		creation.Attributes = attributeText(attributeChanges(nil, model.Attributes))
		run.add(run.s.textf("create topic %s: %d queues, %s", name, h.ReadQueueNums, permText(h.Perm)),
			Request(codec.ReqUpdateAndCreateTopic, &creation))
	}
	run.planModes(name)
	run.planBans(name)
	for _, group := range readers {
		run.planOffsets(name, group, h.ReadQueueNums)
	}
	if h.Perm != readable {
		h.Perm = readable
		run.add(run.s.textf("open topic %s for consumers", name), Request(codec.ReqUpdateAndCreateTopic, &h))
	}
	return h
}

// planBans follows the creation of a topic, since brokers refuse a ban for an unknown one.
func (run *joining) planBans(topic string) {
	banned := map[string]bool{}
	for _, h := range run.others {
		for group, topics := range h.forbidden {
			if topics[topic] != 0 && h.groups[group] != nil && run.own.forbidden[group][topic] == 0 {
				banned[group] = true
			}
		}
	}
	for _, group := range sortedKeys(banned) {
		run.add(run.s.textf("forbid group %s to read %s", group, topic), Request(codec.ReqUpdateAndGetGroupForbidden,
			&codec.UpdateGroupForbiddenRequestHeader{Group: group, Topic: topic, Readable: new(false)}))
	}
}

func (run *joining) planOffsets(topic, group string, queues int32) {
	action := run.s.textf("start group %s at the beginning of %s", group, topic)
	run.plan.add(run.own.String(), action, func(ctx context.Context) (string, error) {
		errs := make([]error, queues)
		parallel(len(errs), func(i int) {
			h := &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: group, Topic: topic, QueueID: int32(i)}
			_, errs[i] = run.s.Call(ctx, run.own.Broker, Request(codec.ReqUpdateConsumerOffset, h))
		})
		return "", cmp.Or(errs...)
	})
}
