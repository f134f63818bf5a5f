package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// shrinkGrace is the default of --grace. A proxy keeps a route for 20 s, and its clients for 30 s more.
const shrinkGrace = 55 * time.Second

// shrink removes the last queues of a topic from one broker, after its groups have finished them.
type shrink struct {
	s             *Session
	broker        Broker
	before, after codec.CreateTopicRequestHeader
	broadcasts    broadcastGroups
	abandon       abandoned
	// waitLimit is how long the unread messages may stay as many.
	waitLimit time.Duration
	// grace is how long producers may still send to the queues. Once those are gone, their sends fail without a retry.
	grace time.Duration
	// closed is when the queues left the producers' routes.
	closed time.Time
	step   int // in the plan
}

// unread is what the groups have left in the queues that go.
type unread struct {
	// ends are those of the queues before the groups were asked.
	ends     []int64
	messages int64
	byGroup  []string
	// offline are the broadcasting clients that may be behind.
	offline []string
	// mayGrow says that consumers with unread messages may be reconnecting.
	mayGrow bool
	// doubt, if not nil, says why consumers may miss messages even when none is unread.
	doubt *phrase
	// passedOver counts what the groups have missed while their filters differed, and resets recover it.
	passedOver int64
	resets     []string
}

func (u unread) missed() *phrase {
	return phrasef("%d messages were passed over in the removed queues", u.passedOver)
}

func (u unread) phrase() *phrase {
	return awaitingClients(phrasef("%d unread messages in the removed queues (%s)", u.messages, someOf(u.byGroup)), u.offline)
}

func (sh *shrink) plan(ctx context.Context, p *Plan, action string, drain bool) error {
	if err := sh.checkMapping(ctx); err != nil {
		return err
	}
	sh.s.warnf("with fewer queues, the keys of %s move and can be consumed out of order once; let its mirrors "+
		"catch up first", sh.after.Topic)
	// The drain also opens the queues that were only written, which consumers find with their next route.
	if sh.waitLimit = commitDelay; sh.before.WriteQueueNums > sh.before.ReadQueueNums {
		sh.before.ReadQueueNums, sh.waitLimit = sh.before.WriteQueueNums, commitDelay+routeTime
	}
	left, err := sh.unread(ctx)
	if !drain {
		if left.offline = nil; err == nil && left.messages > 0 {
			action = sh.s.textf("%s; hides %s", action, left.phrase())
		}
		if left.passedOver > 0 {
			sh.s.warnf("%s", left.missed())
		}
		p.addRequest(sh.s, sh.broker, action, Request(codec.ReqUpdateAndCreateTopic, &sh.after))
		return nil
	}
	if err != nil {
		return errorf("the unread messages of %s cannot be counted; --abandon GROUP or --no-drain gives them up: %w",
			sh.after.Topic, err)
	}
	if left.doubt != nil {
		sh.s.warnf("%s", left.doubt)
	}
	if left.messages > 0 {
		action = sh.s.textf("%s; first drains %s", action, left.phrase())
	}
	p.shrinks, sh.step = append(p.shrinks, sh), len(p.Steps)
	p.add(sh.broker.String(), action, func(ctx context.Context) (string, error) { return "", sh.run(ctx, p) })
	return nil
}

// checkMapping refuses at once what the broker would refuse after the drain. Other errors are left to the later requests.
func (sh *shrink) checkMapping(ctx context.Context) error {
	shares, _ := sh.s.topicShares(ctx, Only(sh.broker), sh.after.Topic)
	for _, share := range shares {
		if err := insight.CheckMapped(sh.after.ReadQueueNums, share.Value.MappingDetail); err != nil {
			return Invalidf("%w", err)
		}
	}
	return nil
}

