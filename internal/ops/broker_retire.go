package ops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// RetireArgs name a replica group that is to be switched off.
type RetireArgs struct {
	BrokerArgs
	Undo    bool     `json:"undo" help:"accept sends again; messages that were moved to other brokers stay there"`
	Abandon []string `json:"abandon" help:"groups, topics and offline clients (GROUP/CLIENT) to give up; * is a wildcard"`
	Force   bool     `json:"force" help:"refuse sends after the grace time, even if producers are still sending"`
	Grace   string   `json:"grace" default:"55s" help:"time for producers to refresh their routes"`
	Wait    string   `json:"wait" default:"1h" help:"how long to wait for each step"`
}

// retiring is one run of RetireBroker.
type retiring struct {
	s *Session
	*RetireArgs
	plan             *Plan
	grace, waitLimit time.Duration
	// java is set for a master that knows only Java's requests.
	java   bool
	others []*holdings
	// broadcasts has the last answers of the broadcasting groups.
	broadcasts broadcastGroups
	// awaited are the broadcasting clients that have left and are behind.
	awaited []string
	// mayGrow says that consumers with unread messages may be reconnecting.
	mayGrow bool
	// doubt, if not nil, says why consumers with unread messages may be unknown.
	doubt *phrase
	// silent are abandoned groups that did not tell their offsets. Asking again could cost a timeout each time.
	silent []string
}

// look is one attempt at a step. It has a session of its own, so it finds a new master.
type look struct {
	*Session
	master Broker
	slaves []Broker
	// topics are the master's, once filledQueues has needed them.
	topics map[string]*body.TopicConfig
}

// finalError is one that waiting does not cure.
type finalError struct{ error }

func (e finalError) Wording() error { return e.error }

var errUndone = finalError{errors.New("the retirement was undone, or a new master does not know of it; repeat the command")}

// RetireBroker empties a replica group. The brokers keep how far it has come, so it can be repeated.
func (s *Session) RetireBroker(ctx context.Context, a *RetireArgs) (*Plan, error) {
	grace, graceErr := parseSpan("grace", a.Grace)
	waitLimit, waitErr := parseSpan("wait", a.Wait)
	replicas, err := s.replicasOf(ctx, a.Name)
	if err = cmp.Or(graceErr, waitErr, err); err != nil {
		return nil, err
	}
	state, err := s.retirementOf(ctx, replicas[0])
	if err != nil {
		return nil, err
	}
	run := &retiring{s: s, RetireArgs: a, plan: &Plan{}, grace: grace, waitLimit: waitLimit, java: state == nil,
		broadcasts: broadcastGroups{}}
	if a.Undo {
		if settings, err := s.BrokerSettings(ctx, replicas[0]); err == nil && !run.java && !permitsSends(settings) {
			s.warnf("%s gets no sends until its %s is 6", a.Name, keyPermission)
		}
		run.add("take sends again", "producers come back within 30 s", run.enter(insight.Serving))
		return run.plan, nil
	}
	if err := run.check(ctx, replicas[1:]); err != nil {
		return nil, err
	}
	run.add("lead producers to other brokers", "", run.enter(insight.Leaving))
	action := "pass delayed messages on, and wait for consumers and transactions"
	if run.java {
		s.warnf("%s has only Java's requests: it cannot pass delayed messages on, so they are waited for; it takes sends "+
			"from producers that ignore routes; and a replica that is down now needs %s=4 in its file", a.Name, keyPermission)
		run.add("wait until no sends come", "", run.javaQuiet())
		action = "wait for delayed messages, consumers and transactions"
	} else {
		run.add("wait until no sends come", "", run.quiet)
		run.add("refuse sends", "", run.enter(insight.Closed))
	}
	run.add(action, s.textf("%s can be switched off", a.Name), run.emptied)
	return run.plan.inOrder(), nil
}

// check refuses a group that the cluster needs, and previews what it still has.
func (run *retiring) check(ctx context.Context, slaves []Broker) error {
	own, others, err := run.s.surveyCluster(ctx, run.Name)
	if err == nil {
		err = cmp.Or(checkDispensable(own, others), run.checkCountable(own))
	}
	if err != nil {
		return err
	}
	run.others = others
	ordered, err := run.s.orderedTopics(ctx, own)
	if err != nil {
		return err
	}
	for _, name := range sortedKeys(ordered) {
		if own.takesSends() && own.topics[name] != nil {
			run.plan.Destructive, run.plan.Question = true, "this changes the queues of ordered topics"
			run.s.warnf("topic %s is ordered (%s): its keys move to other queues, where new messages can overtake unread ones",
				name, ordered[name])
		}
	}
	for _, name := range slices.DeleteFunc(sortedKeys(own.groups), insight.IsOwnGroup) {
		if !slices.ContainsFunc(others, func(h *holdings) bool { return h.groups[name] != nil }) {
			run.s.warnf("no other broker has the group %s; broker join copies it", name)
		}
	}
	if own.retirement != nil && own.retirement.LocalProxy {
		run.s.warnf("gRPC clients of %s see no other broker: give its producers another endpoint now, and keep consumers on "+
			"it until it is empty", run.Name)
	}
	l := &look{Session: run.s, master: own.Broker, slaves: slaves}
	unread, err := run.unread(ctx, l)
	stored, storedErr := run.stored(ctx, l)
	if run.report(append(unread, stored...)); run.doubt != nil {
		run.s.warnf("%s", run.doubt)
	}
	return cmp.Or(err, storedErr)
}

