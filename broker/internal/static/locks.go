package static

import (
	"slices"
	"sync/atomic"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/broker/lock"
	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// Pullers lock a logical queue at its leader, while ordered pops take its older messages from its former brokers. The leader
// therefore repeats a client's locks and unlocks there, so that each broker keeps the two kinds apart by itself.

// SharedLockField marks a lock or unlock that a leader repeats. It goes no further, since two brokers may both lead a queue
// for a moment. The answer to a lock has it too, unless the broker treats a copy like any other lock.
const SharedLockField = "skylarkShared"

// sharedLockWait bounds the wait for former brokers, because Java's consumers give up a request for locks after a second.
const sharedLockWait = 500 * time.Millisecond

// line sends the copies to one former broker in order: a client asks for a queue again without awaiting its unlock. Each
// broker has its own, so that a silent one delays nothing else.
type line struct {
	calls *tasks.Pool
	// silent says that a lock has waited in vain, and no answer has come since. Each further wait would hold up a worker.
	silent atomic.Bool
}

// led returns the queue that a client names if this broker leads it, or else nil.
func (svc *Service) led(name body.MessageQueue) *statictopic.Queue {
	d, m := svc.o.Statics.Get(name.Topic), svc.o.Statics.Mappings()[name.Topic]
	if d == nil || m == nil || name != insight.LogicalQueue(name.Topic, d.Scope, name.QueueID) {
		return nil
	}
	return m.Queues[name.QueueID]
}

// HasLeft reports whether a client names a logical queue of which this broker has only older messages.
func (svc *Service) HasLeft(name body.MessageQueue) bool {
	return svc.led(name) == nil && len(svc.PhysicalQueues(name)) > 0
}

// byFormerBroker sorts the queues of a request by the other brokers that have parts of them. Unless all is set, it leaves
// out those in which the group has gone on to this broker's messages.
func (svc *Service) byFormerBroker(req *lock.Request, all bool) map[string][]body.MessageQueue {
	out := map[string][]body.MessageQueue{}
	for _, name := range req.Queues {
		q := svc.led(name)
		if q == nil {
			continue
		}
		if at, _ := svc.o.Offsets.Query(req.Group, q.Topic, q.Head.QueueID); !all && at > q.Head.Physical(0) {
			continue
		}
		for _, s := range q.Segments {
			if !svc.IsLocal(s) && !slices.Contains(out[s.BrokerName], name) {
				out[s.BrokerName] = append(out[s.BrokerName], name)
			}
		}
	}
	return out
}

// SharesLock reports whether ShareLock would ask another broker. It does not wait.
func (svc *Service) SharesLock(req *lock.Request) bool {
	return len(svc.byFormerBroker(req, false)) > 0
}

// ShareLock takes or renews locks at the former brokers, and returns those that one of them has refused. A broker that does
// not answer refuses nothing: the group may have finished there, and must not depend on it. Nor does RocketMQ or an earlier
// release, whose only reason would be the copy of an outdated lock.
func (svc *Service) ShareLock(req *lock.Request) (refused []body.MessageQueue) {
	asked := svc.byFormerBroker(req, false)
	if len(asked) == 0 {
		return nil
	}
	awaited, late := map[*line]chan []body.MessageQueue{}, make(chan struct{})
	defer svc.o.Clock.AfterFunc(sharedLockWait, func() { close(late) }).Stop()
	for broker, queues := range asked {
		refusals := make(chan []body.MessageQueue, 1)
		l := svc.share(codec.ReqLockBatchMQ, req, broker, queues, func(answer *codec.Command, err error) {
			var got body.LockBatchResponseBody
			if err != nil || answer.Get(SharedLockField) == "" || body.Decode(answer.Body, &got) != nil {
				got.LockOKMQSet = queues
			}
			refusals <- slices.DeleteFunc(slices.Clone(queues), func(q body.MessageQueue) bool {
				return slices.Contains(got.LockOKMQSet, q)
			})
		})
		if l != nil && !l.silent.Load() {
			awaited[l] = refusals
		}
	}
	for l, refusals := range awaited {
		select {
		case queues := <-refusals:
			refused = append(refused, queues...)
		case <-late:
			if len(refusals) > 0 { // the wait for another broker has used up the time
				refused = append(refused, <-refusals...)
			} else {
				l.silent.Store(true)
			}
		}
	}
	return refused
}

// ShareUnlock releases locks at the former brokers. It does not wait. After an error, the lock there expires.
func (svc *Service) ShareUnlock(req *lock.Request) {
	for broker, queues := range svc.byFormerBroker(req, true) {
		svc.share(codec.ReqUnlockBatchMQ, req, broker, queues, func(*codec.Command, error) {})
	}
}

// share sends a request in the background, and returns its line. It returns nil if there is no room for the request.
func (svc *Service) share(code int, of *lock.Request, broker string, queues []body.MessageQueue,
	done func(*codec.Command, error)) *line {
	req, topic := codec.NewRequest(code), queues[0].Topic
	req.SetBool(SharedLockField, true)
	req.Body, _ = body.Encode(&body.LockBatchRequestBody{ConsumerGroup: of.Group, ClientID: of.ClientID, MQSet: queues})
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if svc.lines != nil && svc.lines[broker] == nil {
		svc.lines[broker] = &line{calls: tasks.NewPool(1, maxQueuedCalls)}
	}
	l := svc.lines[broker]
	if l == nil || !l.calls.Submit(func() {
		answer, err := svc.request(topic, broker, req)
		if done(answer, err); err == nil {
			l.silent.Store(false)
		}
	}) {
		return nil
	}
	return l
}
