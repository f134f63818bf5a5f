//go:build unix

package gnet

import (
	"errors"
	"fmt"
	"io"

	gn "github.com/panjf2000/gnet/v2"

	"skylark/reactor"
)

// serve is one turn of the loop: p is what was read, empty after a wake-up.
func (c *conn) serve(p []byte) gn.Action {
	if len(p) > 0 {
		c.Touch()
	}
	var err error
	if !c.opened && !c.UsesTLS() && len(p) > 0 {
		if p, err = c.Sniff(p, c.eng.handshakes); err != nil {
			return c.closeNow(err)
		}
	}
	if !c.UsesTLS() {
		return c.serveFrames(p)
	}
	c.loop.plain, err = c.Decrypt(c.loop.plain[:0], p)
	if action := c.serveFrames(c.loop.plain); err == nil {
		return action
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return c.closeNow(err)
}

// serveFrames serves the frames that the plaintext p completes.
func (c *conn) serveFrames(p []byte) gn.Action {
	if !c.opened && len(p) > 0 {
		if err := c.eng.guard.Open(c); err != nil {
			return c.closeNow(err)
		}
		c.opened = true
	}
	lp := c.loop
	for {
		if c.Out.Paused() {
			return c.hold(p)
		}
		c.pausedBytes = 0
		frames, rest, err := c.in.Split(p, lp.frames[:0])
		p = rest
		if len(frames) > 0 {
			if perr := c.eng.guard.Frames(c, frames, &lp.out); perr != nil {
				err = perr
			}
			_ = c.SendResponses(&lp.out) // a closed connection is seen below
			clear(frames)                // they would keep a released buffer alive
		}
		if err != nil {
			return c.closeNow(err)
		}
		if c.Closing.Load() {
			return gn.Close
		}
		if len(frames) == 0 {
			return c.keep(p)
		}
	}
}

// closeNow ends the connection from the loop.
func (c *conn) closeNow(reason error) gn.Action {
	c.Mu.Lock()
	if !c.Closing.Load() {
		c.Closing.Store(true)
		c.Reason = reason
	}
	c.Mu.Unlock()
	return gn.Close
}

// hold keeps what a paused connection sends. It is still read, so there is a limit.
func (c *conn) hold(p []byte) gn.Action {
	if c.Closing.Load() {
		return gn.Close
	}
	if c.pausedBytes += len(p); c.pausedBytes > c.eng.opts.MaxPausedInboundBytes {
		return c.closeNow(fmt.Errorf("%w and keeps sending", reactor.ErrSlowReader))
	}
	return c.keep(p)
}

// keep holds p until the next turn, and stops or resumes reading as the budget says.
func (c *conn) keep(p []byte) gn.Action {
	c.in.Keep(p)
	wait, err := c.ChargeInput(&c.in)
	if err == nil && wait != c.throttled {
		c.throttled = wait
		err = c.loop.poller.setReadInterest(c.FD, !wait)
	}
	if err != nil {
		return c.closeNow(err)
	}
	return gn.None
}