func checkDispensable(own *holdings, others []*holdings) error {
	if len(own.mirrors) > 0 {
		return Invalidf("%s is a target of the mirror %s; promote and delete that first", own.Name, own.mirrors[0].Name)
	}
	var alone []string
	for _, name := range sortedKeys(own.topics) {
		if own.static[name] != nil {
			if own.keepsSegment(name, others) {
				return Invalidf("%s has queues of the static topic %s; move them with mqadmin remappingStaticTopic, and wait "+
					"until their old messages have expired", own.Name, name)
			}
		} else if isUserTopic(own.Broker, name) && !slices.ContainsFunc(others, func(h *holdings) bool {
			c := h.topics[name]
			return c != nil && h.takesSends() && c.WriteQueueNums > 0 && own.topics[name].Perm&readWrite&^c.Perm == 0
		}) {
			alone = append(alone, name)
		}
	}
	if len(alone) > 0 {
		return Invalidf("no other broker would serve %s; copy these topics with broker join, or delete them", someOf(alone))
	}
	return nil
}

// keepsSegment reports whether a queue of a static topic may need the broker. Only the queue's leader knows that, since a
// former leader's list of segments stays as it was at the move.
func (h *holdings) keepsSegment(topic string, others []*holdings) bool {
	unknown := maps.Clone(h.static[topic].HostedQueues)
	for _, other := range others {
		for id, items := range cmp.Or(other.static[topic], &body.TopicQueueMappingDetail{}).HostedQueues {
			if len(items) == 0 || items[len(items)-1].BrokerName != other.Name {
				continue
			} else if slices.ContainsFunc(items, func(it body.LogicQueueMappingItem) bool { return it.BrokerName == h.Name }) {
				return true
			} else if mine := unknown[id]; len(mine) == 0 || mine[len(mine)-1].BrokerName != h.Name {
				delete(unknown, id)
			}
		}
	}
	return len(unknown) > 0
}

// add plans a step that repeats try until it has no objection. It outlasts a restart and a failover.
func (run *retiring) add(action, note string, try func(context.Context, *look) error) {
	run.plan.add(run.Name, action, func(ctx context.Context) (string, error) {
		for began, said := time.Now(), ""; ; {
			s := run.s.fork()
			replicas, err := s.replicasOf(ctx, run.Name)
			if err == nil {
				err = try(ctx, &look{Session: s, master: replicas[0], slaves: replicas[1:]})
			}
			_, final := errors.AsType[finalError](err)
			waited := time.Since(began)
			switch {
			case err == nil:
				return note, nil
			case final, KindOf(err) == Denied, KindOf(err) == Invalid:
				return "", err
			case err.Error() != said && waited >= lookInterval:
				said = err.Error()
				run.plan.waitsFor(said)
			}
			if waited >= run.waitLimit || !Wait(ctx, min(lookInterval/10+waited/4, 2*lookInterval)) {
				return "", errorf("not finished: %v; repeat the command to go on", err)
			}
		}
	})
}

// enter changes the phase, and waits until each registered replica has it.
func (run *retiring) enter(phase insight.Phase) func(context.Context, *look) error {
	req := Request(codec.ReqChangeRetirement, &insight.RetireHeader{Phase: string(phase)})
	return func(ctx context.Context, l *look) error {
		own, err := decodeInsight[*insight.Retirement](l.Call(ctx, l.master, req))
		if insight.IsUnsupported(err) {
			err = l.setPermission(ctx, l.master, phase)
		}
		if err != nil {
			return err
		}
		for _, b := range l.slaves {
			theirs, err := l.retirementOf(ctx, b)
			switch {
			case err != nil:
			case own != nil && theirs == nil:
				run.s.warnf("%v does not follow the retirement; as master it would repeat delayed messages that were passed on", b)
				fallthrough
			case own == nil:
				err = l.setPermission(ctx, b, phase)
			case theirs.Phase != own.Phase:
				err = errorf("the replica %v has not followed yet", b)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}

var errGrace = errors.New("producers are refreshing their routes")

func (run *retiring) quiet(ctx context.Context, l *look) error {
	switch r, err := l.retirementOf(ctx, l.master); {
	case err != nil:
		return err
	case r == nil || r.Phase == insight.Serving:
		return errUndone
	case r.Phase == insight.Closed:
	case r.AgeMillis < run.grace.Milliseconds():
		return errGrace
	case r.QuietMillis < min(quietTime, run.grace).Milliseconds() && !run.Force:
		return errorf("sends to %s still come; move their producers, or refuse them with --force",
			cmp.Or(r.LastTopic, run.Name))
	}
	return nil
}
