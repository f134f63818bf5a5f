package mirror

import (
	"errors"
	"maps"
	"reflect"
	"strings"

	"skylark/broker/group"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// admit enters the new topics and queues of the source into the table.
func (r *runner) admit(s *survey) error {
	if s.began.Sub(r.retriedAt) >= retryInterval {
		r.retriedAt = s.began
		clear(r.refused)
	}
	a := admission{svc: r.svc, src: r.src, survey: s, name: r.name, record: r.record()}
	list, err := a.newcomers(r.ctx, r.refused)
	if err != nil || len(list) == 0 {
		return err
	}
	return r.svc.table.change(func(v *view, e edit) error {
		rec := v.mirrors[r.name]
		for _, n := range list {
			now, known := rec.topics[n.name] // a command or a worker may have changed it meanwhile
			switch {
			case n.refusal != nil:
				r.refused[n.name] = n.refusal
			case known:
				copy(n.state.Queues, now.Queues)
				now.Queues = n.state.Queues
				e.put(topicKey(r.name, n.name), now)
			case !n.state.ordinary() || !rec.Closed && v.readOnly[n.name] == "":
				e.put(topicKey(r.name, n.name), n.state)
			}
		}
		return nil
	})
}

// forgetDeleted deals with topics that were deleted here. One that was promoted stays away; any other is copied anew.
func (r *runner) forgetDeleted() error {
	o, gone := &r.svc.o, map[string]bool{}
	for name, t := range r.record().topics {
		if t.State == insight.Held || t.State == insight.Detached {
			continue
		}
		missing := o.Topics.Get(name) == nil && (r.created[name] || t.State == insight.Promoted)
		if !missing && o.Store.DeletedBefore(name) <= t.Since {
			continue
		}
		gone[name] = true
		for id := range int32(len(t.Queues)) {
			if l := r.links[queueKey{name, id}]; l != nil {
				l.drop()
				r.mu.Lock()
				delete(r.links, l.from)
				r.mu.Unlock()
			}
		}
	}
	if len(gone) == 0 {
		return nil
	}
	maps.DeleteFunc(r.written, func(k groupQueue, _ codec.QueueOffset) bool { return gone[k.topic] })
	return r.svc.table.change(func(v *view, e edit) error {
		for name := range gone {
			delete(r.created, name)
			if t := v.mirrors[r.name].topics[name]; t.ordinary() && t.State != insight.Mirrored {
				e.put(topicKey(r.name, name), topicState{State: insight.Detached})
			} else {
				e[topicKey(r.name, name)] = nil
			}
		}
		return nil
	})
}

// followTopics gives read-only topics the source's settings, and the others enough queues.
func (r *runner) followTopics(s *survey) (err error) {
	topics := r.svc.o.Topics
	var list []body.TopicConfig
	var fresh []string
	for name, t := range r.record().topics {
		c, own, queues := s.catalog.topics[name], topics.Get(name), int32(len(t.Queues))
		if t.State == insight.Held || !t.copies() || own == nil && (c == nil || r.created[name]) {
			continue
		}
		if !r.created[name] {
			fresh = append(fresh, name)
		}
		switch {
		case c == nil:
		case t.exact():
			if wanted := readOnlyConfig(c, own, queues); own == nil || !topic.Equal(&own.Config, &wanted) {
				list = append(list, wanted)
			}
		case own != nil && own.Config.ReadQueueNums >= queues:
		case codec.IsPopRetryTopicV2(name):
			_, bad := topics.CreatePopRetry(name)
			err = errors.Join(err, bad, topics.GrowPopRetry(name, queues))
		case own == nil:
			list = append(list, body.TopicConfig{TopicName: name, ReadQueueNums: queues, WriteQueueNums: queues,
				Perm: codec.PermRead | codec.PermWrite, TopicFilterType: body.SingleTag, TopicSysFlag: c.TopicSysFlag})
		default:
			grown := own.Config
			grown.ReadQueueNums = queues
			list = append(list, grown)
		}
	}
	if len(list) > 0 {
		err = errors.Join(err, r.svc.o.Horizons.UpdateTopics(list, func() error { return topics.Update(list...) }))
	}
	if err != nil || len(list)+len(fresh) == 0 {
		return err
	}
	if err := r.svc.o.Commit(); err != nil { // a topic decides the format of its queues on the replicas
		return err
	}
	for _, name := range fresh {
		r.created[name] = true
	}
	return nil
}

// readOnlyConfig is the source's topic as it is here. own may be nil. Attributes that were added here stay.
func readOnlyConfig(source *body.TopicConfig, own *topic.Topic, queues int32) body.TopicConfig {
	c := *source
	c.Perm, c.ReadQueueNums, c.Attributes = codec.PermRead, queues, map[string]string{}
	c.WriteQueueNums = min(max(c.WriteQueueNums, 1), queues)
	if own != nil {
		maps.Copy(c.Attributes, own.Config.Attributes)
	}
	for key, value := range source.Attributes {
		if topic.CheckAttributes(nil, map[string]string{"+" + key: value}) == nil {
			c.Attributes[key] = value
		}
	}
	return c
}

// followGroups creates the groups of the mirrored topics, and passes changes on until one of a group's topics is promoted.
func (r *runner) followGroups(s *survey) error {
	rec, follows := r.record(), map[string]bool{}
	for name := range s.catalog.groups {
		if len(r.Spec.Topics) == 0 && !rec.Closed {
			follows[name] = true
		}
	}
	for key := range s.offsets {
		topicName, name, _ := strings.Cut(key, codec.TopicGroupSeparator)
		if t, ok := rec.topics[topicName]; ok && t.ordinary() {
			soFar, seen := follows[name]
			follows[name] = t.exact() && (soFar || !seen)
		}
	}
	var list []*body.SubscriptionGroupConfig
	for name, changes := range follows {
		c, own := s.catalog.groups[name], r.svc.o.Groups.Get(name)
		seen, known := r.seenGroups[name]
		switch {
		case !isUserGroup(name), own == nil && known && !changes: // it was deleted here
		case c == nil && own == nil && r.src.asConsumer():
			list = append(list, body.NewSubscriptionGroupConfig(name))
		case c != nil && (own == nil || changes && !reflect.DeepEqual(c, seen)):
			if change := groupChange(name, c, seen); group.Check(change) == nil {
				list = append(list, change)
			} else {
				r.refused[groupPrefix+name] = group.Check(change)
			}
		}
	}
	if len(list) > 0 {
		if err := r.svc.o.Groups.Update(list...); err != nil {
			return err
		}
	}
	clear(r.seenGroups)
	for name := range follows {
		r.seenGroups[name] = s.catalog.groups[name]
	}
	return nil
}

// followBans copies which groups may not read a read-only topic.
func (r *runner) followBans(s *survey) (err error) {
	rec, groups := r.record(), r.svc.o.Groups
	for _, bans := range []map[string]map[string]int32{s.catalog.bans, groups.Wrapper().ForbiddenTable} {
		for name, topics := range bans {
			for t := range topics {
				if rec.topics[t].exact() && isUserGroup(name) && s.catalog.groups[name] != nil && groups.Get(name) != nil {
					err = errors.Join(err, groups.SetForbidden(name, t, s.catalog.bans[name][t] != 0))
				}
			}
		}
	}
	return err
}

// followModes copies which groups pop a read-only topic. One that pulled here would never read the retries of its pops.
func (r *runner) followModes(s *survey) error {
	if r.src.asConsumer() || !r.src.hasPop(s.catalog) {
		return nil
	}
	all, err := ask[body.MessageRequestModeSerializeWrapper](r.ctx, r.src, codec.ReqGetAllMessageRequestMode)
	if isRefusal(err) {
		return nil
	}
	rec, modes := r.record(), r.svc.o.Modes
	for _, groups := range all.MessageRequestModeMap {
		for _, m := range groups {
			if err == nil && m != nil && rec.topics[m.Topic].exact() && r.svc.o.Groups.Get(m.ConsumerGroup) != nil &&
				!reflect.DeepEqual(m, modes.Get(m.Topic, m.ConsumerGroup)) {
				err = modes.Set(m)
			}
		}
	}
	return err
}

// groupPrefix marks a group among the refused topics.
const groupPrefix = "group "

// groupChange is the update that leads from old, which may be nil, to c. It leaves out attributes that are unknown here.
func groupChange(name string, c, old *body.SubscriptionGroupConfig) *body.SubscriptionGroupConfig {
	change := *c
	change.GroupName, change.Attributes = name, map[string]string{}
	add := func(key, value string) {
		probe := body.NewSubscriptionGroupConfig(name)
		if probe.Attributes = map[string]string{key: value}; group.Check(probe) == nil {
			change.Attributes[key] = value
		}
	}
	for key, value := range c.Attributes {
		add("+"+key, value)
	}
	if old != nil {
		for key := range old.Attributes {
			if _, kept := c.Attributes[key]; !kept {
				add("-"+key, "")
			}
		}
	}
	return &change
}
