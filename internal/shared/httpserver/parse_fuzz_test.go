package httpserver

import (
	"bytes"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// scriptedConn reads a request and keeps the response.
type scriptedConn struct {
	net.Conn
	in  io.Reader
	out bytes.Buffer
}

func (c *scriptedConn) Read(p []byte) (int, error)  { return c.in.Read(p) }
func (c *scriptedConn) Write(p []byte) (int, error) { return c.out.Write(p) }

// Bytes reach TLS unchanged and unanswered, or not at all.
func FuzzProbe(f *testing.F) {
	f.Add([]byte("GET /readyz HTTP/1.1\r\nHost: a\r\n\r\n"))
	f.Add([]byte("\x16GET"))
	f.Fuzz(func(t *testing.T, data []byte) {
		c := &scriptedConn{in: bytes.NewReader(data)}
		if passed, _ := io.ReadAll(&probeConn{Conn: c, server: new(Server)}); len(passed) > 0 {
			require.Equal(t, data, passed)
			require.Zero(t, c.out.Len())
		}
	})
}
