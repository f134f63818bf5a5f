//go:build iouring && linux

package uring

import (
	"net/netip"
	"sync/atomic"

	"skylark/reactor"
	"skylark/reactor/internal/conns"
)

type conn struct {
	conns.Socket

	eng     *Engine
	lp      *loop
	posted  atomic.Bool // in the loop's mail
	resumed atomic.Bool // the loop is to serve what was held back

	// of the loop
	slot       uint32 // 0 = the loop does not know it yet
	inflight   int    // requests in the ring that name the descriptor
	receiving  bool   // a receive is in the ring
	cancelling bool   // its cancellation is
	finishing  bool
	ours       bool // we end it, not the peer
	starved    bool // in the loop's line for a receive buffer
	light      bool // its last receive was small
	throttled  bool // not read until the budget has room
	opened     bool // OnOpen succeeded
	in         reactor.Inbound
	held       int // bytes received since the connection was paused

	// guarded by Mu
	inline bool // the ring writes a response, until the loop sees its completion
}

func newConn(e *Engine, fd int, remote, local netip.AddrPort) *conn {
	c := &conn{eng: e}
	c.FD, c.Driver = fd, c
	c.Init(e.table, &e.opts, remote, local)
	c.in.Init(e.opts.MaxFrameBytes)
	c.OpenAccount(e.opts.Budget, c)
	return c
}

// ScheduleClose implements conns.Driver. The loop calls finish.
func (c *conn) ScheduleClose() { c.lp.post(c) }

// ScheduleRead implements conns.Driver.
func (c *conn) ScheduleRead() {
	c.resumed.Store(true)
	c.lp.post(c)
}
