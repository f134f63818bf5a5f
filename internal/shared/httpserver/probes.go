package httpserver

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
)

// errProbeAnswered ends the TLS handshake of a connection that has brought a plain probe instead.
var errProbeAnswered = errors.New("a probe without TLS was answered")

// probeListener lies below TLS, and answers the probes in plain HTTP. Whoever writes a probe, such as the Helm
// chart, may not see the file that turns TLS on.
type probeListener struct {
	net.Listener
	server *Server
}

func (l probeListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &probeConn{Conn: c, server: l.server}, nil
}

type probeConn struct {
	net.Conn
	server *Server
	begun  bool
}

// Read runs under the deadline of the handshake.
func (c *probeConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	first := !c.begun && n > 0
	if c.begun = c.begun || first; !first || p[0] != 'G' && p[0] != 'H' { // GET or HEAD; TLS begins with 0x16
		return n, err
	}
	r, err := http.ReadRequest(bufio.NewReader(io.MultiReader(bytes.NewReader(p[:n]), io.LimitReader(c.Conn, maxHeaderBytes))))
	if err != nil {
		return 0, err
	}
	status, text := http.StatusOK, "ok\n"
	switch path := r.URL.Path; {
	case path != "/healthz" && path != "/readyz" && path != "/masterz":
		status, text = http.StatusBadRequest, "this port speaks HTTPS\n"
	case path != "/healthz" && c.server.notReady(path) != nil:
		status, text = http.StatusServiceUnavailable, "not ready\n"
	}
	resp := http.Response{StatusCode: status, ProtoMajor: 1, ProtoMinor: 1, Request: r, Close: true,
		ContentLength: int64(len(text)), Body: io.NopCloser(strings.NewReader(text))}
	return 0, errors.Join(errProbeAnswered, resp.Write(c.Conn))
}

// withoutProbes is the server's error log without a line for each plain probe, or each handshake that a stop ends.
type withoutProbes struct{ log *log.Logger }

func (w withoutProbes) Write(line []byte) (int, error) {
	if !bytes.Contains(line, []byte(errProbeAnswered.Error())) && !bytes.Contains(line, []byte(context.Canceled.Error())) {
		w.log.Print(string(line))
	}
	return len(line), nil
}
