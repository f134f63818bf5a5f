package grpcserver

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/mem"

	"skylark/internal/budget"
	"skylark/internal/shared/access"
)

const (
	// tlsHandshakeRecord is the first byte that a TLS client sends.
	tlsHandshakeRecord = 0x16
	// maxArrivingSends bounds the sends of one connection that are read at the same time. A client interleaves its requests,
	// so without it many large ones would fill the budget before the first is complete.
	maxArrivingSends = 8
)

// acceptor admits connections, and serves TLS and plain text on one port.
type acceptor struct {
	credentials.TransportCredentials
	s *Server
}

// ServerHandshake implements credentials.TransportCredentials.
func (a acceptor) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	s, remote := a.s, raw.RemoteAddr().(*net.TCPAddr).AddrPort()
	c := &conn{Conn: raw, s: s, remote: netip.AddrPortFrom(remote.Addr().Unmap(), remote.Port()),
		arriving: make(chan struct{}, maxArrivingSends)}
	c.meter.open(s.o.Budget, raw, s.maxMessageBytes())
	c.onFirstFrame = context.AfterFunc(s.draining, func() { _ = raw.Close() }) // grpc-go would wait for the handshake
	if err := c.handshake(); err != nil {
		c.logRefusal(err)
		_ = c.Close()
		return nil, nil, err
	}
	return c, c, nil
}

// conn is a client's connection, above TLS. Handlers get it as the peer's AuthInfo.
type conn struct {
	net.Conn
	meter
	s        *Server
	remote   netip.AddrPort
	socket   syscall.RawConn
	tlsInput []byte // nil for plain text
	arriving chan struct{}
	users    access.Connection
}

func (c *conn) handshake() (err error) {
	if n, limit := c.s.connections.Add(1), int64(c.s.o.Config.Own().MaxConnections); limit > 0 && n > limit {
		return fmt.Errorf("maxConnections is %d", limit)
	}
	if c.socket, err = c.Conn.(syscall.Conn).SyscallConn(); err != nil {
		return err
	}
	if err := c.readProxyHeader(); err != nil {
		return err
	}
	var first [1]byte
	if err := c.peek(first[:], func([]byte) bool { return true }); err != nil {
		return err
	}
	secure := first[0] == tlsHandshakeRecord
	upgraded, err := c.s.o.TLS.AcceptHTTP2(c.Conn, secure)
	if err == nil && secure {
		c.Conn, c.tlsInput = upgraded, make([]byte, 1<<10)
	}
	return err
}

// AuthType implements credentials.AuthInfo.
func (c *conn) AuthType() string { return "skylark" }

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received(p[:n])
	return n, err
}

// ReadOnReady is what grpc-go prefers to Read. It takes a buffer only once there is input, so idle connections hold none.
func (c *conn) ReadOnReady(size int, pool mem.BufferPool) (buf *[]byte, n int, err error) {
	if c.tlsInput != nil { // TLS buffers whole records, so small reads cost no system calls
		if n, err = c.Read(c.tlsInput[:min(size, len(c.tlsInput))]); n == 0 {
			return nil, 0, err
		}
		buf = pool.Get(size)
		return buf, copy(*buf, c.tlsInput[:n]), nil
	}
	var r struct {
		buf *[]byte
		n   int
		err error
	}
	err = c.socket.Read(func(fd uintptr) bool {
		r.buf = pool.Get(size)
		for r.err = syscall.EINTR; r.err == syscall.EINTR; {
			r.n, r.err = syscall.Read(int(fd), *r.buf)
		}
		if r.n <= 0 {
			pool.Put(r.buf)
			r.buf = nil
		}
		return r.err != syscall.EAGAIN
	})
	if r.buf == nil {
		return nil, 0, cmp.Or(err, r.err, io.EOF)
	}
	c.received((*r.buf)[:r.n])
	return r.buf, r.n, nil
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	c.sending(p)
	return c.Conn.Write(p)
}

// Close implements net.Conn.
func (c *conn) Close() error {
	if c.meter.close() {
		c.s.connections.Add(-1)
		c.users.Close()
		if c.account.Evicted() {
			c.s.o.Log.Warn("connection closed", "remote", c.remote, "reason", budget.ErrExhausted)
		}
	}
	return c.Conn.Close()
}
