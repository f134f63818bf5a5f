package ha

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skylark/internal/clock"
	"skylark/store"
)

var (
	errSilentSlave = errors.New("ha: the slave has been silent for longer than haHousekeepingInterval")
	errDisplaced   = errors.New("ha: the peer has not asked for the log, and another one needs its place")
	errLeftBehind  = errors.New("ha: the log that the slave needs next has been deleted: it has to be copied anew")
)

// holeWait is how long a sender waits at a place of the log that cannot be read.
const holeWait = 100 * time.Millisecond

// masterProtocol is the part of a connection that differs between classic and controller-mode replication.
type masterProtocol interface {
	// received takes what the slave says. An error ends the connection.
	received(b []byte) error
	// expired tells that the slave has been silent for too long, or drips single bytes.
	expired(limit time.Duration) bool
	// due decides what to send next. If ok is false, nothing is due for idleMillis.
	due(nowMillis, heartbeatMillis int64, logEnd store.PhyOffset) (s SwitchSend, idleMillis int64, ok bool)
	// control queues the handshake or heartbeat that due asked for.
	control(s SwitchSend, nowMillis int64, logEnd store.PhyOffset)
	// frame queues the header of a frame of at most size bytes and returns the size it chose.
	frame(from store.PhyOffset, size int) int
	// sent records that n bytes of the log are about to be written.
	sent(n int, nowMillis int64)
	// linger reports whether to let more bytes gather after a turn that sent n.
	linger(live *Live, n, frame, budget int) bool
	// more tells that the log has more than was sent.
	more() bool
	// close ends the connection, once.
	close(why error)
}

// replicaConn is a master's connection with one slave, whatever they say to each other: a goroutine reads what the slave
// says, another one pushes the log. The bytes go from the files of the log to the socket by sendfile, or in one writev from
// their mappings, never through the heap.
type replicaConn struct {
	conn     net.Conn
	out      frameWriter
	log      MasterLog
	clock    clock.Clock
	live     func() *Live
	protocol masterProtocol

	mu   sync.Mutex // guards flow and the protocol's state
	flow flowBudget

	idle   atomic.Bool
	wakeup chan struct{}
	stop   chan struct{}
}

func (c *replicaConn) setUp(conn net.Conn, log MasterLog, clk clock.Clock, live func() *Live, protocol masterProtocol) {
	c.conn, c.log, c.clock, c.live, c.protocol = conn, log, clk, live, protocol
	c.wakeup, c.stop = make(chan struct{}, 1), make(chan struct{})
	c.out.conn = conn
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetNoDelay(true)
	}
}

// end is the part of close that is done once.
func (c *replicaConn) end() {
	close(c.stop)
	_ = c.conn.Close()
}

// wake tells the pushing goroutine that there is more. One atomic load while it is awake.
func (c *replicaConn) wake() {
	if c.idle.Load() && c.idle.CompareAndSwap(true, false) {
		c.wakeNow()
	}
}

func (c *replicaConn) wakeNow() {
	select {
	case c.wakeup <- struct{}{}:
	default:
	}
}

// refuse tells the slave why the connection ends, if it listens.
func (c *replicaConn) refuse(frame []byte) {
	_ = c.conn.SetWriteDeadline(time.Now().Add(time.Second))
	_, _ = c.conn.Write(frame)
}

// readReports takes what the slave says until the connection ends.
func (c *replicaConn) readReports() {
	buf := make([]byte, 4<<10)
	for {
		limit := c.live().HousekeepingInterval
		if err := c.conn.SetReadDeadline(time.Now().Add(limit)); err != nil {
			c.protocol.close(err)
			return
		}
		n, err := c.conn.Read(buf)
		if n > 0 {
			if err := c.protocol.received(buf[:n]); err != nil {
				c.protocol.close(err)
				return
			}
		}
		if errors.Is(err, os.ErrDeadlineExceeded) || err == nil && c.protocol.expired(limit) {
			err = errSilentSlave
		}
		if err != nil {
			c.protocol.close(err)
			return
		}
	}
}

// push sends the log and heartbeats until the connection ends.
func (c *replicaConn) push() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		sent, wait, err := c.turn()
		if err != nil {
			c.protocol.close(err)
			return
		}
		if sent && wait == 0 {
			select {
			case <-c.stop:
				return
			default:
				continue
			}
		}
		if !c.sleep(timer, sent, wait) {
			return
		}
	}
}

