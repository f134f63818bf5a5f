package group

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	brokerPort      = 10911
	replicationPort = 10912
	controllerPort  = 9878
	nameServerPort  = 9876
	// latency is the way of a byte over a healthy link.
	latency = 250 * time.Microsecond
	// forever is the delay of a cut link.
	forever = time.Hour
)

// linkFault delays what one machine sends to another. When it ends, what was held up arrives, as with TCP.
type linkFault struct {
	from, to *machine // nil: any
	port     uint16   // of the connection's server; 0: any
	delay    time.Duration
}

// network connects processes. Unlike reactor/mem it knows who owns each connection, and a fault also acts on
// the bytes that are under way. Its buffers have no limit, so a write never waits.
type network struct {
	mu        sync.Mutex // guards all connections, listeners and processes too
	faults    []linkFault
	listeners map[netip.AddrPort]*listener
	conns     map[*conn]struct{}
	changed   chan struct{} // closed and replaced when faults or processes change
	nextPort  uint16
	ignored   []byte        // see ignore
	unknown   [][]byte      // see garble
	perByte   time.Duration // what each byte of a log takes on its link
	machines  sync.Map      // by address
}

func newNetwork() *network {
	return &network{listeners: map[netip.AddrPort]*listener{}, conns: map[*conn]struct{}{},
		changed: make(chan struct{})}
}

// change runs f under the lock and has all who wait look again.
func (n *network) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	close(n.changed)
	n.changed = make(chan struct{})
	for c := range n.conns {
		c.wake()
	}
}

func (n *network) add(faults ...linkFault) {
	n.change(func() { n.faults = append(n.faults, faults...) })
}

func (n *network) heal() { n.change(func() { n.faults = nil }) }

// ignore loses the requests of one code that brokers make, as if they were stuck in an overloaded server's
// queue.
func (n *network) ignore(code int) {
	n.change(func() { n.ignored = fmt.Appendf(nil, `{"code":%d,`, code) })
}

// garble gives the requests of some codes others that no server knows, as if all ran an earlier release.
func (n *network) garble(codes ...int) {
	var unknown [][]byte
	for _, code := range codes {
		unknown = append(unknown, fmt.Appendf(nil, `{"code":%d,`, code))
	}
	n.change(func() { n.unknown = unknown })
}

// reset tears a machine's connections on one port, or with 0 on all, as a firewall does that has lost its
// state.
func (n *network) reset(m *machine, port uint16) {
	n.change(func() {
		for c := range n.conns {
			if c.owner.machine == m && (port == 0 || c.port == port) {
				c.torn, c.peer.torn = true, true
			}
		}
	})
}

func (n *network) delay(from, to *machine, port uint16) time.Duration {
	if from.observer || to.observer {
		return 0
	}
	d := latency
	for _, f := range n.faults {
		if (f.from == nil || f.from == from) && (f.to == nil || f.to == to) && (f.port == 0 || f.port == port) {
			d = max(d, f.delay)
		}
	}
	return d
}

// disconnect ends the sockets of a process that has died. What it has sent and what has not arrived yet is
// lost. The caller holds mu.
func (n *network) disconnect(p *process) {
	for addr, l := range n.listeners {
		if l.owner == p {
			delete(n.listeners, addr)
		}
	}
	for c := range n.conns {
		if c.owner == p {
			c.closeLocked()
		} else if c.peer.owner == p {
			late := time.Now().Add(-n.delay(p.machine, c.owner.machine, c.port))
			c.inbox = slices.DeleteFunc(c.inbox, func(s segment) bool { return s.data != nil && s.sent.After(late) })
		}
	}
}

// abandon closes the connections of a client so that the other ends do not notice.
func (n *network) abandon(p *process) {
	n.change(func() {
		for c := range n.conns {
			if c.owner == p && c.port == brokerPort {
				c.closed = true
				delete(n.conns, c)
				c.wake()
			}
		}
	})
}

// DialContext connects the process to addr. It waits for as long as the link is cut or the other machine has
// no power.
func (p *process) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	c, err := p.dial(ctx, addr)
	if r := p.machine.rig; err == nil && p.machine == r.clients && r.has(balanced) && c.(*conn).port == brokerPort {
		_, err = fmt.Fprintf(c, "PROXY TCP4 192.0.2.1 192.0.2.2 %d %d\r\n", c.(*conn).addr.Port(), brokerPort)
	}
	return c, err
}

func (p *process) dial(ctx context.Context, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	n, target, began := p.net, p.machine.rig.machineAt(to.Addr()), time.Now()
	for {
		n.mu.Lock()
		left := forever
		if target != nil && !target.dark && !p.paused {
			left = n.delay(p.machine, target, to.Port()) + n.delay(target, p.machine, to.Port()) - time.Since(began)
		}
		if p.dead || left <= 0 {
			defer n.mu.Unlock()
			return n.connect(p, to)
		}
		changed := n.changed
		n.mu.Unlock()
		select {
		case <-changed:
		case <-time.After(left):
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: "sim", Addr: net.TCPAddrFromAddrPort(to), Err: ctx.Err()}
		}
	}
}

