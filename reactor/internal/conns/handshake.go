package conns

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"time"

	"skylark/internal/budget"
	"skylark/reactor"
)

// handshakeBytes estimates the stack and state of one handshake for the budget.
const handshakeBytes = 32 << 10

var (
	errHandshakeTimeout  = errors.New("reactor: the TLS handshake took too long")
	errTooManyHandshakes = errors.New("reactor: too many unfinished TLS handshakes or PROXY protocol headers")
)

// Handshakes limits the TLS handshakes of an engine. When too many are unfinished it closes the oldest, so that peers
// that stall cannot lock others out.
type Handshakes struct {
	opts    *reactor.Options
	cpus    chan struct{} // one element for each handshake that is computing
	workers sync.WaitGroup

	mu      sync.Mutex
	pending list.List // of reactor.Conn, oldest first
}

// NewHandshakes returns a limiter that leaves half of the CPUs to established connections.
func NewHandshakes(o *reactor.Options) *Handshakes {
	return &Handshakes{opts: o, cpus: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
}

// Wait returns when the handshakes of Socket.Sniff have ended. Their connections must be closed.
func (h *Handshakes) Wait() { h.workers.Wait() }

// Run performs the handshake of c over transport, whose calls must fail once c is closed.
func (h *Handshakes) Run(c reactor.Conn, transport net.Conn) (_ net.Conn, err error) {
	defer h.leave(h.enter(c))
	timer := time.AfterFunc(h.opts.HandshakeTimeout, func() { c.Close(errHandshakeTimeout) })
	defer timer.Stop()

	m := &meteredConn{Conn: transport, cpus: h.cpus, account: budget.Of(c)}
	m.charge(handshakeBytes)
	m.acquire()
	defer func() {
		m.release()
		m.charge(-m.charged)
		m.done = true
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: TLS handshake: %v", reactor.ErrPanic, p)
		}
	}()
	tc := h.opts.TLS(m)
	if shaker, ok := tc.(interface{ HandshakeContext(context.Context) error }); ok {
		if err := shaker.HandshakeContext(context.Background()); err != nil {
			return nil, fmt.Errorf("reactor: TLS handshake: %w", err)
		}
	}
	return tc, nil
}

func (h *Handshakes) enter(c reactor.Conn) *list.Element {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pending.Len() >= h.opts.MaxHandshakes {
		h.pending.Remove(h.pending.Front()).(reactor.Conn).Close(errTooManyHandshakes)
	}
	return h.pending.PushBack(c)
}

func (h *Handshakes) leave(e *list.Element) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending.Remove(e)
}

// meteredConn gives up the CPU while a handshake waits for its peer, and charges what it reads to the budget.
type meteredConn struct {
	net.Conn
	cpus    chan struct{}
	account *budget.Account
	charged int
	done    bool // the handshake has ended, and calls pass through
}

func (m *meteredConn) acquire() { m.cpus <- struct{}{} }
func (m *meteredConn) release() { <-m.cpus }

func (m *meteredConn) charge(n int) {
	m.charged += n
	m.account.Buffer(n)
}

func (m *meteredConn) Read(p []byte) (int, error) {
	if m.done {
		return m.Conn.Read(p)
	}
	if m.account.Evicted() {
		return 0, budget.ErrExhausted
	}
	m.release()
	defer m.acquire()
	n, err := m.Conn.Read(p)
	m.charge(2 * n) // crypto/tls grows its buffers by doubling
	return n, err
}

func (m *meteredConn) Write(p []byte) (int, error) {
	if !m.done {
		m.release()
		defer m.acquire()
	}
	return m.Conn.Write(p)
}
