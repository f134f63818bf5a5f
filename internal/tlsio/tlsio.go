// Package tlsio is TLS for connections that do their own I/O after the handshake.
//
// crypto/tls makes a system call for each record of 16 KiB, and returns one record from each read. A detached Conn only
// encrypts and decrypts in memory, so that a whole batch takes one system call, which an event loop may make.
package tlsio

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"syscall"
)

// RecordBytes is the most plaintext in a record.
const RecordBytes = 16 << 10

// maxControlBytes bounds the alerts and key updates that wait for the next Seal.
const maxControlBytes = 4 << 10

var errTooManyKeyUpdates = errors.New("tls: too many key updates")

// Conn is an ordinary TLS connection until Detach.
type Conn struct {
	*tls.Conn
	below   transport
	buffers Buffers
	sealing sync.Mutex
}

// Client returns the client's side of TLS on nc.
func Client(nc net.Conn, cfg *tls.Config) *Conn { return wrap(tls.Client, nc, nil, cfg) }

// Server returns the server's side of TLS on nc, from which head has been read already.
func Server(nc net.Conn, head []byte, cfg *tls.Config) *Conn { return wrap(tls.Server, nc, head, cfg) }

func wrap(side func(net.Conn, *tls.Config) *tls.Conn, nc net.Conn, head []byte, cfg *tls.Config) *Conn {
	c := &Conn{below: transport{Conn: nc, in: head}}
	c.Conn = side(&c.below, cfg)
	return c
}

// NetConn returns the connection beneath TLS.
func (c *Conn) NetConn() net.Conn { return c.below.Conn }

// Close omits the closing alert, which can wait for seconds on a dead link. Frames carry their length, so the peer
// notices a truncation without it.
func (c *Conn) Close() error { return c.below.Close() }

// Detach follows the handshake, and returns the connection beneath TLS. From then on, Seal, Feed and Open take the place of
// Write and Read. Open may have plaintext before the first Feed.
func (c *Conn) Detach() net.Conn {
	c.below.detached, c.buffers = true, FindBuffers(c.Conn)
	return c.below.Conn
}

// Seal appends plaintext to dst as records. The results must be sent in the order of the calls.
func (c *Conn) Seal(dst, plaintext []byte) ([]byte, error) {
	c.sealing.Lock()
	defer c.sealing.Unlock()
	t := &c.below
	t.mu.Lock()
	t.out, t.collecting = append(dst, t.out...), true
	t.mu.Unlock()
	_, err := c.Write(plaintext)
	t.mu.Lock()
	defer t.mu.Unlock()
	dst, t.out, t.collecting = t.out, nil, false
	return dst, err
}

// Feed lends the next bytes from the peer to Open. The last call of Open must have left room in its buffer.
func (c *Conn) Feed(ciphertext []byte) { c.below.in = ciphertext }

// Open decrypts into buf. If n is less than its length, the input is used up. The n bytes count even with an error.
func (c *Conn) Open(buf []byte) (n int, err error) {
	c.buffers.Lend()
	for n < len(buf) && err == nil {
		var m int
		m, err = c.Read(buf[n:])
		n += m
	}
	if errors.Is(err, syscall.EAGAIN) {
		c.buffers.Reclaim()
		return n, nil
	}
	return n, err
}

// transport is the connection that crypto/tls sees.
type transport struct {
	net.Conn
	detached bool
	in       []byte

	mu         sync.Mutex // the reader writes too, to answer a key update
	out        []byte
	collecting bool // out is the buffer of a Seal
}

func (t *transport) Read(p []byte) (int, error) {
	if len(t.in) > 0 {
		n := copy(p, t.in)
		t.in = t.in[n:]
		return n, nil
	}
	if t.in = nil; t.detached {
		return 0, syscall.EAGAIN // crypto/tls resumes after a temporary error
	}
	return t.Conn.Read(p)
}

func (t *transport) Write(p []byte) (int, error) {
	if !t.detached {
		return t.Conn.Write(p)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.collecting && len(t.out) > maxControlBytes {
		return 0, errTooManyKeyUpdates
	}
	t.out = append(t.out, p...)
	return len(p), nil
}