func (sh *shrink) unread(ctx context.Context) (u unread, _ error) {
	queues, ends, unknown := sh.filledQueues(ctx)
	groups, err := sh.readers(ctx)
	if err = cmp.Or(err, unknown); err != nil {
		return u, err
	}
	if err := sh.listReaders(ctx, &u, len(queues) > 0); err != nil {
		return u, err
	}
	u.ends = ends
	for _, name := range union(groups, sortedKeys(sh.broadcasts)) {
		if sh.abandon.has(name) {
			sh.s.warnf("the group %s is given up, and may miss messages", name)
			continue
		}
		lag, err := sh.lagOf(ctx, &u, name, queues)
		if err != nil {
			return u, err
		}
		g := sh.broadcasts.get(name)
		u.offline, u.mayGrow = append(u.offline, g.awaited...), u.mayGrow || g.mayReturn
		if lag > 0 {
			u.messages, u.byGroup = u.messages+lag, append(u.byGroup, fmt.Sprintf("%s: %d", name, lag))
		}
	}
	if u.doubt == nil && u.passedOver > 0 {
		u.doubt = phrasef("%s; give them up with --abandon GROUP, or run: %s", u.missed(), strings.Join(u.resets, "; "))
	}
	return u, nil
}

// listReaders looks the slaves up each time, since one may stop or take over during the drain.
func (sh *shrink) listReaders(ctx context.Context, u *unread, hasMessages bool) error {
	l := &look{Session: sh.s.fork(), master: sh.broker}
	if l.Broker = ""; l.Direct == "" {
		replicas, err := l.replicasOf(ctx, sh.broker.Name)
		if err != nil {
			return err
		}
		l.slaves = slices.DeleteFunc(replicas, func(b Broker) bool { return b.Addr == sh.broker.Addr })
	}
	list, err := sh.broadcasts.listReaders(ctx, l, sh.after.Topic, sh.s)
	if err == nil && hasMessages {
		u.mayGrow, u.doubt = list.Starting, sh.broadcasts.doubtAbout(ctx, l, list, sh.abandon)
	}
	return err
}

// readers returns the groups that may read the topic.
func (sh *shrink) readers(ctx context.Context) ([]string, error) {
	req := Request(codec.ReqQueryTopicConsumeByWho, &codec.TopicRequestHeader{Topic: sh.after.Topic})
	req.Set(insight.WithReaders, "true")
	resp, err := sh.s.Call(ctx, sh.broker, req)
	if err == nil && resp.Get(insight.HiddenReaders) != "" {
		sh.s.warnf("some broadcasting groups pick their own queues, and this user may not ask them whether they read %s",
			sh.after.Topic)
	}
	list, err := Decode[body.GroupList](resp, err)
	return slices.DeleteFunc(list.GroupList, insight.IsOwnGroup), err
}

// lagOf goes by a group's offsets, by what its members tell, or else by its last pulls. It adds to u what the group has
// passed over.
func (sh *shrink) lagOf(ctx context.Context, u *unread, group string, queues []Queue) (int64, error) {
	g, err := sh.s.inspect(ctx, sh.broker, &insight.GroupHeader{Group: group})
	if KindOf(err) == NotFound { // it is deleted, or only a slave has seen it
		if g = new(insight.Group); len(sh.broadcasts.get(group).recorded) == 0 {
			delete(sh.broadcasts, group)
			return 0, nil
		}
	} else if err != nil {
		return 0, err
	}
	drained := func(_ context.Context, topics []string) ([]Queue, error) {
		if !slices.Contains(topics, sh.after.Topic) {
			return nil, nil
		}
		return queues, nil
	}
	seen := sh.broadcasts.get(group)
	seen.notePulled(g.Pulled)
	lag, err := sh.lagOfBroadcasters(ctx, seen, drained)
	if err != nil && len(queues) > 0 { // else the members were noted only in case a message still arrives
		return 0, err
	}
	var counted []string
	for _, q := range slices.Concat(g.Queues, g.Hidden) {
		if q.Topic == sh.after.Topic && q.ID >= sh.after.ReadQueueNums && q.ID < sh.before.ReadQueueNums {
			if lag, counted = lag+q.Lag, []string{q.Topic}; q.PassedOver != nil {
				u.passedOver += q.PassedOver.Count
				u.resets = append(u.resets, resetCommand(group,
					body.MessageQueue{Topic: q.Topic, BrokerName: sh.broker.Name, QueueID: q.ID}, q.PassedOver.First))
			}
		}
	}
	unpulled, _, err := seen.lagByPulls(ctx, sh.broker, g.Pulled, counted, drained)
	return lag + unpulled, err
}

