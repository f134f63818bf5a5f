package ha

import (
	"cmp"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/socket"
	"skylark/reactor"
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
	// received takes what the slave says. An error ends the connection. It does not wait once the slave has begun.
	received(b []byte) error
	// begun tells that the slave has asked for the log.
	begun() bool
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
	// awaited reports whether puts wait for slaves.
	awaited(live *Live) bool
	// position is where the next frame begins and what the slave has reported. The caller holds mu.
	position() (next, ack store.PhyOffset, begun bool)
	// close ends the connection, once.
	close(why error)
}

// replicaConn is a master's connection with one slave, whatever they say to each other. One goroutine reads what the slave
// says, unless an event loop does (see reports.go). Another one, the sender, pushes the log, unless those who append do that
// themselves (see direct.go). The bytes go from the files of the log to the socket by sendfile, or in one writev from their
// mappings. Only TLS takes them through the heap.
type replicaConn struct {
	sock     *socket.Socket
	remote   net.Addr
	loops    reactor.StreamReader
	refusal  []byte // the last frame for a slave whose report was refused; of whoever reads
	log      MasterLog
	clock    clock.Clock
	live     func() *Live
	protocol masterProtocol
	labels   *sync.RWMutex // see AutoSwitchHAService; read-locked while frames are made

	sending  sync.Mutex // held for a turn, by the sender even while the socket is full; before mu
	out      frameWriter
	check    backlogCheck
	caughtUp bool // the last bytes sent were the log's last, and the sender has not seen that yet

	mu     sync.Mutex // guards these and the protocol's state
	flow   flowBudget
	near   bool      // a report has come within nearRoundTrip
	sentAt time.Time // of the last frame, until then

	sender atomic.Int32 // senderBusy, senderDozing or senderAsleep
	wakeup chan struct{}
	stop   chan struct{}
}

// setUp takes conn over. loops may be nil.
func (c *replicaConn) setUp(conn net.Conn, loops reactor.StreamReader, log MasterLog, clk clock.Clock, live func() *Live,
	protocol masterProtocol) {
	c.remote, c.loops, c.log, c.clock, c.live, c.protocol = conn.RemoteAddr(), loops, log, clk, live, protocol
	c.wakeup, c.stop = make(chan struct{}, 1), make(chan struct{})
	c.labels, c.check = new(sync.RWMutex), newBacklogCheck(log)
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetNoDelay(true)
	}
	c.sock = socket.New(conn, loops != nil)
	c.out.sock = c.sock
}

// end is the part of close that is done once.
func (c *replicaConn) end() {
	close(c.stop)
	_ = c.sock.Close()
}

func (c *replicaConn) wakeNow() { chans.Notify(c.wakeup) }

// push sends the log and heartbeats until the connection ends.
func (c *replicaConn) push() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	defer c.dropUnsent()
	for {
		next, err := c.turn()
		if err != nil {
			c.protocol.close(err)
			return
		}
		if !c.rest(timer, next) {
			return
		}
	}
}

// pause is how the sender spends the time until its next turn.
type pause struct {
	state int32 // senderBusy: a growing log does not shorten it
	limit time.Duration
}

// turn is one turn of the sender. It waits while the socket is full.
func (c *replicaConn) turn() (next pause, err error) {
	c.sending.Lock()
	defer c.sending.Unlock()
	defer c.out.reset()
	live := c.live()
	if !c.out.pending() {
		c.labels.RLock()
		next, err = c.prepare(live)
		c.labels.RUnlock()
	}
	if err == nil && c.out.pending() {
		err = c.out.write()
	}
	if c.caughtUp && c.sock.Writer() != nil && c.protocol.awaited(live) && (next.state == senderAsleep || next.limit == 0) {
		next = pause{senderDozing, min(dozeTime, cmp.Or(next.limit, live.HeartbeatInterval))}
	}
	c.caughtUp = false
	return next, err
}

// prepare queues the handshake, a heartbeat, or up to batchBytes of the log. The caller holds sending and labels.
func (c *replicaConn) prepare(live *Live) (pause, error) {
	now, end := clock.Steady(c.clock), c.log.MaxPhyOffset()
	what, idle, ok := c.protocol.due(now, live.HeartbeatInterval.Milliseconds(), end)
	if !ok {
		return pause{senderAsleep, time.Duration(idle) * time.Millisecond}, nil
	}
	if what.Handshake || what.Heartbeat {
		c.protocol.control(what, now, end)
		return pause{}, nil
	}
	c.mu.Lock()
	budget, frame := int(live.budgetNow(&c.flow, now)), live.frameBytes(int64(end-what.From))
	c.mu.Unlock()
	if budget <= 0 {
		return pause{limit: nextSecond(now)}, nil
	}
	if budget = min(budget, c.check.sendable(what.From, c.stop)); budget == 0 {
		return pause{limit: gatherTime}, nil
	}
	n := c.gather(what.From, budget, frame)
	if n == 0 {
		if what.From < c.log.MinPhyOffset() {
			return pause{}, errLeftBehind
		}
		return pause{limit: holeWait}, nil // the file is being deleted, or is lost
	}
	c.protocol.sent(n, now) // before the write, because the slave's report may arrive before the write returns
	c.mu.Lock()
	if c.flow.count(now, n); !c.near {
		c.sentAt = c.clock.Now()
	}
	c.mu.Unlock()
	c.caughtUp = what.From+store.PhyOffset(n) >= end
	if c.protocol.linger(live, n, frame, budget) {
		return pause{limit: gatherTime}, nil
	}
	return pause{}, nil
}

// dropUnsent releases what a direct send has left for a sender that has ended.
func (c *replicaConn) dropUnsent() {
	c.sending.Lock()
	defer c.sending.Unlock()
	c.sender.Store(senderBusy)
	c.out.reset()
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

// rest waits for the sender's next turn; false at the end.
func (c *replicaConn) rest(timer *time.Timer, p pause) bool {
	if p == (pause{}) {
		return !chans.Closed(c.stop)
	}
	var wakeup chan struct{}
	if p.state != senderBusy {
		wakeup = c.wakeup
		c.sender.Store(p.state)
		defer c.sender.Store(senderBusy)
		c.wake() // for what has come since the turn began
	}
	timer.Reset(p.limit)
	select {
	case <-wakeup:
	case <-timer.C:
	case <-c.stop:
		return false
	}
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
