package ha

import (
	"iter"
	"math"

	"skylark/store"
)

// No checksum covers the topic, queue id and queue offset of a record. Only its queue entry shows that they are damaged,
// and a slave makes its entries from the record. So the master compares what its log held when a slave connected with its
// queues, and sends it only then. Later bytes come from memory.

// checker is a MasterLog that has queues to compare with.
type checker interface {
	// CheckLog mends the log from an offset on, and yields how far it has come. It waits for the disk.
	CheckLog(from store.PhyOffset) iter.Seq[store.PhyOffset]
}

var _ checker = (*store.MessageStore)(nil)

// backlogCheck runs one step ahead of a sender. It belongs to whoever holds replicaConn.sending.
type backlogCheck struct {
	log   checker
	end   store.PhyOffset // of the log when the slave connected; 0 if nothing is left to check
	to    store.PhyOffset // the last one from steps
	steps chan store.PhyOffset
}

func newBacklogCheck(log MasterLog) backlogCheck {
	if c, ok := log.(checker); ok {
		return backlogCheck{log: c, end: log.MaxPhyOffset()}
	}
	return backlogCheck{}
}

// sendable returns how many bytes may be sent from an offset on. It does not wait.
func (b *backlogCheck) sendable(from store.PhyOffset, stop <-chan struct{}) int {
	for from < b.end && from >= b.to {
		if b.steps == nil {
			b.steps = make(chan store.PhyOffset)
			go runCheck(b.log.CheckLog(from), b.end, b.steps, stop)
		}
		select {
		case to, ok := <-b.steps:
			if b.to = to; !ok || to >= b.end {
				b.end = 0
			}
		default:
			return 0
		}
	}
	if from >= b.end {
		return math.MaxInt
	}
	return int(b.to - from)
}

// runCheck is not waited for at the end of a connection, because a repair can take longer than a change of role may.
func runCheck(check iter.Seq[store.PhyOffset], end store.PhyOffset, steps chan<- store.PhyOffset, stop <-chan struct{}) {
	for to := range check {
		select {
		case steps <- to:
		case <-stop:
			return // steps stays open, so that nothing unchecked follows
		}
		if to >= end {
			break
		}
	}
	close(steps)
}
