package ha

import (
	"cmp"
	"errors"
	"net"
	"os"
	"time"

	"skylark/reactor"
)

// silenceChecks is how often within haHousekeepingInterval a slave whose reports an event loop reads is checked for silence.
const silenceChecks = 8

// readReports takes what the slave says until the connection ends.
//
// After the handshake an event loop reads in its place, and completes the puts that waited. The loop is mostly awake anyway,
// while this goroutine has to be found by the scheduler for each report. It reads on when the loops stop, for the records
// that a broker writes last.
func (c *replicaConn) readReports() {
	var err error
	buf := make([]byte, 4<<10)
	for err == nil && !c.protocol.begun() {
		err = c.readOnce(buf)
	}
	if err == nil && c.sock.Bare() {
		err = c.readOnLoop()
	}
	for err == nil {
		err = c.readOnce(buf)
	}
	if c.refusal != nil {
		_ = c.sock.Write(c.refusal, time.Second) // it may not listen
	}
	c.protocol.close(err)
}

func (c *replicaConn) readOnce(buf []byte) error {
	limit := c.live().HousekeepingInterval
	n, err := c.sock.Read(buf, limit)
	if n > 0 {
		err = cmp.Or(c.take(buf[:n]), err)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) || err == nil && c.protocol.expired(limit) {
		return errSilentSlave
	}
	return err
}

// readOnLoop returns nil if the connection goes on without the loop.
func (c *replicaConn) readOnLoop() error {
	ended := make(chan error, 1)
	go func() { ended <- c.sock.ReadOnLoop(c.loops, c.take) }()
	for {
		limit := c.live().HousekeepingInterval
		select {
		case err := <-ended:
			return err
		case <-time.After(limit / silenceChecks):
			if c.protocol.expired(limit) {
				c.protocol.close(errSilentSlave)
			}
		}
	}
}

// take applies bytes of reports, and sends what was held for them.
func (c *replicaConn) take(b []byte) error {
	if err := c.protocol.received(b); err != nil {
		return err
	}
	c.reported()
	return nil
}

// loopsOf returns the event loops that come with a listener, or nil.
func loopsOf(l net.Listener) reactor.StreamReader {
	loops, _ := l.(reactor.StreamReader)
	return loops
}
