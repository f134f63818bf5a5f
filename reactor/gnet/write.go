//go:build unix

package gnet

// Queued implements conns.Driver. The current writer or the drainer finds the bytes by itself.
func (c *conn) Queued() {}

// WriterDone implements conns.Driver. The loop waits in finish.
func (c *conn) WriterDone() { c.cond.Broadcast() }

// ScheduleWrite implements conns.Driver.
func (c *conn) ScheduleWrite() error {
	if c.armed {
		return nil
	}
	err := c.eng.drain.arm(c)
	c.armed = err == nil
	return err
}

// writable is called by the drainer: the socket has room, and is not watched any more.
func (c *conn) writable() {
	c.Mu.Lock()
	c.armed = false
	if c.Closed || c.Writing || c.Out.Empty() {
		c.Mu.Unlock()
		return
	}
	c.Writing = true
	_ = c.FinishWriteUnlock(0, false, nil) // errors close the connection
}