// turn sends what is due: the handshake, a heartbeat, or up to batchBytes of the log. If sent is true, the next turn
// follows after wait. Otherwise it follows when the log grows, and after wait at the latest.
func (c *replicaConn) turn() (sent bool, wait time.Duration, err error) {
	live, now, end := c.live(), clock.Steady(c.clock), c.log.MaxPhyOffset()
	what, idle, ok := c.protocol.due(now, live.HeartbeatInterval.Milliseconds(), end)
	if !ok {
		return false, time.Duration(idle) * time.Millisecond, nil
	}
	defer c.out.reset()
	if what.Handshake || what.Heartbeat {
		c.protocol.control(what, now, end)
		return true, 0, c.out.write()
	}
	c.mu.Lock()
	budget, frame := int(live.budgetNow(&c.flow, now)), live.frameBytes(int64(end-what.From))
	c.mu.Unlock()
	if budget <= 0 {
		return true, nextSecond(now), nil
	}
	n := c.gather(what.From, budget, frame)
	if n == 0 {
		if what.From < c.log.MinPhyOffset() {
			return false, 0, errLeftBehind
		}
		return true, holeWait, nil // the file is being deleted, or is lost
	}
	c.protocol.sent(n, now) // before the write, because the slave's report may arrive before the write returns
	c.mu.Lock()
	c.flow.count(now, n)
	c.mu.Unlock()
	if err := c.out.write(); err != nil {
		return false, 0, err
	}
	if c.protocol.linger(live, n, frame, budget) {
		return true, gatherTime, nil
	}
	return true, 0, nil
}

// gather queues frames of the log, starting at from, and returns the size of their bodies.
func (c *replicaConn) gather(from store.PhyOffset, budget, frame int) (n int) {
	for n < budget && c.out.room() {
		at := from + store.PhyOffset(n)
		seg, ok := c.log.ReadLog(at, min(frame, budget-n))
		if !ok {
			break
		}
		seg.Bytes = seg.Bytes[:c.protocol.frame(at, len(seg.Bytes))]
		c.out.body(seg)
		n += len(seg.Bytes)
	}
	return n
}

// sleep waits until there may be something to send; false at the end.
func (c *replicaConn) sleep(timer *time.Timer, sent bool, wait time.Duration) bool {
	if sent { // a moment for more to come, whoever wakes us
		timer.Reset(wait)
		select {
		case <-timer.C:
			return true
		case <-c.stop:
			return false
		}
	}
	c.idle.Store(true)
	if !c.protocol.more() {
		timer.Reset(wait)
		select {
		case <-c.wakeup:
		case <-timer.C:
		case <-c.stop:
			return false
		}
	}
	c.idle.Store(false)
	return true
}

// budgetNow is how many bytes may be sent in one turn.
func (l *Live) budgetNow(flow *flowBudget, nowMillis int64) int64 {
	if l.MaxBytesInSecond > 0 {
		return min(batchBytes, flow.left(nowMillis, l.MaxBytesInSecond))
	}
	return batchBytes
}

// nextSecond is how long a sender waits whose budget is spent.
func nextSecond(nowMillis int64) time.Duration {
	return time.Duration(1000-nowMillis%1000) * time.Millisecond
}

// connections are those of a master with its slaves. They are copied on change: who wakes them takes no lock. Changes are
// made under the lock of the service.
type connections[C interface {
	comparable
	wake()
	begun() bool
	close(why error)
}] struct {
	log MasterLog
	all atomic.Pointer[[]C]
}

// list is not to be changed.
func (t *connections[C]) list() []C {
	if all := t.all.Load(); all != nil {
		return *all
	}
	return nil
}

func (t *connections[C]) add(c C) {
	all := append(slices.Clone(t.list()), c)
	t.all.Store(&all)
	if len(all) == 1 {
		t.log.WatchLog(t.grew)
	}
}

// remove forgets a connection that ended.
func (t *connections[C]) remove(c C) {
	before := t.list()
	all := slices.DeleteFunc(slices.Clone(before), func(x C) bool { return x == c })
	t.all.Store(&all)
	if len(before) > 0 && len(all) == 0 {
		t.log.WatchLog(nil)
	}
}

// makeRoom closes the oldest connection that has not asked for the log, if all places are taken. Otherwise silent peers
// would keep the slaves out. The caller does not hold the lock of the service.
func (t *connections[C]) makeRoom() {
	if all := t.list(); len(all) >= MaxSlaves {
		if i := slices.IndexFunc(all, func(c C) bool { return !c.begun() }); i >= 0 {
			all[i].close(errDisplaced)
		}
	}
}

// grew wakes the senders that sleep.
func (t *connections[C]) grew() {
	for _, c := range t.list() {
		c.wake()
	}
}

// acceptSlaves gives connections to add until the listener is closed.
func acceptSlaves(l net.Listener, log *slog.Logger, add func(net.Conn)) {
	for {
		conn, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // as a rule clients have used up the descriptors, which passes
			log.Error("cannot accept a slave", "err", err)
			time.Sleep(redialInterval)
		default:
			add(conn)
		}
	}
}
