package mirror

import (
	"errors"
	"maps"
	"slices"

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
		if !missing && o.Store.DeletedBefore(name) < t.voidFrom() {
			continue
		}
		gone[name] = true
		delete(r.removed.covered, name)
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
	clear(r.liteOffsets)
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
	inherited := map[string][]string{}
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
			wanted, keys := r.readOnlyConfig(c, own, t)
			if !slices.Equal(keys, t.Inherited) {
				inherited[name] = keys
			}
			if own == nil || !topic.Equal(&own.Config, &wanted) {
				list = append(list, wanted)
			}
		case own != nil && own.Config.ReadQueueNums >= queues:
		case own != nil && t.ordinary() && !r.awaitsCopies(name, own.Config.ReadQueueNums, queues):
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
	if err == nil {
		err = r.editTopics(slices.Collect(maps.Keys(inherited)), func(name string,
			t *topicState) {
			t.Inherited = inherited[name]
		})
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

// wantedAttributes returns the source's attributes that are valid here, with those that were added here. inherited are the
// keys that came from the source, before and now.
func wantedAttributes(source, present map[string]string, inherited []string, check func(key, value string) error,
) (wanted map[string]string, keys []string) {
	wanted = map[string]string{}
	for key, value := range present {
		if !slices.Contains(inherited, key) {
			wanted[key] = value
		}
	}
	for _, key := range slices.Sorted(maps.Keys(source)) {
		if check(key, source[key]) == nil {
			wanted[key], keys = source[key], append(keys, key)
		}
	}
	return wanted, keys
}

// readOnlyConfig is the source's topic as it is here. own may be nil.
func (r *runner) readOnlyConfig(source *body.TopicConfig, own *topic.Topic, t topicState,
) (c body.TopicConfig, inherited []string) {
	var present map[string]string
	if own != nil {
		present = own.Config.Attributes
	}
	c = *source
	c.Perm, c.ReadQueueNums = codec.PermRead, int32(len(t.Queues))
	for c.ReadQueueNums > max(source.ReadQueueNums, 1) && r.isDrained(queueKey{c.TopicName, c.ReadQueueNums - 1}) {
		c.ReadQueueNums--
	}
	c.WriteQueueNums = min(max(c.WriteQueueNums, 1), c.ReadQueueNums)
	c.Attributes, inherited = wantedAttributes(source.Attributes, present, t.Inherited, checkTopicAttribute)
	return c, inherited
}

func checkTopicAttribute(key, value string) error {
	return topic.CheckAttributes(nil, map[string]string{"+" + key: value})
}

// isDrained reports whether no group has anything left to read in a queue here.
func (r *runner) isDrained(k queueKey) bool {
	o := &r.svc.o
	return !slices.ContainsFunc(o.Offsets.GroupsOf(k.topic), func(group string) bool {
		at, _ := o.Offsets.Query(group, k.topic, k.id)
		return isUserGroup(group) && max(at, o.Store.MinOffset(k.topic, k.id), 0) < o.Store.NextOffset(k.topic, k.id)
	})
}

// awaitsCopies reports whether the source has messages for the queues of a topic from first on.
func (r *runner) awaitsCopies(name string, first, count int32) bool {
	for id := first; id < count; id++ {
		if l := r.links[queueKey{name, id}]; l != nil && !l.reached(l.status().sourceEnd) {
			return true
		}
	}
	return false
}
