package clients

import (
	"skylark/broker/lock"
	"skylark/codec/body"
	"skylark/reactor"
)

// Lock locks queues for a client and returns those that it holds. A client that is refused a queue is notified when the
// queue becomes free.
func (svc *Service) Lock(c reactor.Conn, req lock.Request) []body.MessageQueue {
	defer svc.ForgetIfClosed(c)
	req.Conn = svc.lockConn(c)
	return svc.o.Locks.Lock(req)
}

// LockCopies is Lock for the leader of a static topic's queues. That broker decides among the pullers, so its word replaces
// any lock on a queue that has left this one. Its connection says nothing about the client.
func (svc *Service) LockCopies(req lock.Request, hasLeft func(body.MessageQueue) bool) []body.MessageQueue {
	for i, q := range req.Queues {
		if owner := svc.o.Locks.Owner(req.Group, q); owner != req.ClientID && hasLeft(q) {
			svc.o.Locks.Unlock(lock.Request{Group: req.Group, ClientID: owner, Queues: req.Queues[i : i+1]})
		}
	}
	return svc.o.Locks.Lock(req)
}

// Unlock releases queues of a client.
func (svc *Service) Unlock(c reactor.Conn, req lock.Request) {
	req.Conn = svc.lockConn(c)
	svc.tellToRebalance(svc.o.Locks.Unlock(req))
}

// lockConn returns 0 unless locks end with their connection, because the table would never forget the id.
func (svc *Service) lockConn(c reactor.Conn) uint64 {
	if svc.o.Config.Own().QueueLockReleaseOnClose {
		return c.ID()
	}
	return 0
}

// tellToRebalance notifies clients that should give up a queue or ask for one again.
func (svc *Service) tellToRebalance(notices []lock.Notice) {
	if !svc.o.Config.Broker().NotifyConsumerIdsChangedEnable {
		return
	}
	for _, n := range notices {
		if c := svc.members.Elsewhere(n.Group, n.ClientID, 0); c != nil && svc.wantsNotice(n.Group) {
			svc.notify(n.Group, []reactor.Conn{c})
		}
	}
}

// releaseLocks frees the queues of a connection, unless its client has another one. It runs before the group is notified,
// so that the other members find the queues free.
func (svc *Service) releaseLocks(c reactor.Conn) {
	if !svc.o.Config.Own().QueueLockReleaseOnClose {
		return
	}
	svc.tellToRebalance(svc.o.Locks.ReleaseConn(c.ID(), func(group, clientID string) uint64 {
		if other := svc.members.Elsewhere(group, clientID, c.ID()); other != nil {
			return other.ID()
		}
		return 0
	}))
}

// expiresLocks is false on an elected slave. A lock that it removed would be restored from the log, and begin anew.
func (svc *Service) expiresLocks() bool {
	return !svc.o.Config.Broker().EnableControllerMode || !svc.o.Self.IsSlave()
}

// stepLocks expires contested locks, reminds their owners and saves the table.
func (svc *Service) stepLocks() {
	if svc.expiresLocks() {
		svc.tellToRebalance(svc.o.Locks.Step())
	}
	if err := svc.o.Locks.Persist(); err != nil {
		svc.o.Log.Error("queue locks not written", "error", err)
	}
}
