package consume

import (
	"slices"
	"strings"

	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/internal/shared/access"
	"skylark/reactor"
)

// refuseWith is refuse for an error, whose message ids it keeps.
func (q *Pull) refuseWith(err error) (ok bool, outcome pullOutcome) {
	q.result.Cause = err
	code, remark := refusal.Of(err)
	return q.refuse(code, remark, 0)
}

// check resolves group, topic and subscription in Java's order. If ok is false, the pull was refused or would have to
// wait.
func (q *Pull) check() (ok bool, outcome pullOutcome) {
	svc, h := q.svc, &q.Header
	if !q.first && q.Caller != nil {
		if err := q.Caller.Resume(access.Borrow(h.Topic), access.Borrow(h.ConsumerGroup), q.Conn.RemoteAddr()); err != nil {
			return q.refuseWith(err)
		}
	}
	if q.cfg.Broker.BrokerPermission&codec.PermRead == 0 {
		return q.refusef(codec.RespNoPermission, codec.ForbiddenBroker, "the broker[%s] pulling message is forbidden",
			svc.o.Self.Addr.Text)
	}
	if q.Lite && !q.cfg.Broker.LitePullMessageEnable {
		return q.refusef(codec.RespNoPermission, codec.ForbiddenBroker, "the broker[%s] for lite pull consumer is forbidden",
			svc.o.Self.Addr.Text)
	}
	if q.group = svc.o.Groups.Lookup(h.ConsumerGroup); q.group == nil {
		if !q.MayWait {
			return false, pullWouldWait
		}
		err := svc.o.Self.CheckTables()
		if err != nil {
			return q.refuseWith(refusal.Wrap(codec.RespServiceNotAvailable, err))
		}
		if q.group, err = svc.o.Groups.Find(string(h.ConsumerGroup)); err != nil {
			return q.refusef(codec.RespSubscriptionGroupNotExist, 0, "subscription group [%s] does not exist, %s",
				h.ConsumerGroup, refusal.GroupAdvice(err))
		}
	}
	if !q.group.Config.ConsumeEnable {
		return q.refusef(codec.RespNoPermission, codec.ForbiddenGroup, "subscription group no permission, %s", q.group.Name)
	}
	if q.requested == -1 && svc.o.Self.IsSlave() { // it stands for an offset query, see serve
		if !q.MayWait {
			return false, pullWouldWait
		} else if _, err := svc.CheckOffsets(); err != nil {
			return q.refuseWith(err)
		}
	}
	if err := q.toPhysical(); err != nil {
		return q.refuseWith(err)
	}
	t := svc.o.Topics.Lookup(h.Topic)
	if (t == nil || h.QueueID >= t.Config.ReadQueueNums) && svc.o.Self.IsSlave() {
		if !q.adoptQueue() {
			return false, pullWouldWait
		}
		t = svc.o.Topics.Lookup(h.Topic)
	}
	switch q.topic = t; {
	case t == nil:
		q.noteDeleted()
		return q.refusef(codec.RespTopicNotExist, 0, "topic[%s] not exist, apply first please! %s", h.Topic, refusal.FAQ)
	case t.Config.Perm&codec.PermRead == 0:
		return q.refusef(codec.RespNoPermission, codec.ForbiddenTopic, "the topic[%s] pulling message is forbidden", t.Name)
	case h.QueueID < 0 || h.QueueID >= t.Config.ReadQueueNums && !q.elsewhere() && !q.finishesCopy():
		return q.refusef(codec.RespInvalidParameter, 0,
			"queueId[%d] is illegal, topic:[%s] topicConfig.readQueueNums:[%d] consumer:[%s]", h.QueueID, t.Name,
			t.Config.ReadQueueNums, q.Conn.RemoteAddr())
	}
	if h.SysFlag&codec.PullFlagSubscription != 0 {
		return q.ownSubscription()
	}
	return q.groupSubscription()
}