func (n *network) connect(p *process, to netip.AddrPort) (net.Conn, error) {
	l := n.listeners[to]
	if l == nil || p.dead || len(l.backlog) == cap(l.backlog) {
		return nil, &net.OpError{Op: "dial", Net: "sim", Addr: net.TCPAddrFromAddrPort(to),
			Err: syscall.ECONNREFUSED}
	}
	n.nextPort++
	near := &conn{owner: p, port: to.Port(), addr: netip.AddrPortFrom(p.machine.ip, 1<<15|n.nextPort),
		signal: make(chan struct{}, 1)}
	far := &conn{owner: l.owner, port: to.Port(), addr: to, signal: make(chan struct{}, 1), peer: near}
	near.peer = far
	n.conns[near], n.conns[far] = struct{}{}, struct{}{}
	l.backlog <- far
	return near, nil
}

type listener struct {
	owner   *process
	addr    netip.AddrPort
	backlog chan *conn
	closed  chan struct{}
	once    sync.Once
}

func (p *process) listen(port uint16) net.Listener {
	l := &listener{owner: p, addr: netip.AddrPortFrom(p.machine.ip, port), backlog: make(chan *conn, 256),
		closed: make(chan struct{})}
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	p.net.listeners[l.addr] = l
	return l
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	n := l.owner.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[l.addr] == l {
		delete(n.listeners, l.addr)
	}
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

// segment is one write. Without data it is the end of the stream.
type segment struct {
	data []byte
	sent time.Time
	// held means that its writer was paused. It leaves when the writer goes on.
	held bool
}

// conn is one end of a connection. It has one reader at a time.
type conn struct {
	owner        *process
	peer         *conn
	addr         netip.AddrPort
	port         uint16 // of the server
	inbox        []segment
	deadline     time.Time
	closed, torn bool
	signal       chan struct{}
	alarm        *time.Timer // of the reader
}

func (c *conn) wake() {
	select {
	case c.signal <- struct{}{}:
	default:
	}
}

func (c *conn) Read(p []byte) (int, error) {
	for {
		n, wait, err := c.tryRead(p)
		if wait == 0 {
			return n, err
		}
		if wait >= forever/2 {
			<-c.signal
			continue
		}
		if c.alarm == nil {
			c.alarm = time.NewTimer(wait)
		}
		c.alarm.Reset(wait)
		select {
		case <-c.signal:
			c.alarm.Stop()
		case <-c.alarm.C:
		}
	}
}

// tryRead returns a result, or how long to wait if nothing changes.
func (c *conn) tryRead(p []byte) (n int, wait time.Duration, err error) {
	nw, from, now := c.owner.net, c.peer.owner, time.Now()
	nw.mu.Lock()
	defer nw.mu.Unlock()
	switch {
	case c.closed:
		return 0, 0, net.ErrClosed
	case c.owner.paused:
		return 0, forever, nil
	case !c.deadline.IsZero() && !c.deadline.After(now):
		return 0, 0, os.ErrDeadlineExceeded
	case c.torn:
		return 0, 0, syscall.ECONNRESET
	}
	wait = forever
	for delay := nw.delay(from.machine, c.owner.machine, c.port); len(c.inbox) > 0 && n < len(p); {
		s := &c.inbox[0]
		if s.held && from.paused || s.data == nil && from.machine.dark {
			break
		}
		if left := s.sent.Add(delay).Sub(now); left > 0 {
			wait = left
			break
		}
		if s.data == nil {
			err = io.EOF
			break
		}
		k := copy(p[n:], s.data)
		if n, s.data = n+k, s.data[k:]; len(s.data) == 0 {
			c.inbox = c.inbox[1:]
		}
	}
	switch {
	case n > 0:
		return n, 0, nil
	case err != nil:
		return 0, 0, err
	case !c.deadline.IsZero():
		wait = min(wait, c.deadline.Sub(now))
	}
	return 0, wait, nil
}

func (c *conn) Write(p []byte) (int, error) {
	c.owner.net.mu.Lock()
	defer c.owner.net.mu.Unlock()
	switch {
	case c.closed:
		return 0, net.ErrClosed
	case c.torn:
		return 0, syscall.ECONNRESET
	case c.owner.machine.port == brokerPort && c.owner.net.ignored != nil &&
		bytes.Contains(p, c.owner.net.ignored):
	case len(p) > 0:
		sent := slices.Clone(p)
		for _, code := range c.owner.net.unknown {
			sent = bytes.ReplaceAll(sent, code, slices.Concat(code[:len(code)-len("99,")], []byte("99,")))
		}
		c.send(sent)
	}
	return len(p), nil
}

func (c *conn) send(data []byte) {
	if to := c.peer; !to.closed {
		sent := time.Now()
		if n := len(to.inbox); n > 0 && c.port == replicationPort {
			last := to.inbox[n-1]
			sent = sent.Add(max(0, last.sent.Sub(sent)+time.Duration(len(last.data))*c.owner.net.perByte))
		}
		if to.inbox = append(to.inbox, segment{data, sent, c.owner.paused}); len(to.inbox) == 1 {
			to.wake()
		}
	}
}

func (c *conn) Close() error {
	c.owner.net.mu.Lock()
	defer c.owner.net.mu.Unlock()
	c.closeLocked()
	return nil
}

func (c *conn) closeLocked() {
	if !c.closed {
		c.send(nil)
		c.closed, c.inbox = true, nil
		delete(c.owner.net.conns, c)
		c.wake()
	}
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.owner.net.mu.Lock()
	defer c.owner.net.mu.Unlock()
	c.deadline = t
	c.wake()
	return nil
}

func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) LocalAddr() net.Addr              { return net.TCPAddrFromAddrPort(c.addr) }
func (c *conn) RemoteAddr() net.Addr             { return net.TCPAddrFromAddrPort(c.peer.addr) }
