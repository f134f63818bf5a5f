package std

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"skylark/codec"
	"skylark/reactor"
	"skylark/reactor/internal/conns"
)

// maxReadBuffer is the most a connection's own read buffer takes: a TLS record is 16 KiB.
const maxReadBuffer = 32 << 10

// errPeerEnd is the reader's reason when the peer closed in order; the handler gets nil.
var errPeerEnd = errors.New("the peer closed")

// run is the reader.
func (c *conn) run(head []byte) {
	defer c.eng.readers.Done()
	reason := c.serve(head)
	if reason == errPeerEnd {
		reason = nil
	}
	c.finish(reason)
}

// serve reads until there is a reason to end.
func (c *conn) serve(head []byte) error {
	buf := make([]byte, min(c.eng.opts.ReadBufferBytes, maxReadBuffer))
	p, err := c.StripProxyHeader(c, head, c.eng.handshakes)
	for err == nil && len(p) == 0 {
		if p, err = c.read(buf); err == nil {
			p, err = c.StripProxyHeader(c, p, c.eng.handshakes)
		}
	}
	if err != nil {
		return err
	}
	if p[0] == conns.TLSHandshakeByte {
		if err = c.startTLS(p); err != nil {
			return err
		}
		if p, err = c.read(buf); err != nil {
			return err
		}
	} else if c.eng.opts.RequireTLS {
		return reactor.ErrTLSRequired
	}
	if err := c.eng.guard.Open(c); err != nil {
		return err
	}
	c.opened = true
	frames := make([]codec.Frame, 0, 16)
	for {
		c.Touch()
		if frames, err = c.turn(p, frames); err != nil {
			return err
		}
		if p, err = c.read(buf); err != nil {
			return err
		}
	}
}

// read returns what came, at least one byte, or why nothing will.
func (c *conn) read(buf []byte) ([]byte, error) {
	for {
		n, err := c.nc.Read(buf)
		switch {
		case n > 0:
			return buf[:n], nil // an error comes again with the next call
		case err == nil:
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return nil, errPeerEnd
		default:
			return nil, conns.Broken(err)
		}
	}
}

// turn serves the frames that p completes. scratch is reused for them.
func (c *conn) turn(p []byte, scratch []codec.Frame) ([]codec.Frame, error) {
	for {
		if c.Out.Paused() && !c.waitResumed() {
			return scratch, reactor.ErrClosed
		}
		frames, rest, err := c.in.Split(p, scratch[:0])
		scratch, p = frames, rest
		if len(frames) > 0 {
			if perr := c.handle(frames); perr != nil {
				return scratch, perr
			}
		}
		switch {
		case err != nil:
			return scratch, err
		case c.Closing.Load():
			return scratch, reactor.ErrClosed
		case len(frames) == 0:
			c.in.Keep(p)
			return scratch, c.waitForBudget()
		}
	}
}

// outboxes are shared, so that an idle connection does not keep the buffer of its largest response.
var outboxes = sync.Pool{New: func() any { return new(reactor.Outbox) }}

// handle passes frames to the handler and queues its responses.
func (c *conn) handle(frames []codec.Frame) error {
	out := outboxes.Get().(*reactor.Outbox)
	err := c.eng.guard.Frames(c, frames, out)
	_ = c.queue(out, nil, true) // the caller notices a closed connection
	out.Release()
	outboxes.Put(out)
	clear(frames) // they would keep a released buffer alive
	return err
}

// waitForBudget returns when the connection may be read again, or with the reason to end it.
func (c *conn) waitForBudget() error {
	for !c.Closing.Load() {
		if wait, err := c.ChargeInput(&c.in); !wait {
			return err
		}
		c.Mu.Lock()
		for !c.granted && !c.Closing.Load() {
			c.cond.Wait()
		}
		c.granted = false
		c.Mu.Unlock()
	}
	return reactor.ErrClosed
}

// waitResumed waits until the peer has read enough; false when the connection is closing.
func (c *conn) waitResumed() bool {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	for c.Out.Paused() && !c.Closing.Load() {
		c.cond.Wait()
	}
	return !c.Closing.Load()
}

// startTLS goes on with TLS; head is the beginning of the handshake.
func (c *conn) startTLS(head []byte) error {
	if c.eng.opts.TLS == nil {
		return reactor.ErrTLSDisabled
	}
	_ = c.raw.SetWriteDeadline(time.Now().Add(c.eng.opts.HandshakeTimeout)) // Close interrupts only reads
	tc, err := c.eng.handshakes.Run(c, &prefixed{Conn: c.raw, head: append([]byte(nil), head...)})
	if err != nil {
		return err
	}
	_ = c.raw.SetWriteDeadline(time.Time{})
	c.SetTLS(tc)
	c.nc = tc
	return nil
}

// prefixed is a connection of which head was read already.
type prefixed struct {
	net.Conn
	head []byte
}

func (p *prefixed) Read(b []byte) (int, error) {
	if len(p.head) > 0 {
		n := copy(b, p.head)
		p.head = p.head[n:]
		return n, nil
	}
	return p.Conn.Read(b)
}