// finishesCopy reports whether a mirror reads a queue that was removed. No drain can wait for it, since it commits no offset
// and may be paused or cut off. An empty queue counts if a later one has messages, because a mirror takes in all up to that.
func (q *Pull) finishesCopy() bool {
	return q.Mirror && slices.ContainsFunc(q.svc.o.Store.Queues(q.topic.Name), func(id int32) bool {
		return id >= q.Header.QueueID && q.svc.o.Store.MaxOffset(q.topic.Name, id) > 0
	})
}

// ownSubscription uses the subscription in the request, even if the heartbeat's is older. Java refuses such a pull,
// which can stall a new consumer until its next heartbeat.
func (q *Pull) ownSubscription() (ok bool, outcome pullOutcome) {
	sub, err := q.svc.o.Subscriptions.Get(q.Header.Subscription, q.Header.ExpressionType)
	if err != nil {
		return q.refusef(codec.RespSubscriptionParseFailed, 0, "parse the consumer's subscription failed: %v", err)
	}
	// After a failover a lite pull consumer pulls before its heartbeat.
	if q.sub = sub; q.first && (q.isLite() || q.ForLite) && !q.Mirror {
		if _, shared := q.svc.o.Offsets.Query(q.group.Name, q.topic.Name, q.Header.QueueID); shared { // else it may broadcast
			q.svc.o.Consumers.Compensate(q.group.Name, q.topic.Name, sub)
		}
	}
	if g, ok := strings.CutPrefix(q.topic.Name, codec.RetryTopicPrefix); ok && g == q.group.Name && q.first && !q.Mirror {
		q.svc.o.Consumers.Compensate(g, q.topic.Name, sub) // a proxy may keep the heartbeats of a push consumer
	}
	return q.allowed()
}

// groupSubscription uses the subscription from the member's heartbeats.
func (q *Pull) groupSubscription() (ok bool, outcome pullOutcome) {
	svc, h := q.svc, &q.Header
	cg := svc.o.Consumers.Lookup(h.ConsumerGroup)
	if cg == nil {
		return q.refuse(codec.RespSubscriptionNotExist, "the consumer's group info not exist"+refusal.FAQ, 0)
	}
	if !q.group.Config.ConsumeBroadcastEnable && cg.Broadcasting() {
		return q.refusef(codec.RespNoPermission, codec.ForbiddenBroadcastDisable,
			"the consumer group[%s] can not consume by broadcast way", q.group.Name)
	}
	if svc.o.Groups.Forbidden(q.group.Name, q.topic.Name) {
		return q.refusef(codec.RespNoPermission, codec.ForbiddenSubscription,
			"the consumer group[%s] is forbidden for topic[%s]", q.group.Name, q.topic.Name)
	}
	return q.memberSubscription(cg)
}

// allowed applies enablePropertyFilter and rejectPullConsumerEnable.
func (q *Pull) allowed() (ok bool, outcome pullOutcome) {
	c := q.cfg.Broker
	if !q.sub.IsTag() && !c.EnablePropertyFilter {
		return q.refusef(codec.RespSystemError, 0, "The broker does not support consumer to filter message by %s",
			q.sub.Data.ExpressionType)
	}
	if c.RejectPullConsumerEnable && !q.svc.isMember(q.group.Name, q.Conn) &&
		!codec.IsPredefinedGroup(q.group.Name) {
		return q.refuse(codec.RespSubscriptionNotExist,
			"the consumer's group info not exist, or the pull consumer is rejected by server."+refusal.FAQ, 0)
	}
	return true, pullAnswered
}

// isMember tells whether a connection may pull for a group under rejectPullConsumerEnable: it has sent a
// heartbeat, or others of the group push.
func (svc *Service) isMember(groupName string, c reactor.Conn) bool {
	cg := svc.o.Consumers.Get(groupName)
	return cg != nil && (cg.Pushes() || cg.Has(c))
}
