//go:build iouring && linux

package uring

import "slices"

// lightReceiveBytes is the longest last receive of a connection that is presumed to have no backlog.
const lightReceiveBytes = 4 << 10

// starved holds the connections whose receive found no buffer. The kernel lets each receive empty its socket before the next
// one gets a buffer, so in a single line a small request would wait for the whole backlog of every other connection.
type starved struct {
	light, heavy []*conn
	heavyFirst   bool
}

func (s *starved) add(c *conn) {
	c.starved = true
	if c.light {
		s.light = append(s.light, c)
	} else {
		s.heavy = append(s.heavy, c)
	}
}

// retry submits receives for all light connections, and for as many heavy ones as there are buffers. The two lines take
// turns at going first.
func (s *starved) retry() {
	if len(s.light)+len(s.heavy) == 0 {
		return
	}
	n := min(len(s.heavy), receiveBuffers)
	lines := [2][]*conn{s.light, s.heavy[:n]}
	if s.heavyFirst = !s.heavyFirst; s.heavyFirst {
		slices.Reverse(lines[:])
	}
	for _, line := range lines {
		for _, c := range line {
			c.starved = false
			c.receive()
		}
	}
	s.light, s.heavy = slices.Delete(s.light, 0, len(s.light)), slices.Delete(s.heavy, 0, n)
}
