package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

// conflict says why a topic cannot be mirrored, or why a queue has stopped. Trying again is unlikely to help.
type conflict struct{ error }

func (c conflict) Wording() error { return c.error }

func conflictf(format string, args ...any) error { return conflict{wording.Errorf(format, args...)} }

func isConflict(err error) bool {
	_, ok := errors.AsType[conflict](err)
	return ok
}

// admission decides which topics of the source a mirror takes in, and where their queues begin. It changes nothing.
type admission struct {
	svc *Service
	src *source
	*survey
	name   string
	record *record
	peers  []string // the instances of this cluster, as far as they are known
	cycles map[string]string
	void   map[string]codec.PhyOffset // see supersede
	// acknowledged is set while the operator accepts diverged queues, which is only at the creation: messages that come here
	// later are newer than that consent. It returns the source's offsets that pass no open pop.
	acknowledged func() (offsetTable, error)
}

// newcomer is a topic that is new to a mirror, or has more queues.
type newcomer struct {
	name  string
	state topicState
	// refusal is a conflict or the source's refusal.
	refusal error
}

// wanted returns the source's topics that belong to the mirror, with the state in which they begin.
func (a *admission) wanted() map[string]insight.MirrorState {
	all := map[string]insight.MirrorState{}
	for name := range a.catalog.topics {
		if _, known := a.record.topics[name]; a.src.wants(name) && (known || !a.record.Closed) {
			all[name] = insight.Mirrored
		}
	}
	for key := range a.offsets {
		if name, group := subscriberOf(key); all[name] == insight.Mirrored && isUserGroup(group) {
			for _, companion := range companions(name, group) {
				all[companion] = insight.Following
			}
		}
	}
	for name := range a.catalog.topics {
		if everything := len(a.src.spec.Topics) == 0 || a.src.spec.RouteToSource; everything &&
			(codec.IsRetryTopic(name) || codec.IsDLQTopic(name)) {
			all[name] = insight.Following
		}
	}
	for _, name := range heldTopics {
		all[name] = insight.Held
	}
	maps.DeleteFunc(all, func(name string, _ insight.MirrorState) bool { return a.catalog.topics[name] == nil })
	return all
}

// newcomers examines the wanted topics that the mirror does not have in full, unless skip names them.
func (a *admission) newcomers(ctx context.Context, skip map[string]error) (list []newcomer, err error) {
	a.cycles = a.catalog.copiedFrom(append(a.peers, a.svc.instance))
	queues, wanted := 0, a.wanted()
	for _, t := range a.record.topics {
		queues += len(t.Queues)
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		state, known := a.record.topics[name]
		if !known {
			state = topicState{State: wanted[name], Since: a.svc.o.Store.MaxPhyOffset(), Batch: isBatch(a.catalog.topics[name]),
				Lite: isLite(a.catalog.topics[name]), Deleted: a.catalog.deletion(name)}
			state.Undeleted = a.svc.o.Store.DeletedBefore(name) < state.Since
		}
		more := int(a.catalog.queues(name, state)) - len(state.Queues)
		if more <= 0 || !state.copies() || skip[name] != nil {
			continue
		}
		n := newcomer{name, state, a.checkTopic(name, state)}
		if n.refusal == nil && queues+more > maxQueues {
			n.refusal = conflictf("a mirror copies at most %d queues of a broker", maxQueues)
		} else if n.refusal == nil {
			queues += more
		}
		list = append(list, n)
	}
	return list, each(ctx, list, func(i int, _ newcomer) error { return a.examine(ctx, &list[i]) })
}

func (a *admission) checkTopic(name string, state topicState) error {
	c, o := a.catalog.topics[name], &a.svc.o
	switch {
	case state.State == insight.Held:
		return nil
	case a.catalog.queues(name, state) > topic.MaxQueueNums:
		return conflictf("it has more than %d queues", topic.MaxQueueNums)
	case !state.ordinary():
		return nil
	case a.catalog.static[name] != nil:
		return conflictf("a static topic cannot be mirrored; choose the others with --topics")
	case isLite(c) && (!o.Config.Store().EnableLmq || !o.Config.Store().EnableMultiDispatch):
		return conflictf("a lite topic needs enableLmq=true and enableMultiDispatch=true here")
	case a.cycles[name] != "":
		return conflictf("the mirrors would form a cycle: the source's mirror %s copies it from here; delete that first",
			a.cycles[name])
	case o.Topics.IsSystem(name):
		return conflictf("the name belongs to this broker")
	case codec.ValidateTopic(name) != nil:
		return conflict{codec.ValidateTopic(name)}
	}
	for other, r := range a.svc.table.view.Load().mirrors {
		if t, has := r.topics[name]; has && other != a.name && t.copies() {
			return conflictf("the mirror %s copies it already", other)
		}
	}
	if t := o.Topics.Get(name); t != nil && !a.src.asConsumer() && !sameKind(t, c) {
		return conflictf("it exists here with another queue.type or cleanup.policy")
	}
	return nil
}

func isBatch(c *body.TopicConfig) bool { return c.Attributes["queue.type"] == "BatchCQ" }

func sameKind(t *topic.Topic, c *body.TopicConfig) bool {
	return t.BatchCQ == isBatch(c) && t.Compaction == (c.Attributes["cleanup.policy"] == "COMPACTION")
}

// examine adds the missing queues to a newcomer, or gives it a refusal.
func (a *admission) examine(ctx context.Context, n *newcomer) error {
	count, st := a.catalog.queues(n.name, n.state), a.svc.o.Store
	if n.state.exact() && len(n.state.Queues) == 0 {
		for _, id := range st.Queues(n.name) {
			if id >= count && st.NextOffset(n.name, id) > st.MinOffset(n.name, id) {
				n.refusal = cmp.Or(n.refusal, conflictf("it already has other messages here, in queue %d", id))
			}
		}
	}
	n.state.Queues = slices.Clone(n.state.Queues)
	for id := int32(len(n.state.Queues)); id < count && n.refusal == nil; id++ {
		q, err := a.begin(ctx, queueKey{n.name, id}, n.state)
		if err != nil && !isConflict(err) && !isRefusal(err) {
			return wording.Errorf("topic %s: %w", n.name, err)
		}
		n.state.Queues, n.refusal = append(n.state.Queues, q), err
	}
	return nil
}

// hasPop is false for RocketMQ 4, which has no timers either.
func (s *source) hasPop(c *catalog) bool { return s.asConsumer() || c.topics[s.reviveTopic()] != nil }
