package receive

import (
	"strings"

	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/body"
)

// Orderly pullers lock a queue under the name that they know, and pops take physical queues. In a static topic, a lock
// covers all segments that this broker has of the logical queue. Only EndOrders waits.

// isLocked reports whether a puller of the group has a physical queue.
func (svc *Service) isLocked(q pop.GroupQueue) bool {
	if svc.o.Locks.Owner(q.Group, svc.o.Self.Queue(q.Topic, q.QueueID)) != "" {
		return true
	} else if svc.o.StaticQueues == nil {
		return false
	}
	logical, ok := svc.o.StaticQueues.LogicalQueue(q.Topic, q.QueueID)
	return ok && svc.o.Locks.Owner(q.Group, logical) != ""
}

// popped returns the ids of the queues that the engine serves under a client's name. Without the timer, it never starts.
func (svc *Service) popped(q body.MessageQueue) []int32 {
	switch {
	case svc.o.Delivery.Engines().Timer == nil:
	case q == svc.o.Self.Queue(q.Topic, q.QueueID):
		return []int32{q.QueueID}
	case svc.o.StaticQueues != nil:
		return svc.o.StaticQueues.PhysicalQueues(q)
	}
	return nil
}

// Delivering is that of the engine.
func (svc *Service) Delivering(group string, q body.MessageQueue) bool {
	for _, id := range svc.popped(q) {
		if svc.engine.Delivering(pop.GroupQueue{Topic: q.Topic, Group: group, QueueID: id}) {
			return true
		}
	}
	return false
}

// EndsOrders reports whether EndOrders would have work to do if some queues were locked.
func (svc *Service) EndsOrders(group string, queues []body.MessageQueue) bool {
	for _, q := range queues {
		for _, id := range svc.popped(q) {
			if of := (pop.GroupQueue{Topic: q.Topic, Group: group, QueueID: id}); svc.engine.HasOrder(of) || svc.isUnlisted(of) {
				return true
			}
		}
	}
	return false
}

// EndOrders ends the state that a group's orderly pops have left in queues that are now locked, and waits for the disk. The
// puller may be told once the replicas have confirmed the log up to end, which is 0 if nothing was appended.
func (svc *Service) EndOrders(group string, held []body.MessageQueue) (end codec.PhyOffset) {
	var list []pop.GroupQueue
	for _, q := range held {
		for _, id := range svc.popped(q) {
			list = append(list, pop.GroupQueue{Topic: strings.Clone(q.Topic), Group: strings.Clone(group), QueueID: id})
		}
	}
	svc.listLocks(list)
	return svc.engine.EndOrders(list)
}
