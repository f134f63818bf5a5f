package cluster

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/codec"
)

// Java's brokers and earlier releases know no state records. Their slaves poll the master's tables, and progress that is
// copied beside the log must not pass the log. Skylark sees to that on its side, in either role.

// pollWait is how long progress is held back for the log.
const pollWait = 2 * time.Second

// awaitMasterLog is called on a slave between fetching the master's progress and taking it over.
func (node *Node) awaitMasterLog(ctx context.Context) error {
	own := node.o.Store.MaxPhyOffset()
	master, err := node.masterRange(ctx)
	if err != nil {
		return err
	}
	if master.Max < own && !node.Linked() {
		return fmt.Errorf("the master's log ends at %d, before this one: it may have lost its store", master.Max)
	}
	if !node.awaitFor(ctx, pollWait, func() bool { return node.o.Store.MaxPhyOffset() >= master.Max }) {
		return fmt.Errorf("the log has not caught up with the master's within %v", pollWait)
	}
	return nil
}

// AwaitSlaves is called on a master between reading its progress and giving it to a poller. It waits until the slaves on
// the poller's host have the log that the progress refers to.
func (node *Node) AwaitSlaves(poller netip.Addr) error {
	end := node.o.Store.MaxPhyOffset()
	if node.o.Self.IsSlave() || node.awaitFor(node.o.Registrar.Context(), pollWait, func() bool {
		for _, s := range node.Slaves() {
			if host, _, _ := net.SplitHostPort(s.Remote); s.Ack < end && host == poller.Unmap().String() {
				return false
			}
		}
		return true
	}) {
		return nil
	}
	return refusal.New(codec.RespSystemBusy, "the slave's log is behind the progress that it asks for")
}