func (sh *shrink) lagOfBroadcasters(ctx context.Context, g *broadcastGroup, drained drainedQueues) (lag int64, _ error) {
	online, err := sh.s.Connections(ctx, sh.broker, g.name)
	if err == nil {
		lag, err = g.lagOfConnected(ctx, sh.s, sh.broker, &online, drained)
	}
	if err != nil {
		return 0, err
	}
	absent, err := g.lagOfAbsent(ctx, sh.s, sh.broker, &online, drained, sh.abandon)
	return max(lag, absent), err
}

// filledQueues returns the queues that go and have messages, and the ends of all that go.
func (sh *shrink) filledQueues(ctx context.Context) (queues []Queue, ends []int64, _ error) {
	ends, err := sh.bounds(ctx, codec.ReqGetMaxOffset, false)
	firsts, unknown := sh.bounds(ctx, codec.ReqGetMinOffset, false)
	if err = cmp.Or(err, unknown); err != nil {
		return nil, nil, err
	}
	for i, end := range ends {
		if end > max(firsts[i], 0) {
			queues = append(queues, Queue{Topic: sh.after.Topic, ID: sh.after.ReadQueueNums + int32(i),
				MinOffset: codec.QueueOffset(firsts[i]), MaxOffset: codec.QueueOffset(end)})
		}
	}
	return queues, ends, nil
}

// bounds returns one end of each queue that goes. It asks for each, because a broker lists only the queues that a topic has.
func (sh *shrink) bounds(ctx context.Context, code int, appended bool) (ends []int64, _ error) {
	for id := sh.after.ReadQueueNums; id < sh.before.ReadQueueNums; id++ {
		req := Request(code, &codec.TopicRequestHeader{TopicHeader: physical, Topic: sh.after.Topic})
		req.SetInt("queueId", int64(id))
		if appended {
			req.SetBool(insight.Appended, true)
		}
		resp, err := sh.s.Call(ctx, sh.broker, req)
		if err != nil {
			return nil, err
		}
		end, err := strconv.ParseInt(resp.Get("offset"), 10, 64)
		if err != nil {
			return nil, errorf("the end of queue %d: %w", id, err)
		}
		ends = append(ends, end)
	}
	return ends, nil
}

// update keeps what others have changed in the topic since the plan, which may be long ago.
func (sh *shrink) update(ctx context.Context, h codec.CreateTopicRequestHeader) error {
	configs, err := sh.s.TopicConfigs(ctx, Only(sh.broker), h.Topic)
	if err != nil {
		return err
	}
	now := configs[0].Value
	if max(now.ReadQueueNums, now.WriteQueueNums) > sh.before.ReadQueueNums {
		return finalError{errorf("topic %s has gained queues meanwhile; repeat the change", h.Topic)}
	}
	if h.Perm == sh.before.Perm {
		h.Perm = now.Perm
	}
	if h.Order == sh.before.Order {
		h.Order = now.Order
	}
	_, err = sh.s.Call(ctx, sh.broker, Request(codec.ReqUpdateAndCreateTopic, &h))
	return err
}

// draining is the topic while the queues are read, but in no producer's route.
func (sh *shrink) draining() codec.CreateTopicRequestHeader {
	h := sh.before
	h.WriteQueueNums = min(sh.before.WriteQueueNums, sh.after.ReadQueueNums)
	h.Perm |= sh.after.Perm & codec.PermRead
	return h
}

func (sh *shrink) close(ctx context.Context) error {
	err := sh.update(ctx, sh.draining())
	if err == nil && sh.closed.IsZero() {
		sh.closed = time.Now()
	}
	return err
}

