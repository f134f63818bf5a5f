package upstream

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/shared/liveness"
	"skylark/internal/shared/servertls"
)

// Nothing ends a connection to a host that hangs or has vanished, so requests would wait there until they time out.
// The proxy therefore probes its brokers, and closes all connections to one that is silent and has been replaced.
// Neither is enough alone: a slow master may still answer, and one that has handed over passes its requests on.
// It also leaves a master that answers but does not know or cannot reach its successor, because no message will reach
// the polls there.

const (
	probeInterval = 500 * time.Millisecond
	// silenceLimit is shorter than the time in which controllers replace a master.
	silenceLimit = 1500 * time.Millisecond
	// unassignedCode is a request that brokers refuse before they ask for a signature.
	unassignedCode = 32767
)

// peer is the address of a broker that is listed, or was and still answers.
type peer struct {
	name   string          // of the last broker that had the address; it, ctx and drop are guarded by peers.mu
	ctx    context.Context // ends when the peer is dropped
	drop   context.CancelFunc
	health atomic.Pointer[health]
}

// disconnect ends the peer's current connections. The caller holds peers.mu.
func (p *peer) disconnect() {
	p.drop()
	p.ctx, p.drop = context.WithCancel(context.Background())
}

// health is the outcome of a peer's probes.
type health struct {
	served  time.Time // when the last probe began that found it serving
	epoch   int64     // see liveness.MasterEpoch
	silent  bool
	failure error // of the last probe, or why the broker does not serve
}

type peers struct {
	mu     sync.Mutex
	byAddr map[string]*peer
}

func (ps *peers) get(addr string) *peer {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.byAddr[addr]
}

// healthOf begins to probe an address that is new.
func (c *Cluster) healthOf(name, addr string) *health {
	c.peers.mu.Lock()
	defer c.peers.mu.Unlock()
	p := c.peers.byAddr[addr]
	if p == nil {
		p = &peer{name: strings.Clone(name)}
		p.ctx, p.drop = context.WithCancel(context.Background())
		p.health.Store(&health{failure: errors.New("it has not answered yet")})
		c.peers.byAddr[addr] = p
		go c.probe(addr, p)
	}
	return p.health.Load()
}

// dropReplaced closes the connections to the silent peers that d does not use. Those that a name server still lists stay
// known as silent.
func (c *Cluster) dropReplaced(d directory, listed map[string]bool) {
	users := map[string]string{}
	for name, b := range d {
		users[b.addr] = name
	}
	c.peers.mu.Lock()
	defer c.peers.mu.Unlock()
	for addr, p := range c.peers.byAddr {
		if p.name = cmp.Or(users[addr], p.name); users[addr] != "" || !p.health.Load().silent {
			continue
		}
		if p.disconnect(); !listed[addr] {
			delete(c.peers.byAddr, addr)
		}
	}
}

// successorEpoch returns the epoch of the master of a peer's group if that is not at its addr, or else 0.
func (c *Cluster) successorEpoch(p *peer, addr string) int64 {
	c.peers.mu.Lock()
	name := p.name
	c.peers.mu.Unlock()
	b := (*c.brokers.Load())[name]
	if !b.master || b.addr == addr {
		return 0
	}
	return max(b.epoch, c.healthOf(name, b.addr).epoch)
}

// probe has a connection of its own, on which no other request can delay it.
func (c *Cluster) probe(addr string, p *peer) {
	o := c.ClientOptions()
	o.Dialer, o.Credentials, o.BufferBytes, o.Log = c.o.Dialer, c.Access.Credentials(), 512, slog.New(slog.DiscardHandler)
	prober := client.New(o)
	defer prober.Close()
	for code, heard := codec.ReqCheckClientConfig, time.Now(); c.ctx.Err() == nil && c.peers.get(addr) == p; {
		req, h, began := codec.NewRequest(code), *p.health.Load(), time.Now()
		successor := c.successorEpoch(p, addr)
		req.SetBool(liveness.NotServing, true)
		req.Body = []byte("{}")
		ctx, cancel := context.WithTimeout(c.ctx, silenceLimit)
		resp, err := prober.Call(ctx, addr, req)
		cancel()
		if h.failure, h.silent = err, err != nil && time.Since(heard) >= silenceLimit; err == nil {
			if heard = time.Now(); resp.Get(liveness.NotServing) != "" {
				h.failure = errors.New(resp.Get(liveness.NotServing))
			} else {
				h.served = began
			}
			h.epoch, _ = strconv.ParseInt(resp.Get(liveness.MasterEpoch), 10, 64) // 0 if absent
			if h.epoch < successor && (h.epoch > 0 || resp.Get(liveness.CutOff) != "") {
				c.peers.mu.Lock()
				p.disconnect()
				c.peers.mu.Unlock()
			}
			if o.Credentials.AccessKey == "" && (resp.Code == codec.RespNoPermission || resp.Code == codec.RespSystemError) {
				code = unassignedCode // more denials would fill the broker's audit log
			}
		}
		p.health.Store(&h)
		clock.Sleep(clock.System, probeInterval, nil, c.ctx.Done())
	}
}

// Dial connects to a server. The caller has to reset the connection when life ends, because the peer is dropped then.
func (c *Cluster) Dial(ctx context.Context, addr string) (_ net.Conn, life context.Context, _ error) {
	c.peers.mu.Lock()
	life = context.Background() // of a name server
	if p := c.peers.byAddr[addr]; p != nil {
		life = p.ctx
	}
	c.peers.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(max(c.ClientOptions().ConnectTimeout, 0), client.DefaultConnectTimeout))
	defer cancel()
	defer context.AfterFunc(life, cancel)()
	dialer, err := c.dialerFor(ctx, addr)
	if err != nil {
		return nil, life, err
	}
	nc, err := dialer.DialContext(ctx, "tcp", addr)
	return nc, life, err
}

// dial makes a connection that ends when its peer is dropped.
func (c *Cluster) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	nc, life, err := c.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn := &peerConn{Conn: nc, tokens: servertls.TakesTokens(nc)}
	conn.release = context.AfterFunc(life, conn.reset)
	return conn, nil
}

type peerConn struct {
	net.Conn
	release func() bool
	tokens  bool
}

// TakesTokens is servertls.TakesTokens for a connection that was made with ClientOptions.
func TakesTokens(conn *client.Conn) bool {
	peer, ok := conn.NetConn().(*peerConn)
	return ok && peer.tokens
}

// NetConn returns the connection beneath TLS.
func (c *peerConn) NetConn() net.Conn {
	if secure, ok := c.Conn.(interface{ NetConn() net.Conn }); ok {
		return secure.NetConn()
	}
	return c.Conn
}

// reset also discards what has not left yet, which would reach the broker long after its client has sent it elsewhere.
func (c *peerConn) reset() {
	if tcp, ok := c.NetConn().(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // both fail only if it is closed already
	}
	_ = c.NetConn().Close()
}

// Close implements net.Conn.
func (c *peerConn) Close() error {
	c.release()
	return c.Conn.Close()
}
