//go:build unix

package gnet

import (
	"errors"
	"io"
	"net/netip"
	"sync"

	gn "github.com/panjf2000/gnet/v2"

	"skylark/reactor"
	"skylark/reactor/internal/conns"
)

type conn struct {
	conns.Socket

	eng *Engine

	// set once by the loop when it takes the connection, before anybody else sees it
	g        gn.Conn
	loop     *loop
	enrolled bool

	// of the loop
	in          reactor.Inbound
	opened      bool // OnOpen succeeded
	pausedBytes int  // received since the connection was paused
	throttled   bool // not read until the budget has room

	// guarded by Mu
	cond    sync.Cond // the last writer has returned
	armed   bool      // the drainer waits for the socket
	watched bool      // the drainer's epoll knows the descriptor
}

func newConn(e *Engine, remote, local netip.AddrPort) *conn {
	c := &conn{eng: e}
	c.Driver = c
	c.Init(e.table, &e.opts, remote, local)
	c.cond.L = &c.Mu
	c.in.Init(e.opts.MaxFrameBytes)
	return c
}

// ScheduleClose implements conns.Driver. The loop calls finish.
func (c *conn) ScheduleClose() { _ = c.g.Close() }

// ScheduleRead implements conns.Driver. Wake fails only when the loop has ended.
func (c *conn) ScheduleRead() { _ = c.g.Wake(nil) }

// finish is the end, on the loop; err is gnet's: nil when we closed, io.EOF when the peer did.
func (c *conn) finish(err error) {
	c.Mu.Lock()
	ours := c.Closing.Load()
	c.Closing.Store(true)
	if !ours && err != nil && !errors.Is(err, io.EOF) {
		c.Reason = conns.Broken(err)
	}
	c.Closed = true
	for c.Writing {
		c.cond.Wait()
	}
	reason, pending := c.Reason, c.Out.Size()
	if ours && !conns.IsBroken(reason) && !errors.Is(reason, reactor.ErrSlowReader) {
		c.WriteLast()
	}
	c.ReleaseLocked()
	c.eng.drain.forget(c)
	c.Mu.Unlock()
	held := c.in.Buffered()
	c.in.Release()
	c.ReleaseProxyHeader()
	c.Account().Close()
	c.eng.journal.Closed(c, conns.End{Reason: reason, PendingBytes: pending, HeldBytes: held})
	if c.opened {
		c.eng.guard.Close(c, reason)
	}
	c.eng.slots.Release()
	c.eng.table.Remove(c.ID())
}
