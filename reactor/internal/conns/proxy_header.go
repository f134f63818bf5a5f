package conns

import (
	"bytes"
	"time"

	"skylark/internal/proxyproto"
	"skylark/reactor"
)

// partialHeader is the start of a PROXY protocol header. It has the limits of a TLS handshake.
type partialHeader struct {
	held []byte
	stop func()
}

// StripProxyHeader takes each read before OnOpen, and returns what follows the PROXY protocol header. That is all of the
// input if there is none, and nothing while it is incomplete. self embeds c. An error ends the connection.
func (c *Conn) StripProxyHeader(self reactor.Conn, p []byte, h *Handshakes) ([]byte, error) {
	if c.pastHeader || len(p) == 0 {
		return p, nil
	}
	if c.header != nil {
		c.header.held = append(c.header.held, p...)
		p = c.header.held
	}
	client, n, err := proxyproto.Accept(p, c.remote, h.opts.TrustsProxy)
	if err != proxyproto.ErrIncomplete {
		c.ReleaseProxyHeader()
		c.remote, c.pastHeader = client, true
		return p[n:], err
	}
	if c.header == nil {
		place := h.enter(self)
		timer := time.AfterFunc(h.opts.HandshakeTimeout, func() { self.Close(proxyproto.Late()) })
		c.header = &partialHeader{bytes.Clone(p), func() {
			timer.Stop()
			h.leave(place)
		}}
	}
	return nil, nil
}

// ReleaseProxyHeader forgets an incomplete header. The connection's reader calls it at the end, without holding Mu.
func (c *Conn) ReleaseProxyHeader() {
	if c.header != nil {
		c.header.stop()
		c.header = nil
	}
}
