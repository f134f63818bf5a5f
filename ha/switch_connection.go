package ha

import (
	"errors"
	"net"
	"time"

	"skylark/internal/clock"
	"skylark/store"
)

// switchConnection is one slave's connection on a master whose role a controller decided (Java AutoSwitchHAConnection).
type switchConnection struct {
	replicaConn
	s       *AutoSwitchHAService
	confirm store.PhyOffset // of the current turn; guarded by sending

	// guarded by mu
	link       *SwitchLink
	introduced bool
	closed     bool
}

func newSwitchConnection(s *AutoSwitchHAService, conn net.Conn) *switchConnection {
	c := &switchConnection{s: s, link: NewSwitchLink(s.o.Epochs, clock.Steady(s.o.Clock))}
	c.link.chooses, c.link.mark = s.o.Needed != nil, markOf(s.o.BrokerName)
	c.setUp(conn, loopsOf(s.listener), s.o.Log, s.o.Clock, s.o.Live, c)
	c.labels = &s.labels
	return c
}

// close ends the connection, once.
func (c *switchConnection) close(why error) {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return
	}
	c.closed = true
	id, _, _ := c.link.Slave()
	next := c.link.next
	c.mu.Unlock()
	c.end()
	if !errors.Is(why, errServiceClosed) {
		c.s.o.Slog.Warn("connection of a slave closed", "remote", c.remote, "brokerId", id, "phyOffset", next,
			"err", why)
	}
	c.s.remove(c, id)
}

// expired also ends a peer that drips single bytes.
func (c *switchConnection) expired(limit time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.link.Expired(clock.Steady(c.s.o.Clock), limit.Milliseconds())
}

// received takes bytes of the slave.
func (c *switchConnection) received(b []byte) error {
	log := c.s.o.Log
	c.mu.Lock()
	before, begun := c.link.Ack(), c.link.Started()
	err := c.link.Received(b, clock.Steady(c.s.o.Clock),
		LogEnds{Min: log.MinPhyOffset(), Max: log.MaxPhyOffset(), FileBytes: log.LogFileBytes()})
	if from := c.link.wanted; from > 0 && err == nil { // no event loop reads before the link has started
		c.mu.Unlock()
		if c.s.o.Needed(from) {
			from = log.MinPhyOffset()
		}
		c.mu.Lock()
		c.link.begin(from, 0)
	}
	refusal, refused := c.link.Refusal()
	id, learner, shook := c.link.Slave()
	introduce := shook && !c.introduced
	c.introduced = shook
	ack, begins, from := c.link.Ack(), c.link.Started() && !begun, c.link.Next()
	c.mu.Unlock()
	if err != nil {
		if refused {
			c.refusal = refusal
		}
		return err
	}
	if introduce {
		if err := c.s.introduced(c, id, learner); err != nil {
			return err
		}
		c.wakeNow()
	}
	if begins {
		c.s.o.Slog.Info("slave begins", "remote", c.remote, "brokerId", id, "asked", ack, "phyOffset", from)
		c.wakeNow()
	}
	if ack > before {
		c.s.acked(c, id, ack)
	}
	return nil
}

func (c *switchConnection) begun() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.link.Started()
}

func (c *switchConnection) awaited(live *Live) bool { return c.s.waits(live) }

func (c *switchConnection) position() (next, ack store.PhyOffset, begun bool) {
	return c.link.Next(), c.link.Ack(), c.link.Started()
}

func (c *switchConnection) due(nowMillis, heartbeatMillis int64, logEnd store.PhyOffset) (SwitchSend, int64, bool) {
	c.confirm = c.s.ConfirmOffset()
	c.mu.Lock()
	defer c.mu.Unlock()
	what, ok := c.link.Due(nowMillis, heartbeatMillis, logEnd, c.confirm)
	idle := c.link.IdleMillis(nowMillis, heartbeatMillis)
	if left := c.link.wroteAt + confirmMillis - nowMillis; left > 0 && c.link.confirm < c.link.next {
		idle = min(idle, left) // a put may have written the last frame a while ago
	}
	return what, idle, ok
}

func (c *switchConnection) control(s SwitchSend, nowMillis int64, logEnd store.PhyOffset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.Handshake {
		c.out.wrote(c.link.Handshake(nowMillis, logEnd))
		return
	}
	c.out.wrote(c.link.AppendHead(c.out.space(), s.From, 0, c.confirm))
	c.link.Sent(0, c.confirm, nowMillis)
}

// frame ends a frame where the next epoch begins. The link's epochs may be read without its lock.
func (c *switchConnection) frame(from store.PhyOffset, size int) int {
	size = c.link.Limit(from, size)
	c.out.wrote(c.link.AppendHead(c.out.space(), from, size, c.confirm))
	return size
}

func (c *switchConnection) sent(n int, nowMillis int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.link.Sent(n, c.confirm, nowMillis)
}

// linger is true when the turn did not fill a frame and no producer waits for the slave.
func (c *switchConnection) linger(live *Live, n, frame, _ int) bool {
	return n < frame && !c.awaited(live)
}
