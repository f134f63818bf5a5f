//go:build unix

package conns

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"skylark/internal/tlsio"
	"skylark/reactor"
)

// flushPoll is how often a finished handshake looks whether a full socket has taken its last message.
const flushPoll = 5 * time.Millisecond

// tlsReader is the event loop's state of a TLS connection.
type tlsReader struct {
	transport transport
	buffers   tlsio.Buffers
	charged   int
	// busy stops reading while the handshake computes. That bounds its input, and keeps the end of the stream from
	// overtaking requests that arrived with the last handshake message.
	busy bool
}

// Sniff takes the first reads of a connection. It returns them without a PROXY protocol header, and starts a handshake if
// the next byte asks for one. An error ends the connection.
func (c *Socket) Sniff(p []byte, h *Handshakes) (rest []byte, err error) {
	if rest, err = c.StripProxyHeader(c, p, h); err != nil || len(rest) == 0 {
		return nil, err
	}
	return rest, c.sniffTLS(rest[0], h)
}

func (c *Socket) sniffTLS(first byte, h *Handshakes) error {
	switch {
	case first != TLSHandshakeByte && h.opts.RequireTLS:
		return reactor.ErrTLSRequired
	case first != TLSHandshakeByte:
		return nil
	case h.opts.TLS == nil:
		return reactor.ErrTLSDisabled
	}
	c.reader = &tlsReader{}
	t := &c.reader.transport
	t.socket, t.fed.L = c, &t.mu
	h.workers.Go(func() { c.handshake(h, t) })
	return nil
}

func (c *Socket) handshake(h *Handshakes, t *transport) {
	tc, err := h.Run(c, t)
	if err != nil {
		c.Close(err)
		return
	}
	c.Mu.Lock()
	defer c.Mu.Unlock()
	for c.BusyLocked() && !c.Closing.Load() && !c.account.Evicted() { // bounded by SlowReaderTimeout
		c.Mu.Unlock()
		time.Sleep(flushPoll)
		c.Mu.Lock()
	}
	if c.CheckOverflowLocked() != nil || c.Closing.Load() {
		return
	}
	c.SetTLS(tc)
	c.reader.buffers = tlsio.FindBuffers(tc)
	c.writer = &tlsWriter{socket: c, transport: t}
	t.mu.Lock()
	t.established = true
	t.mu.Unlock()
	c.Driver.ScheduleRead()
}

// UsesTLS reports whether input must pass through Decrypt. Only the event loop calls it.
func (c *Socket) UsesTLS() bool { return c.reader != nil }

// Decrypt consumes p and appends the plaintext that it completes to dst. The caller serves that plaintext before it acts on
// an error, which is io.EOF if the peer has closed in order.
func (c *Socket) Decrypt(dst, p []byte) ([]byte, error) {
	r := c.reader
	established, hungry, held := r.transport.feed(p)
	r.busy = !established && !hungry
	if !established {
		c.chargeReader(held)
		return dst, nil
	}
	r.buffers.Lend()
	for {
		dst = slices.Grow(dst, recordBytes)
		n, err := c.tls.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		if errors.Is(err, syscall.EAGAIN) {
			c.chargeReader(r.buffers.Reclaim())
			return dst, nil
		}
		if err != nil {
			return dst, err
		}
	}
}

func (c *Socket) chargeReader(held int) {
	c.account.Buffer(held - c.reader.charged)
	c.reader.charged = held
}

// ChargeInput is Conn.ChargeInput, and also asks to wait while a handshake computes.
func (c *Socket) ChargeInput(in *reactor.Inbound) (wait bool, err error) {
	wait, err = c.Conn.ChargeInput(in)
	return wait || c.reader != nil && c.reader.busy, err
}

// ReleaseLocked frees the output and the TLS state of a closed socket. It runs on the event loop, after the last write.
func (c *Socket) ReleaseLocked() {
	c.Out.Release()
	if c.reader != nil {
		c.reader.transport.abort()
		c.chargeReader(0)
	}
	if c.writer != nil {
		c.writer.keep(nil)
	}
}
