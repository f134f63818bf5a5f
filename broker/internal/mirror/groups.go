package mirror

import (
	"errors"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"

	"skylark/broker/group"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/recmark"
	"skylark/internal/shared/insight"
)

// groupState is a consumer group that the mirror has taken from the source.
type groupState struct {
	// Inherited are the keys of the attributes that came from there.
	Inherited []string `json:"inherited,omitempty"`
}

// comparedGroup is a pair that was found equal.
type comparedGroup struct {
	theirs *body.SubscriptionGroupConfig
	own    *group.Group
}

// groupPrefix marks a group among the refused topics.
const groupPrefix = "group "

// wantedGroups returns the groups of the mirrored topics. The value is false once one of a group's topics is promoted.
func (r *runner) wantedGroups(s *survey) map[string]bool {
	rec, follows := r.record(), map[string]bool{}
	leaving := rec.leaving()
	for name := range s.catalog.groups {
		_, known := rec.groups[name] // it may have lost its offsets with a topic
		if (len(r.Spec.Topics) == 0 || rec.referral != nil) && !rec.Closed || known && !leaving {
			follows[name] = true
		}
	}
	for key := range s.offsets {
		topicName, name := subscriberOf(key)
		if t, ok := rec.topics[topicName]; ok && t.ordinary() {
			soFar, seen := follows[name]
			follows[name] = t.exact() && (soFar || !seen)
		}
	}
	for name := range follows {
		follows[name] = follows[name] && !rec.referral.Moving() // a switch turns them off at the source
	}
	maps.DeleteFunc(follows, func(name string, _ bool) bool { return !isUserGroup(name) })
	return follows
}

// followGroups compares the groups here with the wanted ones.
func (r *runner) followGroups(s *survey) error {
	rec, groups, states := r.record(), r.svc.o.Groups, edit{}
	var list []*body.SubscriptionGroupConfig
	for name, follows := range r.wantedGroups(s) {
		c, own := s.catalog.groups[name], groups.Get(name)
		state, known := rec.groups[name]
		if c == nil && own == nil && r.src.asConsumer() {
			c = body.NewSubscriptionGroupConfig(name)
		}
		if last := r.compared[name]; c == nil || !follows && (own != nil || known) ||
			own != nil && own == last.own && reflect.DeepEqual(c, last.theirs) {
			continue
		}
		change, inherited := groupChange(name, c, own, state.Inherited)
		if err := group.Check(change); err != nil {
			r.refused[groupPrefix+name] = err
			continue
		}
		list = append(list, change)
		states.put(groupKey(r.name, name), groupState{inherited})
	}
	if len(list) == 0 {
		return nil
	}
	if err := inOrder(func() error { return groups.Update(list...) }, r.svc.table.applying(states)); err != nil {
		return err
	}
	for _, c := range list {
		r.compared[c.GroupName] = comparedGroup{s.catalog.groups[c.GroupName], groups.Get(c.GroupName)}
	}
	return nil
}

// groupChange is the update that leads from own, which may be nil, to c.
func groupChange(name string, c *body.SubscriptionGroupConfig, own *group.Group, inherited []string,
) (*body.SubscriptionGroupConfig, []string) {
	var present map[string]string
	if own != nil {
		present = own.Config.Attributes
	}
	wanted, inherited := wantedAttributes(c.Attributes, present, inherited, checkGroupAttribute)
	change := *c
	change.GroupName, change.Attributes = name, map[string]string{}
	for key := range present {
		change.Attributes["-"+key] = ""
	}
	for key, value := range wanted {
		if delete(change.Attributes, "-"+key); present[key] != value {
			change.Attributes["+"+key] = value
		}
	}
	return &change, inherited
}

func checkGroupAttribute(key, value string) error {
	probe := body.NewSubscriptionGroupConfig("probe")
	probe.Attributes = map[string]string{"+" + key: value}
	return group.Check(probe)
}

// dropGroups deletes the groups that the source no longer has. A source that has lost its store must not take the offsets
// here with it, so all its queues have to be whole. A group that consumes here stays.
func (r *runner) dropGroups(s *survey) error {
	rec, o, states := r.record(), &r.svc.o, edit{}
	if r.keptGroups = nil; r.src.asConsumer() || rec.leaving() {
		return nil
	}
	gone := slices.DeleteFunc(slices.Collect(maps.Keys(rec.groups)), func(g string) bool { return s.catalog.groups[g] != nil })
	if slices.ContainsFunc(s.ends, func(e linkEnd) bool { return e.ordinary && e.failing() }) ||
		slices.ContainsFunc(rec.selected(nil), func(name string) bool { return s.catalog.topics[name] == nil }) {
		r.keptGroups = gone
		return nil
	}
	for _, name := range gone {
		keeps := false // the offsets, as the source may
		if !slices.ContainsFunc(o.Offsets.TopicsOf(name), func(topic string) bool {
			t, mirrored := rec.topics[topic]
			keeps = keeps || s.offsets[offsetKey(topic, name)] != nil
			return !mirrored && !codec.IsLMQ(topic) && o.Topics.Get(topic) != nil || slices.Contains(t.Local, name)
		}) {
			if err := o.DeleteGroup(name, !keeps); err != nil {
				return err
			}
		}
		states[groupKey(r.name, name)] = nil
		delete(r.compared, name)
	}
	return errors.Join(r.svc.table.applying(states)(), r.dropCompanions(s), r.dropOffsets(s), r.dropLiteOffsets(s))
}

// hasOnlyCopies reports whether this mirror has written every message of a topic.
func (r *runner) hasOnlyCopies(name string) bool {
	return !slices.ContainsFunc(r.svc.o.Store.Queues(name), func(id int32) bool {
		own, err := r.svc.walk(r.ctx, queueKey{name, id}, visible, 0, math.MaxInt64, func(rec *codec.Record) bool {
			_, copied := recmark.Of(rec).Source(r.Number)
			return !copied
		})
		return own || err != nil
	})
}

// dropCompanions deletes the retry and dead letter topics that have gone at the source, unless their group is still here.
func (r *runner) dropCompanions(s *survey) error {
	o := &r.svc.o
	var gone []string
	for name, t := range r.record().topics {
		if t.State != insight.Following || s.catalog.topics[name] != nil || o.Topics.Get(name) == nil {
			continue
		}
		_, rest, _ := strings.Cut(name[1:], "%")
		owned := o.Groups.Get(rest) != nil
		for i, c := range rest { // the name of a retry topic of POP goes on after the group's
			owned = owned || (c == '_' || c == '+') && o.Groups.Get(rest[:i]) != nil
		}
		if !owned && !slices.ContainsFunc(o.Offsets.GroupsOf(name), func(g string) bool {
			return isUserGroup(g) && o.Groups.Get(g) != nil
		}) && r.hasOnlyCopies(name) {
			gone = append(gone, name)
		}
	}
	if len(gone) == 0 {
		return nil
	}
	return o.DeleteTopic(gone...)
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
