package forward

import (
	"skylark/client"
	"skylark/internal/protocol"
)

// maxPopLinks bounds the connections for pops. Further consumers share that of the other requests.
const maxPopLinks = 1024

// popLinkBufferBytes is the initial read buffer of each.
const popLinkBufferBytes = 4 << 10

// popLink carries the open pops of one client connection. Closing it is the only way to withdraw them from the new master,
// which would otherwise hide messages, or lock an ordered queue, for a consumer that has gone.
type popLink struct {
	client *client.Client
	pops   int
}

// lendLink gives a pop the link of its connection; mu is held.
func (g *Gate) lendLink(t *taken) {
	if g.o.PopLinks == nil || t.d.Oneway || !protocol.Is(t.cmd.Code, protocol.Hides) {
		return
	}
	link, last := g.busyLinks[t.d.Conn.ID()], len(g.idleLinks)-1
	switch {
	case link != nil:
	case last >= 0:
		link, g.idleLinks = g.idleLinks[last], g.idleLinks[:last]
	case len(g.busyLinks) < maxPopLinks:
		o := *g.o.PopLinks
		o.BufferBytes = popLinkBufferBytes
		link = &popLink{client: client.New(o)}
	default:
		return
	}
	link.pops++
	g.busyLinks[t.d.Conn.ID()], t.link = link, link
}

// returnLink notes that a request needs its link no longer; mu is held.
func (g *Gate) returnLink(t *taken) {
	link := t.link
	if t.link = nil; link == nil || g.busyLinks[t.d.Conn.ID()] != link {
		return
	}
	if link.pops--; link.pops == 0 {
		delete(g.busyLinks, t.d.Conn.ID())
		if g.idleLinks = append(g.idleLinks, link); g.state == off {
			g.closeIdleLinks()
		}
	}
}

// DropPops withdraws the pops of a connection that has closed. It does not wait.
func (g *Gate) DropPops(connID uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.dropLink(connID)
}

// dropLink closes a busy link, which fails its pops; mu is held.
func (g *Gate) dropLink(connID uint64) {
	if link := g.busyLinks[connID]; link != nil {
		delete(g.busyLinks, connID)
		g.closeLink(link)
	}
}

// closeIdleLinks is called with mu.
func (g *Gate) closeIdleLinks() {
	for _, link := range g.idleLinks {
		g.closeLink(link)
	}
	g.idleLinks = nil
}

// closeLink does not wait, though closing TLS can.
func (g *Gate) closeLink(link *popLink) {
	g.wg.Go(func() { _ = link.client.Close() }) // never fails
}
