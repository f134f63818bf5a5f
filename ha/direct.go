package ha

import "time"

// While puts wait for a slave that has caught up, those who append write the new bytes to its socket themselves. Waking the
// sender would cost more than the write, and delay it. The sender dozes meanwhile, and takes over whatever would wait.
//
// A near slave has one write on its way at a time. What is appended meanwhile, from any number of connections, follows in
// one write when the report comes. A distant slave would make puts wait for two round trips, so it gets such bytes at once,
// from the sender.

// What the sender is doing.
const (
	senderBusy   int32 = iota // it will look at the log by itself
	senderDozing              // for dozeTime at most; others may send
	senderAsleep              // until it is woken, or a heartbeat is due
)

const (
	// dozeTime bounds how long bytes wait for a report that does not come.
	dozeTime = confirmMillis * time.Millisecond
	// nearRoundTrip is the time from a frame to its report that a near slave has achieved once.
	nearRoundTrip = 500 * time.Microsecond
	// maxHeldBytes are sent without waiting for a report.
	maxHeldBytes = 256 << 10
	// maxDirectTurns bounds what a caller sends for others.
	maxDirectTurns = 2
)

// backlog says what the log has that was not sent.
type backlog uint8

const (
	backlogNone     backlog = iota // or the slave has not asked yet
	backlogHeld                    // it may wait for the next report
	backlogDirect                  // anybody may send it
	backlogOfSender                // it may be cold, or would be better sent in a batch
)

func (c *replicaConn) backlog() backlog {
	c.mu.Lock()
	next, ack, begun := c.protocol.position()
	near := c.near
	c.mu.Unlock()
	switch n := int64(c.log.MaxPhyOffset() - next); {
	case !begun || n <= 0:
		return backlogNone
	case n > batchBytes || ack < next && !near:
		return backlogOfSender
	case ack < next && n < maxHeldBytes:
		return backlogHeld
	}
	return backlogDirect
}

// wake has new bytes of the log sent. It never waits, and costs one atomic load while the sender is busy. Whoever holds
// sending looks again afterwards, and sees the bytes of those who found it taken.
func (c *replicaConn) wake() {
	for turn := 0; ; turn++ {
		state := c.sender.Load()
		if state == senderBusy {
			return
		}
		b := c.backlog()
		if b == backlogNone || b == backlogHeld && state == senderDozing {
			return
		}
		if b != backlogDirect || state != senderDozing || turn == maxDirectTurns {
			break
		}
		if !c.sending.TryLock() {
			return
		}
		sent := c.sender.Load() == senderDozing && c.sendDirect()
		if c.sending.Unlock(); !sent {
			break
		}
	}
	if c.sender.Swap(senderBusy) != senderBusy {
		c.wakeNow()
	}
}

// sendDirect is a turn that does not wait. It returns false if the sender has to go on. The caller holds sending.
func (c *replicaConn) sendDirect() bool {
	if c.out.pending() || !c.labels.TryRLock() {
		return false
	}
	next, err := c.prepare(c.live())
	c.labels.RUnlock()
	if !c.out.pending() {
		return err == nil && next.state == senderAsleep // somebody was faster
	}
	if !c.out.tryWrite() {
		return false
	}
	c.out.reset()
	return true
}

// reported is called after each report, and sends what was held for it.
func (c *replicaConn) reported() {
	c.mu.Lock()
	if next, ack, _ := c.protocol.position(); !c.near && ack >= next && !c.sentAt.IsZero() {
		c.near = c.clock.Now().Sub(c.sentAt) <= nearRoundTrip
	}
	c.mu.Unlock()
	c.wake()
}
