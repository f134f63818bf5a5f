package ha

import (
	"io"
	"net"
	"testing"
	"time"

	"skylark/internal/socket"

	"github.com/stretchr/testify/require"
)

// socketPair are both ends of a connection over loopback.
func socketPair(t *testing.T) (a, b net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	a, err = net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	b, err = l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = a.Close()
		_ = b.Close()
	})
	return a, b
}

func TestCloseEndsTheWaitsOfASocket(t *testing.T) {
	a, b := socketPair(t)
	s, ended := socket.New(b, true), make(chan error)
	out := frameWriter{sock: s, parts: []part{{bytes: make([]byte, 64<<20)}}}
	go func() {
		_, err := s.Read(make([]byte, 1), time.Hour)
		ended <- err
	}()
	go func() { ended <- out.write() }()
	_, err := io.CopyN(io.Discard, a, 16<<20) // the writer has waited, and gone on
	require.NoError(t, err)
	require.NoError(t, s.Close())
	require.Error(t, <-ended)
	require.Error(t, <-ended)
}
