package cluster

import (
	"context"
	"time"

	"skylark/internal/linger"
)

const (
	// leaveTimeout bounds the attempts to hand over. The controllers' leader may be stopping on the same host.
	leaveTimeout, idleLeaveTimeout = 6 * time.Second, time.Second
	// masterlessTime is how long a former master reaches no master before it takes the whole group to have stopped.
	masterlessTime = 2 * time.Second
	// slavelessTime is the same for a master without slaves. One that has lost its link dials again after a second.
	slavelessTime = 2 * time.Second
)

// Leave prepares a stop under a controller. A master hands over, and a former master forwards until its clients have moved.
func (node *Node) Leave(ctx context.Context, clients *linger.Clients) {
	if node.leaving.Store(true); node.controlled == nil {
		return
	}
	ck, limit, waitLimit := node.o.Clock, idleLeaveTimeout, time.Duration(0)
	if clients.Remain(ck, ck.Now()) {
		limit, waitLimit = leaveTimeout, slavelessTime
	}
	node.handOverToLeave(ctx, limit, waitLimit)
	_, left := node.gate.Held()
	linked := ck.Now()
	needed := func() bool {
		if !node.gate.On() || !clients.Remain(ck, left) {
			return false
		}
		ask, cancel := context.WithTimeout(ctx, masterlessTime)
		defer cancel()
		if node.Linked() || node.statusAt(ask, node.gate.Target()).Master {
			linked = ck.Now()
		}
		return ck.Now().Sub(linked) < masterlessTime
	}
	if needed() {
		node.o.Log.Info("the stop waits until clients have found the new master; a second signal ends the wait")
		linger.While(ctx, ck, needed)
	}
}

// handOverToLeave gives up after limit, or when no slave has been connected for waitLimit.
func (node *Node) handOverToLeave(ctx context.Context, limit, waitLimit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var err error
	followed := node.o.Clock.Now()
	var attempt <-chan error // an election may wait for the controllers until the broker closes
	linger.While(ctx, node.o.Clock, func() bool {
		select {
		case err = <-attempt:
			if attempt = nil; err == nil {
				linger.While(ctx, node.o.Clock, func() bool { return !node.o.Self.IsSlave() })
				return false
			}
		default:
		}
		if node.o.Self.IsSlave() || len(node.Slaves()) == 0 {
			moving := attempt != nil && node.gate.On() // the slaves have gone to the new master
			return moving || !node.o.Self.IsSlave() && node.o.Clock.Now().Sub(followed) < waitLimit
		}
		if followed = node.o.Clock.Now(); attempt == nil {
			attempt = node.handover.Leave()
		}
		return true
	})
	if err != nil {
		node.o.Log.Warn("the master stops without a handover", "error", err)
	}
}