// run first takes the queues from the producers. A broker accepts sends to any queue that is read, so a producer with an old
// route can still add a message. The queues then come back until that is consumed too.
func (sh *shrink) run(ctx context.Context, p *Plan) error {
	draining, removed := sh.draining(), sh.draining()
	removed.ReadQueueNums = sh.after.ReadQueueNums
	if err := sh.close(ctx); err != nil {
		return err
	}
	const maxTries = 10
	for range maxTries {
		drained, err := sh.awaitDrained(ctx, p)
		if err != nil {
			return err
		}
		if time.Since(sh.closed) < sh.grace && slices.Max(drained) > 0 { // else nobody has ever sent to them
			for _, later := range p.shrinks[slices.Index(p.shrinks, sh)+1:] {
				// Its grace passes meanwhile. Its own step repeats this, reports a failure, and replaces the note.
				if later.closed.IsZero() && later.close(ctx) == nil {
					p.Steps[later.step].Note = sh.s.textf("the queues have left the producers' routes, and are still read")
				}
			}
			if p.waitsFor(errGrace.Error()); !Wait(ctx, sh.grace-time.Since(sh.closed)) {
				return ctx.Err()
			}
			continue
		}
		final := context.WithoutCancel(ctx) // an interruption must not hide a message
		err = sh.update(final, removed)
		Wait(final, lookInterval) // for the sends that were admitted
		ends, unknown := sh.bounds(final, codec.ReqGetMaxOffset, true)
		if err = errors.Join(err, unknown); err == nil && slices.Equal(ends, drained) {
			return sh.update(final, sh.after)
		}
		if err = errors.Join(err, sh.restore(final, draining)); err != nil {
			return err
		}
	}
	return errorf("producers still send to the queues that %s is to lose, so those are still read", sh.after.Topic)
}

// restore makes the queues readable again. It outlasts a failover, since a repeated command would find them gone.
func (sh *shrink) restore(ctx context.Context, draining codec.CreateTopicRequestHeader) error {
	for began, try := time.Now(), *sh; ; {
		err := try.update(ctx, draining)
		if _, final := errors.AsType[finalError](err); err == nil || final || KindOf(err) != Failed {
			return err
		} else if time.Since(began) > commitDelay {
			return errorf("the removed queues may hide late messages; bring them back with --queues %d, and repeat the "+
				"change: %w", draining.ReadQueueNums, err)
		}
		Wait(ctx, lookInterval)
		try.s = sh.s.fork()
		try.s.Broker = ""
		if replicas, err := try.s.replicasOf(ctx, sh.broker.Name); err == nil {
			try.broker = replicas[0]
		}
	}
}

// awaitDrained returns the ends that all groups have reached. It fails when their lag has stopped falling.
func (sh *shrink) awaitDrained(ctx context.Context, p *Plan) ([]int64, error) {
	least, told := int64(0), false
	for began, moved := time.Now(), time.Now(); ; {
		left, err := sh.unread(ctx)
		if err != nil || left.messages == 0 && !left.mayGrow {
			if err == nil && left.doubt != nil {
				err = left.doubt
			}
			return left.ends, err
		}
		if left.messages == 0 {
			if !told {
				p.waitsFor(reconnecting)
			}
			least, told = 0, true
		} else if left.messages < least || left.messages > least && (least == 0 || time.Since(began) < routeTime) {
			least, moved = left.messages, time.Now()
			p.waitsFor(left.phrase().Error())
		}
		if left.messages == 0 && time.Since(moved) > 4*commitDelay {
			return nil, errorf("the broadcasting consumers of %s keep reconnecting; repeat the change", sh.after.Topic)
		} else if left.messages > 0 && time.Since(moved) > sh.waitLimit {
			return nil, errorf("topic %s has %s. Producers leave those queues, which are still read; repeat the change "+
				"when the groups have caught up, or use topic update with --abandon GROUP or --no-drain",
				sh.after.Topic, left.phrase())
		}
		if !Wait(ctx, lookInterval) {
			return nil, ctx.Err()
		}
	}
}
