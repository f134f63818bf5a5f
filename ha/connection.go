package ha

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"skylark/internal/clock"
	"skylark/store"
)

// HAConnection is one slave's connection on the master (Java DefaultHAConnection); see replicaConn.
type HAConnection struct {
	replicaConn
	s *HAService

	ack atomic.Int64 // up to where the slave has the log; -1 before its first report

	// guarded by mu
	link   masterLink
	closed bool
}

func newHAConnection(s *HAService, conn net.Conn) *HAConnection {
	c := &HAConnection{s: s, link: newMasterLink(clock.Steady(s.o.Clock))}
	c.ack.Store(-1)
	c.setUp(conn, loopsOf(s.listener), s.o.Log, s.o.Clock, s.o.Live, c)
	return c
}

// close ends the connection, once.
func (c *HAConnection) close(why error) {
	c.mu.Lock()
	closed, next := c.closed, c.link.next
	c.closed = true
	c.ack.Store(-1)
	c.mu.Unlock() // puts take it
	if closed {
		return
	}
	c.s.remove(c)
	c.end()
	if !errors.Is(why, errServiceClosed) {
		c.s.o.Slog.Warn("connection of a slave closed", "remote", c.remote, "phyOffset", next, "err", why)
	}
}

// expired also ends a peer that drips single bytes.
func (c *HAConnection) expired(limit time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.link.expired(clock.Steady(c.s.o.Clock), limit.Milliseconds())
}

// received takes bytes of reports.
func (c *HAConnection) received(b []byte) error {
	log := c.s.o.Log
	c.mu.Lock()
	first := !c.link.started
	acked, err := c.link.received(b, clock.Steady(c.s.o.Clock),
		logEnds{min: log.MinPhyOffset(), max: log.MaxPhyOffset(), fileBytes: log.LogFileBytes()})
	refusal, refused := c.link.refusal()
	ack, from := c.link.ack, c.link.next
	if err == nil && acked && !c.closed {
		c.ack.Store(int64(ack))
	}
	c.mu.Unlock()
	switch {
	case err != nil:
		if refused {
			c.refusal = appendHeader(nil, refusal)
		}
		return err
	case !acked:
		return nil
	case first:
		c.s.o.Slog.Info("slave begins", "remote", c.remote, "asked", ack, "phyOffset", from)
		c.wakeNow()
	}
	c.s.acked(ack)
	return nil
}

func (c *HAConnection) begun() bool { return c.ack.Load() >= 0 }

func (c *HAConnection) awaited(live *Live) bool { return live.Rule != NoCopies }

func (c *HAConnection) position() (next, ack store.PhyOffset, begun bool) {
	return c.link.next, c.link.ack, c.link.started
}

func (c *HAConnection) due(nowMillis, heartbeatMillis int64, logEnd store.PhyOffset) (SwitchSend, int64, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	what, ok := c.link.due(nowMillis, heartbeatMillis, logEnd)
	idle := heartbeatMillis
	if c.link.started {
		idle += c.link.wroteAt - nowMillis
	}
	return SwitchSend{Heartbeat: what.heartbeat, From: what.from}, max(idle, 1), ok
}

func (c *HAConnection) control(s SwitchSend, nowMillis int64, _ store.PhyOffset) {
	c.sent(c.frame(s.From, 0), nowMillis)
}

func (c *HAConnection) frame(from store.PhyOffset, size int) int {
	c.out.head(header{phyOffset: from, size: size})
	return size
}

func (c *HAConnection) sent(n int, nowMillis int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.link.sent(n, nowMillis)
}

// linger is true when the slave has caught up and no producer waits for it.
func (c *HAConnection) linger(live *Live, n, _, budget int) bool {
	return n < budget && !c.awaited(live)
}
