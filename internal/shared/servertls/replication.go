package servertls

import (
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"skylark/internal/tlsio"
	"skylark/reactor"
)

const (
	// maxPendingReplicas bounds the connections that are not admitted yet; one more closes the oldest.
	maxPendingReplicas = 128
	// handshakeRecord is the first byte of TLS. Both replication protocols begin with 0.
	handshakeRecord = 0x16
)

var errPlainReplica = errors.New("no TLS handshake, but tls.cluster.mode=require")

// ReplicationListener returns a listener that yields only the connections of l that tls.cluster.mode admits, after their
// handshakes. It takes over l.
func (t *TLS) ReplicationListener(l net.Listener) net.Listener {
	if t.settings.cluster == clusterOff {
		return l
	}
	r := &replicaListener{Listener: l, tls: t, admitted: make(chan net.Conn), failures: make(chan error),
		closing: make(chan struct{})}
	r.workers.Go(r.run)
	return r
}

type replicaListener struct {
	net.Listener
	tls      *TLS
	admitted chan net.Conn
	failures chan error
	closing  chan struct{}
	once     sync.Once
	workers  sync.WaitGroup
	gate     logGate

	mu      sync.Mutex
	pending []net.Conn // oldest first
}

func (l *replicaListener) Accept() (net.Conn, error) {
	select {
	case nc := <-l.admitted:
		return nc, nil
	case err := <-l.failures:
		return nil, err
	case <-l.closing:
		return nil, net.ErrClosed
	}
}

func (l *replicaListener) Close() error {
	l.once.Do(func() { close(l.closing) })
	err := l.Listener.Close()
	l.workers.Wait()
	return err
}

func (l *replicaListener) run() {
	defer l.trim(0)
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			select {
			case l.failures <- err: // the caller of Accept sets the pace of retries
				continue
			case <-l.closing:
				return
			}
		}
		l.mu.Lock()
		l.pending = append(l.pending, nc)
		l.mu.Unlock()
		l.trim(maxPendingReplicas)
		l.workers.Go(func() { l.admit(nc) })
	}
}

// trim closes the oldest pending connections until n are left.
func (l *replicaListener) trim(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.pending) > n {
		_ = l.pending[0].Close()
		l.pending = slices.Delete(l.pending, 0, 1)
	}
}

func (l *replicaListener) admit(raw net.Conn) {
	_ = raw.SetDeadline(time.Now().Add(reactor.DefaultHandshakeTimeout)) // if this fails, so does the read
	nc, err := l.handshake(raw)
	_ = raw.SetDeadline(time.Time{})
	l.mu.Lock()
	l.pending = slices.DeleteFunc(l.pending, func(c net.Conn) bool { return c == raw })
	l.mu.Unlock()
	if err == nil {
		select {
		case l.admitted <- nc:
			return
		case <-l.closing:
		}
	} else if !errors.Is(err, io.EOF) && l.gate.allow() {
		l.tls.log.Warn("replication connection refused", "remote", raw.RemoteAddr(), "error", err)
	}
	_ = raw.Close()
}

func (l *replicaListener) handshake(raw net.Conn) (net.Conn, error) {
	nc := &sniffedConn{Conn: raw, head: make([]byte, 1)}
	if _, err := io.ReadFull(raw, nc.head); err != nil {
		return nil, err
	}
	if nc.head[0] == handshakeRecord {
		tc := tlsio.Server(raw, nc.head, l.tls.current().cluster)
		return tc, tc.Handshake()
	}
	if l.tls.RequiresMembers() {
		return nil, errPlainReplica
	}
	if socket, ok := raw.(syscall.Conn); ok {
		return sniffedSocket{nc, socket}, nil
	}
	return nc, nil
}

// sniffedConn is a connection whose head was read already.
type sniffedConn struct {
	net.Conn
	head []byte
}

func (c *sniffedConn) Read(p []byte) (int, error) {
	if len(c.head) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.head)
	c.head = c.head[n:]
	return n, nil
}

// sniffedSocket exposes the descriptor, so that a plain replica keeps its zero-copy writes.
type sniffedSocket struct {
	*sniffedConn
	syscall.Conn
}
