package mirror

import (
	"cmp"
	"context"
	"slices"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/broker/lock"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/wording"
)

// During a switch, the members of a group are on both sites. So the source goes on deciding who holds an ordered queue, and
// this broker grants a lock only to the client that has it there.

const (
	// lockTimeout is below the second that clients wait.
	lockTimeout = 700 * time.Millisecond
	// lockLifetime is how long a client takes its lock for valid without a renewal, with as much again.
	lockLifetime = time.Minute
)

// ShareLocks repeats LOCK_BATCH_MQ or UNLOCK_BATCH_MQ at the source of a routing mirror. It returns the queues that the
// client may lock here.
func (svc *Service) ShareLocks(code int, req *lock.Request) (allowed []body.MessageQueue, _ error) {
	name, rec := svc.routed()
	if rec == nil || rec.ended() {
		return req.Queues, nil
	}
	shared := body.LockBatchRequestBody{ConsumerGroup: req.Group, ClientID: req.ClientID}
	atSource := func(q body.MessageQueue) body.MessageQueue { q.BrokerName = rec.Spec.Broker; return q }
	for _, q := range req.Queues {
		if _, mirrored := rec.topics[q.Topic]; mirrored {
			shared.MQSet = append(shared.MQSet, atSource(q))
			if q.BrokerName != rec.Spec.Broker { // the client takes it for another queue, and may still work on the old one
				shared.ClientID = req.ClientID + "@" + q.BrokerName
			}
		}
	}
	if len(shared.MQSet) == 0 {
		return req.Queues, nil
	}
	settled := !rec.referral.Active() && svc.o.Clock.Now().Sub(time.UnixMilli(rec.referral.Version)) > routeTime+lockLifetime
	granted, err := svc.runner(name).lockAtSource(code, &shared, settled)
	if err != nil && (settled || rec.Retired) {
		return req.Queues, nil
	} else if err != nil { // after an error a client keeps what it has, but after an empty list it does not
		return nil, refusal.Newf(codec.RespServiceNotAvailable, "the source of mirror %s decides on locks: %v", name,
			wording.Errorf(shortened, err))
	}
	return slices.DeleteFunc(slices.Clone(req.Queues), func(q body.MessageQueue) bool {
		_, mirrored := rec.topics[q.Topic]
		return mirrored && !granted[atSource(q)]
	}), nil
}

// lockAtSource may be called on nil. An optional request goes only to a source that forwards. The
// clients of any other are cut off, and must not keep their queues from those here.
func (r *runner) lockAtSource(code int, req *body.LockBatchRequestBody, optional bool) (map[body.MessageQueue]bool, error) {
	if r == nil {
		return nil, errNotConnected
	}
	r.mu.Lock()
	src, connected := r.located.Load(), r.report.Connected
	r.mu.Unlock()
	data, err := body.Encode(req)
	if err != nil || src == nil || optional && (!connected || !r.forwards.Load()) {
		return nil, cmp.Or(err, errNotConnected)
	}
	ctx, cancel := context.WithTimeout(r.ctx, lockTimeout)
	defer cancel()
	resp, err := src.call(ctx, code, nil, data)
	if err != nil || code == codec.ReqUnlockBatchMQ {
		return nil, err
	}
	var answer body.LockBatchResponseBody
	granted, err := map[body.MessageQueue]bool{}, body.Decode(resp.Body, &answer)
	for _, q := range answer.LockOKMQSet {
		granted[q] = true
	}
	return granted, err
}
