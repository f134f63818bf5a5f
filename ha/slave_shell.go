package ha

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"skylark/internal/clock"
	"skylark/internal/socket"
)

// ClientState is where a slave is with its master (Java HAConnectionState).
type ClientState int32

// The states; the classic protocol has no handshake.
const (
	ClientReady     ClientState = 0 // not connected
	ClientHandshake ClientState = 1 // waits for its master's epochs
	ClientTransfer  ClientState = 2 // connected; what comes is compared or appended
)

var (
	errMoved        = errors.New("ha: the master is somewhere else now")
	errSilentMaster = errors.New("ha: the master has been silent for longer than haHousekeepingInterval")
)

// slaveProtocol is the part of a slave that differs between classic and controller-mode replication. Times
// are ms. Only the goroutine of the shell calls it.
type slaveProtocol interface {
	// begin prepares for a new connection and returns the first frame. known is the range of the master's
	// log, or nil.
	begin(nowMillis int64, known *Range) (first []byte, err error)
	// begun is called once that frame is sent.
	begun(address string)
	// received takes bytes from the master. An error ends the connection; with errAgain it is made again at
	// once.
	received(b []byte, nowMillis int64) error
	// due is a report to make now, if there is something new or it is time. It is good until the next call.
	due(nowMillis, heartbeatMillis int64) (frame []byte, ok bool, err error)
	// dispatch shows consumers what received has confirmed. It follows the report, for which producers wait.
	dispatch()
	// nextReport is when due is to be asked though nothing came.
	nextReport(live *Live) int64
	// expired tells that the master has been silent for too long.
	expired(nowMillis, housekeepingMillis int64) bool
}

// slaveShell is a slave's connection to its master, whatever they say to each other: one goroutine and a socket. It connects
// again after redialInterval, for as long as it runs, and follows a change of address at once.
type slaveShell struct {
	o        ClientOptions
	protocol slaveProtocol

	state  atomic.Int32
	readAt atomic.Int64
	wrote  atomic.Int64

	mu      sync.Mutex
	address string
	conn    *socket.Socket
	changed chan struct{} // closed and made anew with each change of the address
	flow    flowBudget

	failing string // what was logged last; the goroutine's own

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (c *slaveShell) setUp(o ClientOptions, protocol slaveProtocol) {
	c.o, c.protocol, c.changed = o, protocol, make(chan struct{})
	c.ctx, c.cancel = context.WithCancel(context.Background())
}

// Start begins to follow. The log must be a slave's (MessageStore.Follow).
func (c *slaveShell) Start() { c.running.Go(c.run) }

// move says where the master's HA port is, "" = nowhere for now. anew also ends a connection to the same address. The caller
// holds mu.
func (c *slaveShell) move(address string, anew bool) {
	if c.address == address && !anew {
		return
	}
	c.o.Slog.Info("master's HA address", "from", c.address, "to", address)
	c.address = address
	close(c.changed)
	c.changed = make(chan struct{})
	if c.conn != nil {
		_ = c.conn.Close()
	}
}

// Master is the address that SetMaster said.
func (c *slaveShell) Master() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.address
}

// State tells whether the client is connected.
func (c *slaveShell) State() ClientState { return ClientState(c.state.Load()) }

// Status is the state now.
func (c *slaveShell) Status() ClientStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	return ClientStatus{Activated: c.State() == ClientTransfer, Master: c.address, LastRead: c.readAt.Load(),
		LastWrite: c.wrote.Load(), BytesPerSecond: c.flow.perSecond(clock.Steady(c.o.Clock)), Max: c.o.Log.MaxPhyOffset()}
}

// Close ends the connection and waits for the goroutine.
func (c *slaveShell) Close() {
	c.cancel()
	c.mu.Lock()
	if c.conn != nil {
		_ = c.conn.Close()
	}
	c.mu.Unlock()
	c.running.Wait()
}

func (c *slaveShell) run() {
	for again := 0; c.ctx.Err() == nil; {
		c.mu.Lock()
		address, changed := c.address, c.changed
		c.mu.Unlock()
		if address != "" {
			err := c.follow(address)
			c.state.Store(int32(ClientReady))
			if c.ctx.Err() != nil {
				return
			}
			c.explain(address, err)
			if errors.Is(err, errAgain) && again < maxAgain {
				again++
				continue
			}
			again = 0
		}
		clock.Sleep(clock.System, redialInterval, changed, c.ctx.Done())
	}
}

// explain logs why a connection ended; the same reason once.
func (c *slaveShell) explain(address string, err error) {
	text := err.Error()
	if text == c.failing {
		return
	}
	c.failing = text
	c.o.Slog.Warn("not connected with the master", "remote", address, "err", err)
}

// masterRange asks for the ends of the master's log. It returns nil if the master does not answer in time.
func (c *slaveShell) masterRange() *Range {
	if c.o.MasterRange == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, dialTimeout)
	defer cancel()
	known, err := c.o.MasterRange(ctx)
	if err != nil {
		c.o.Slog.Debug("ends of the master's log unknown", "err", err)
	}
	return known
}

// follow runs one connection until it ends.
func (c *slaveShell) follow(address string) error {
	known := c.masterRange()
	ctx, cancel := context.WithTimeout(c.ctx, dialTimeout)
	defer cancel()
	conn, err := c.o.Dial(ctx, address)
	if err != nil {
		return fmt.Errorf("ha: connect: %w", err)
	}
	sock := socket.New(conn, true)
	defer sock.Close()
	c.mu.Lock()
	c.conn = sock
	moved := c.address != address
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		c.conn = nil
		c.mu.Unlock()
	}()
	if moved || c.ctx.Err() != nil {
		return errMoved
	}
	first, err := c.protocol.begin(clock.Steady(c.o.Clock), known)
	if err == nil {
		err = c.write(sock, first)
	}
	if err != nil {
		return err
	}
	c.protocol.begun(address)
	return c.transfer(sock)
}

// transfer reads until the connection ends. It reports once for all that a read has brought, and when it is time.
func (c *slaveShell) transfer(sock *socket.Socket) error {
	buf := make([]byte, readBytes)
	for {
		live := c.o.Live()
		wait := time.Duration(max(c.protocol.nextReport(live)-clock.Steady(c.o.Clock), 1)) * time.Millisecond
		n, err := sock.Read(buf, wait)
		now := clock.Steady(c.o.Clock)
		if n > 0 {
			c.readAt.Store(c.o.Clock.Millis())
			c.mu.Lock()
			c.flow.count(now, n)
			c.mu.Unlock()
			if err := c.protocol.received(buf[:n], now); err != nil {
				return err
			}
		}
		if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			err = c.report(sock)
		} else {
			err = fmt.Errorf("ha: read from the master: %w", err)
		}
		if c.protocol.dispatch(); err != nil {
			return err
		}
		if c.protocol.expired(now, live.HousekeepingInterval.Milliseconds()) {
			return errSilentMaster
		}
	}
}

// report tells the master what the slave has, if there is something to tell.
func (c *slaveShell) report(sock *socket.Socket) error {
	frame, ok, err := c.protocol.due(clock.Steady(c.o.Clock), c.o.Live().HeartbeatInterval.Milliseconds())
	if !ok {
		return err
	}
	return c.write(sock, frame)
}

// write sends a frame.
func (c *slaveShell) write(sock *socket.Socket, frame []byte) error {
	if err := sock.Write(frame, c.o.Live().HousekeepingInterval); err != nil {
		return fmt.Errorf("ha: report to the master: %w", err)
	}
	c.wrote.Store(c.o.Clock.Millis())
	return nil
}
