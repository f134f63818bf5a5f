package mirror

import (
	"cmp"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"

	"skylark/broker/internal/stale"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/nested"
	"skylark/internal/recmark"
	"skylark/internal/shared/insight"
)

type groupQueue struct {
	queueKey
	group string
}

// ownerOf returns the group that an offset speaks of. In its dead letters, the tools' offset marks the resent ones.
func ownerOf(topic, group string) string {
	if owner, dead := strings.CutPrefix(topic, codec.DLQTopic("")); dead && group == codec.ToolsConsumerGroup {
		return owner
	}
	return group
}

// eachOffset visits the offsets that users' groups own in the queues that are copied.
func (r *runner) eachOffset(table offsetTable, visit func(k groupQueue, t topicState, at codec.QueueOffset) error) error {
	rec := r.record()
	for key, queues := range table {
		name, group, _ := strings.Cut(key, codec.TopicGroupSeparator)
		t, ok := rec.topics[name]
		if !ok || !t.copies() || t.State == insight.Held || !isUserGroup(ownerOf(name, group)) ||
			r.svc.o.Groups.Get(group) == nil || r.svc.o.Topics.Get(name) == nil { // either can be deleted during a round
			continue
		}
		for id, at := range queues {
			if id < 0 || int(id) >= len(t.Queues) || at < 0 {
				continue
			}
			if err := visit(groupQueue{queueKey{name, id}, group}, t, at); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *runner) commit(k groupQueue, at codec.QueueOffset) error {
	r.written[k] = at
	return r.setOffset(k, at)
}

// setOffset also ends what is left of the time when a group consumed here: the mark of a reset that no consumer has taken,
// and the position that its pops keep. -1 removes the offset.
func (r *runner) setOffset(k groupQueue, at codec.QueueOffset) (err error) {
	o := &r.svc.o
	before, _ := o.Offsets.Query(k.group, k.topic, k.id)
	if !slices.Contains(r.record().topics[k.topic].Local, k.group) {
		o.Offsets.TakeReset(k.topic, k.group, k.id)
	}
	if at < 0 {
		o.Offsets.Clear(k.group, k.topic, k.id)
	} else {
		err = o.Offsets.Commit(o.Self.StoreHost(), k.group, k.topic, k.id, at)
		o.Offsets.TakeCommitted(k.group, k.topic) // a copy does not show that the group is still clustering
	}
	if err == nil && at < before {
		r.svc.restartPops(k, at)
	}
	return err
}

// restartPops has a group's pops go on at its offset, wherever they stood.
func (svc *Service) restartPops(k groupQueue, at codec.QueueOffset) {
	svc.o.Pop().Committed(pop.GroupQueue{Topic: k.topic, Group: k.group, QueueID: k.id}, math.MaxInt64, at)
	svc.o.Pop().Moved(k.topic, k.group, k.id, at)
}

// restartPopsIn is for the topics that a new mirror continues. Ordered pops know of acks beyond their offset, which a reset
// at the source takes back even if it leaves the offset here as it is.
func (svc *Service) restartPopsIn(list []newcomer) {
	taken := map[string]bool{}
	for _, n := range list {
		taken[n.name] = n.refusal == nil && n.state.exact()
	}
	for key, queues := range svc.o.Offsets.Wrapper().OffsetTable {
		if parent, _ := subscriberOf(key); taken[parent] {
			name, group := splitLiteKey(key)
			for id, at := range queues {
				svc.restartPops(groupQueue{queueKey{name, id}, group}, at)
			}
		}
	}
}

// seedOffsets puts new groups at the beginning, until their offsets may follow. Without any, a consumer would start at the
// end.
func (r *runner) seedOffsets(s *survey) error {
	return r.eachOffset(s.offsets, func(k groupQueue, _ topicState, _ codec.QueueOffset) error {
		if _, ok := r.svc.o.Offsets.Query(k.group, k.topic, k.id); ok {
			return nil
		}
		return r.commit(k, max(r.svc.o.Store.MinOffset(k.topic, k.id), 0))
	})
}

// owed returns the value for insight.MirrorList. A group with any offset in a topic begins its other queues at the start.
func (svc *Service) owed() map[string]map[string]int64 {
	all := map[string]map[string]int64{}
	for s, since := range svc.o.Stale.Owed {
		if svc.o.Topics.Get(s.Topic) != nil && len(svc.o.Offsets.Offsets(s.Group, s.Topic)) == 0 {
			nested.Inner(all, s.Topic)[s.Group] = min(since, cmp.Or(all[s.Topic][s.Group], since))
		}
	}
	return all
}

// followOwed has the groups that have no offsets yet begin here where they would at the source.
func (r *runner) followOwed(s *survey) {
	o, rec := &r.svc.o, r.record()
	for name, groups := range s.catalog.mirrors.Owed {
		for group, since := range groups {
			if rec.topics[name].exact() && len(o.Offsets.Offsets(group, name)) == 0 {
				o.Stale.Owe(since, stale.Subscriber{Group: group, Topic: name})
			}
		}
	}
	o.Stale.Save()
}

// stuck returns the test for the offsets that must not follow, because their queue or their group's retries are not copied.
func (r *runner) stuck(s *survey) func(groupQueue) bool {
	queues, topics := map[queueKey]bool{}, map[string]bool{}
	for _, e := range s.ends {
		if e.failing() || !e.ordinary && !e.reached(e.end) {
			queues[e.from], topics[e.from.topic] = true, true
		}
	}
	for name := range r.refused {
		if codec.IsRetryTopic(name) { // dead letters are often unreadable, and nobody waits for them
			topics[name] = true
		}
	}
	return func(k groupQueue) bool {
		return len(topics) > 0 && (queues[k.queueKey] || topics[codec.ScheduleTopic] ||
			slices.ContainsFunc(companions(k.topic, ownerOf(k.topic, k.group)), func(name string) bool { return topics[name] }))
	}
}

// offsetsIn returns the offsets that a new mirror finds in a topic. They stand for the source's last, so that a reset there
// follows even if it came before the mirror.
func (svc *Service) offsetsIn(topic string, t topicState) map[string]map[int32]codec.QueueOffset {
	if !t.exact() {
		return nil
	}
	all := map[string]map[int32]codec.QueueOffset{}
	for _, group := range svc.o.Offsets.GroupsOf(topic) {
		all[group] = map[int32]codec.QueueOffset{}
		for id := range int32(len(t.Queues)) {
			if at, ok := svc.o.Offsets.Query(group, topic, id); ok {
				all[group][id] = at
			}
		}
	}
	return all
}

// inheritOffsets takes the offsets here for the mirror's, so that a consumer's next commit shows. In a promoted topic, so
// does an earlier reset to before the offset that the mirror last set.
func (r *runner) inheritOffsets() {
	rec := r.record()
	for key, queues := range r.svc.o.Offsets.Wrapper().OffsetTable {
		if _, follows := rec.liteQueue(key); follows {
			r.liteOffsets[key] = math.MaxInt64
		}
		name, group, _ := strings.Cut(key, codec.TopicGroupSeparator)
		t, known := rec.topics[name]
		if !known || !t.ordinary() || !t.copies() {
			continue
		}
		for id, at := range queues {
			k := groupQueue{queueKey{name, id}, group}
			r.written[k] = at
			if theirs, ok := t.Offsets[group][id]; ok {
				if r.theirs[k] = theirs; !t.exact() {
					r.written[k] = max(at, theirs)
				}
			} else if rec.Covered == nil && t.exact() { // an earlier release stored none
				r.theirs[k] = at
			}
		}
	}
}

// noteLocal stores which groups have moved their offsets here, and brings written up to date.
func (r *runner) noteLocal() error {
	rec, local, moved := r.record(), map[string][]string{}, map[groupQueue]codec.QueueOffset{}
	for k, written := range r.written {
		own, ok := r.svc.o.Offsets.Query(k.group, k.topic, k.id)
		if own == written {
			continue
		}
		moved[k] = own
		if t := rec.topics[k.topic]; ok && t.ordinary() && t.copies() && !slices.Contains(t.Local, k.group) &&
			!slices.Contains(local[k.topic], k.group) {
			local[k.topic] = append(local[k.topic], k.group)
		}
	}
	err := r.editTopics(slices.Collect(maps.Keys(local)), func(name string, t *topicState) {
		t.Local = slices.Concat(t.Local, local[name])
	})
	if err == nil {
		maps.Copy(r.written, moved)
	}
	return err
}

// applyOffsets moves the groups to where they are at the source. Only a reset there moves one back, unless it consumes
// here; in a promoted topic such a group is not moved at all. An offset that has changed since noteLocal is left to the
// next round.
func (r *runner) applyOffsets(s *survey) error {
	if err := r.noteLocal(); err != nil {
		return err
	}
	o, stuck := &r.svc.o, r.stuck(s)
	r.heldBack = map[string]bool{}
	err := r.eachOffset(s.safe, func(k groupQueue, t topicState, at codec.QueueOffset) (err error) {
		own, known := r.written[k]
		if !known {
			own, _ = o.Offsets.Query(k.group, k.topic, k.id)
			r.written[k] = own
		}
		isLocal := slices.Contains(t.Local, k.group)
		reset := at < r.theirs[k] && !isLocal
		switch {
		case stuck(k):
			r.heldBack[k.topic] = r.heldBack[k.topic] || at != own
			return nil
		case t.exact():
			r.theirs[k] = at
			at = min(at, o.Store.MaxOffset(k.topic, k.id))
		case isLocal:
			return nil
		case max(own, o.Store.MinOffset(k.topic, k.id)) < t.Queues[k.id].Common:
			at, err = r.passConsumed(k.queueKey, own, at)
		default:
			at, err = r.passConsumed(k.queueKey, max(own, min(at, t.Queues[k.id].Cut)), at)
		}
		now, _ := o.Offsets.Query(k.group, k.topic, k.id)
		if err != nil || at == own || at < own && !reset && t.exact() || now != own {
			return err
		}
		if !t.exact() {
			r.theirs[k] = at
		}
		return r.commit(k, at)
	})
	if err == nil && !r.record().referral.Moving() {
		err = r.saveOffsets()
	}
	if err != nil {
		return err
	}
	return r.applyLiteOffsets(s, stuck)
}

// dropOffsets removes the offsets that a group has lost at the source, as when it was deleted and created again between two
// surveys. A failover there can cause that too, so the group is owed what it had not read.
func (r *runner) dropOffsets(s *survey) error {
	o, rec, owed := &r.svc.o, r.record(), map[stale.Subscriber]int64{}
	var lost []groupQueue
	for k := range r.theirs {
		t, key := rec.topics[k.topic], offsetKey(k.topic, k.group)
		_, has := s.offsets[key][k.id]
		_, had := s.safe[key][k.id]
		if has || had || s.catalog.groups[k.group] == nil || !isUserGroup(k.group) || slices.Contains(t.Local, k.group) {
			continue
		}
		if own, ok := o.Offsets.Query(k.group, k.topic, k.id); ok && t.exact() && own == r.written[k] {
			who, since := stale.Subscriber{Group: k.group, Topic: k.topic}, o.Store.StoreTimeOf(k.topic, k.id, own-1)
			owed[who] = max(min(since, cmp.Or(owed[who], since)), stale.Always)
			lost = append(lost, k)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	for who, since := range owed {
		o.Stale.Owe(since, who)
	}
	o.Stale.Save()
	err := o.Commit() // no crash or failover may leave a group with neither
	for _, k := range lost {
		if own, _ := o.Offsets.Query(k.group, k.topic, k.id); err == nil && own == r.written[k] {
			err = r.setOffset(k, -1)
			delete(r.written, k)
		}
	}
	return err
}

// saveOffsets stores the source's offsets, after the offsets here that follow from them.
func (r *runner) saveOffsets() error {
	rec, byTopic := r.record(), map[string]map[string]map[int32]codec.QueueOffset{}
	for k, at := range r.theirs {
		// An offset can outlast its group, which may come back and be reset.
		_, kept := r.svc.o.Offsets.Query(k.group, k.topic, k.id)
		if t, known := rec.topics[k.topic]; !kept || !known || !t.ordinary() || !t.copies() {
			delete(r.theirs, k)
			continue
		}
		groups := nested.Inner(byTopic, k.topic)
		nested.Inner(groups, k.group)[k.id] = at
	}
	names := slices.DeleteFunc(slices.Collect(maps.Keys(byTopic)), func(name string) bool {
		return reflect.DeepEqual(byTopic[name], rec.topics[name].Offsets)
	})
	if len(names) == 0 {
		return nil
	}
	return inOrder(r.svc.o.Offsets.Save, func() error {
		return r.editTopics(names, func(name string, t *topicState) { t.Offsets = byTopic[name] })
	})
}

// passConsumed moves an offset here over the copies that a group has consumed at the source, up to any other message.
func (r *runner) passConsumed(k queueKey, own, atSource codec.QueueOffset) (codec.QueueOffset, error) {
	end := r.svc.o.Store.MaxOffset(k.topic, k.id)
	for _, to := range []codec.QueueOffset{min(own+1, end), end} { // mostly the first record decides
		stopped, err := r.svc.walk(r.ctx, k, visible, own, to, func(rec *codec.Record) bool {
			if at, ok := recmark.Of(rec).Source(r.Number); !ok || at+span(rec) > atSource {
				return true
			}
			own = rec.QueueOffset + span(rec)
			return false
		})
		if stopped || err != nil {
			return min(own, end), err
		}
	}
	return min(own, end), nil
}
