package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// shrink removes the last queues of a topic from one broker, after its groups have finished them.
type shrink struct {
	s             *Session
	broker        Broker
	before, after codec.CreateTopicRequestHeader
}

// unread is what the groups have left in the queues that go.
type unread struct {
	messages int64
	byGroup  []string
}

func (u unread) phrase() *phrase {
	return phrasef("%d unread messages in the removed queues (%s)", u.messages, someOf(u.byGroup))
}

func (sh *shrink) plan(ctx context.Context, p *Plan, action string, drain bool) error {
	sh.s.warnf("with fewer queues, the keys of %s move and can be consumed out of order once; let its mirrors "+
		"catch up first", sh.after.Topic)
	left, err := sh.unread(ctx)
	if !drain {
		if err == nil && left.messages > 0 {
			action = sh.s.textf("%s; hides %s", action, left.phrase())
		}
		p.addRequest(sh.s, sh.broker, action, Request(codec.ReqUpdateAndCreateTopic, &sh.after))
		return nil
	}
	if err != nil {
		return errorf("the unread messages of %s cannot be counted; --no-drain removes the queues anyway: %w",
			sh.after.Topic, err)
	}
	if left.messages > 0 {
		action = sh.s.textf("%s; first drains %s", action, left.phrase())
	}
	p.add(sh.broker.String(), action, func(ctx context.Context) (string, error) { return "", sh.run(ctx, p) })
	return nil
}

func (sh *shrink) unread(ctx context.Context) (u unread, _ error) {
	groups, err := sh.s.GroupsOf(ctx, Only(sh.broker), sh.after.Topic)
	if err != nil {
		return u, err
	}
	for _, name := range groups {
		g, err := sh.s.inspect(ctx, sh.broker, &insight.GroupHeader{Group: name})
		if KindOf(err) == NotFound {
			continue
		} else if err != nil {
			return u, err
		}
		lag, err := sh.unreadByBroadcast(ctx, name)
		if err != nil {
			return u, err
		}
		for _, q := range g.Queues {
			if q.Topic == sh.after.Topic && q.ID >= sh.after.ReadQueueNums {
				lag += q.Lag
			}
		}
		if lag > 0 {
			u.messages, u.byGroup = u.messages+lag, append(u.byGroup, fmt.Sprintf("%s: %d", name, lag))
		}
	}
	return u, nil
}

// unreadByBroadcast returns the largest lag among the members of a group that broadcasts. Only they know their offsets.
func (sh *shrink) unreadByBroadcast(ctx context.Context, group string) (int64, error) {
	members, err := sh.s.Connections(ctx, sh.broker, group)
	if err != nil || members.MessageModel != body.Broadcasting || members.SubscriptionTable[sh.after.Topic] == nil {
		return 0, err
	}
	ends, err := sh.ends(ctx)
	firsts, unknown := sh.bounds(ctx, codec.ReqGetMinOffset)
	if err = errors.Join(err, unknown); err != nil {
		return 0, err
	}
	queues := make([]Queue, len(ends))
	for i, end := range ends {
		queues[i] = Queue{Topic: sh.after.Topic, ID: sh.after.ReadQueueNums + int32(i),
			MinOffset: codec.QueueOffset(firsts[i]), MaxOffset: codec.QueueOffset(end)}
	}
	p, err := sh.s.askBroadcasters(ctx, sh.broker, group, &members, queues)
	return p.lag, err
}

func (sh *shrink) ends(ctx context.Context) ([]int64, error) {
	return sh.bounds(ctx, codec.ReqGetMaxOffset)
}

// bounds returns one end of each queue that goes. It asks for each, because a broker lists only the queues that a topic has.
func (sh *shrink) bounds(ctx context.Context, code int) (ends []int64, _ error) {
	for id := sh.after.ReadQueueNums; id < sh.before.ReadQueueNums; id++ {
		req := Request(code, &codec.TopicRequestHeader{TopicHeader: physical, Topic: sh.after.Topic})
		req.SetInt("queueId", int64(id))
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
	if h.Perm == sh.before.Perm {
		h.Perm = now.Perm
	}
	if h.Order == sh.before.Order {
		h.Order = now.Order
	}
	_, err = sh.s.Call(ctx, sh.broker, Request(codec.ReqUpdateAndCreateTopic, &h))
	return err
}

// run first takes the queues from the producers. A broker accepts sends to any queue that is read, so a producer with an old
// route can still add a message. The queues then come back until that is consumed too.
func (sh *shrink) run(ctx context.Context, p *Plan) error {
	draining := sh.before
	draining.WriteQueueNums = min(sh.before.WriteQueueNums, sh.after.ReadQueueNums)
	draining.Perm |= sh.after.Perm & codec.PermRead
	removed := draining
	removed.ReadQueueNums = sh.after.ReadQueueNums
	if err := sh.update(ctx, draining); err != nil {
		return err
	}
	const maxTries = 10
	for range maxTries {
		drained, err := sh.awaitDrained(ctx, p)
		if err != nil {
			return err
		}
		final := context.WithoutCancel(ctx) // an interruption must not hide a message
		err = sh.update(final, removed)
		Wait(final, lookInterval) // for the sends that were admitted
		ends, unknown := sh.ends(final)
		if err = errors.Join(err, unknown); err == nil && slices.Equal(ends, drained) {
			return sh.update(final, sh.after)
		}
		if err = errors.Join(err, sh.update(final, draining)); err != nil {
			return err
		}
	}
	return errorf("producers still send to the queues that %s is to lose, so those are still read", sh.after.Topic)
}

// awaitDrained returns the ends that all groups have reached. It fails when their lag has stopped falling.
func (sh *shrink) awaitDrained(ctx context.Context, p *Plan) ([]int64, error) {
	var least int64
	for began, moved := time.Now(), time.Now(); ; {
		ends, err := sh.ends(ctx)
		left, unknown := sh.unread(ctx)
		if err = errors.Join(err, unknown); err != nil || left.messages == 0 {
			return ends, err
		}
		if left.messages < least || left.messages > least && (least == 0 || time.Since(began) < routeTime) {
			if least, moved = left.messages, time.Now(); p.Waiting != nil {
				p.Waiting(left.phrase().Error())
			}
		}
		if time.Since(moved) > commitDelay {
			return nil, errorf("topic %s has %s. Producers leave those queues, which are still read; repeat the change "+
				"when the groups have caught up, or use topic update --no-drain", sh.after.Topic, left.phrase())
		}
		if !Wait(ctx, lookInterval) {
			return nil, ctx.Err()
		}
	}
}
