package grpcserver

import (
	"errors"
	"io"
	"os"
	"syscall"
	"time"

	"skylark/internal/proxyproto"
)

// peek waits until enough accepts the unread input, or the connection ends. It consumes nothing.
func (c *conn) peek(buf []byte, enough func([]byte) bool) error {
	return c.socket.Read(func(fd uintptr) bool {
		n, _, err := syscall.Recvfrom(int(fd), buf, syscall.MSG_PEEK) // the next read reports other errors
		return err != syscall.EAGAIN && (n <= 0 || enough(buf[:n]))
	})
}

// readProxyHeader consumes a PROXY protocol header, if there is one, and takes the client's address from it.
func (c *conn) readProxyHeader() (err error) {
	buf, n := make([]byte, proxyproto.MaxBytes), 0
	waitErr := c.peek(buf, func(b []byte) bool {
		c.remote, n, err = proxyproto.Accept(b, c.remote, c.s.o.TrustsProxy)
		return err != proxyproto.ErrIncomplete
	})
	if err != nil && errors.Is(waitErr, os.ErrDeadlineExceeded) {
		return proxyproto.Late()
	}
	if err = errors.Join(err, waitErr); err == nil {
		_, err = io.ReadFull(c.Conn, buf[:n])
	}
	return err
}

// logRefusal warns of a refused header, at most once a second. Other failed handshakes are routine.
func (c *conn) logRefusal(err error) {
	log := c.s.o.Log.Debug
	if now := time.Now().Unix(); errors.Is(err, proxyproto.ErrRefused) && c.s.lastHeaderWarning.Swap(now) != now {
		log = c.s.o.Log.Warn
	}
	log("connection refused", "remote", c.remote, "error", err)
}
