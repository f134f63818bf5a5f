//go:build unix

package conns

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"skylark/reactor"
)

// maxControlBytes bounds the alerts and key updates that wait for the next write.
const maxControlBytes = 4 << 10

var errTooManyKeyUpdates = errors.New("reactor: too many TLS key updates")

// transport is the net.Conn below crypto/tls. During the handshake, Read waits for the event loop and Write goes to the
// socket. Afterwards both only move bytes in memory and never wait.
type transport struct {
	socket *Socket

	mu          sync.Mutex // taken after socket.Mu
	fed         sync.Cond
	in, out     []byte
	hungry      bool // the handshake waits for input
	established bool
	collecting  bool // out is the buffer of a write in progress
	closed      bool
}

func (t *transport) Read(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.in) == 0 {
		t.in = nil
		if t.established {
			return 0, syscall.EAGAIN // crypto/tls resumes after a temporary error
		}
		t.hungry = true
		t.mu.Unlock()
		t.socket.ResumeReading()
		t.mu.Lock()
		for t.hungry && !t.closed {
			t.fed.Wait()
		}
	}
	if t.closed {
		return 0, net.ErrClosed
	}
	n := copy(p, t.in)
	t.in = t.in[n:]
	return n, nil
}

func (t *transport) Write(p []byte) (int, error) {
	t.mu.Lock()
	if !t.established {
		t.mu.Unlock()
		return len(p), t.socket.Send(p)
	}
	defer t.mu.Unlock()
	if !t.collecting && len(t.out) > maxControlBytes {
		return 0, errTooManyKeyUpdates
	}
	t.out = append(t.out, p...)
	return len(p), nil
}

// feed adds input. If the handshake is complete, the caller must read all of it before it reuses p. Otherwise p is copied,
// held is the memory of the copies, and hungry reports that the handshake has nothing to work on.
func (t *transport) feed(p []byte) (established, hungry bool, held int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.established && len(t.in) == 0 {
		t.in = p
	} else if len(p) > 0 {
		t.in, t.hungry = append(t.in, p...), false
		t.fed.Signal()
	}
	return t.established, t.hungry, cap(t.in)
}

// collect directs records into buf until take is called.
func (t *transport) collect(buf []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.out, t.collecting = append(buf, t.out...), true
}

// take removes and returns the records written so far.
func (t *transport) take() (records []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	records, t.out, t.collecting = t.out, nil, false
	return records
}

// abort ends a handshake that waits for input.
func (t *transport) abort() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.in, t.closed = nil, true
	t.fed.Signal()
}

func (t *transport) Close() error {
	t.socket.Close(reactor.ErrClosed)
	return nil
}

func (t *transport) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(t.socket.local) }
func (t *transport) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(t.socket.remote) }

// Deadlines are ignored: the engine enforces its own timeouts.
func (*transport) SetDeadline(time.Time) error      { return nil }
func (*transport) SetReadDeadline(time.Time) error  { return nil }
func (*transport) SetWriteDeadline(time.Time) error { return nil }
