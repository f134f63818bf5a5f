package ha

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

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

func TestSocket(t *testing.T) {
	f := func(a, b net.Conn) {
		t.Helper()
		s, buf := newSocket(b), make([]byte, 3)
		go func() { _, _ = a.Write([]byte("hello")) }()
		for _, want := range []string{"hel", "lo"} {
			n, err := s.read(buf, testWait)
			require.NoError(t, err)
			require.Equal(t, want, string(buf[:n]))
		}
		n, err := s.read(buf, time.Millisecond)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Zero(t, n)

		long, wrote := bytes.Repeat([]byte("0123456"), 2<<20), make(chan error) // more than a socket takes at once
		go func() { wrote <- s.write(long, testWait) }()
		got, err := io.ReadAll(io.LimitReader(a, int64(len(long))))
		require.NoError(t, errors.Join(err, <-wrote))
		require.True(t, bytes.Equal(long, got))

		require.NoError(t, a.Close())
		_, err = s.read(buf, testWait)
		require.True(t, errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe), err)
		require.NoError(t, s.Close())
		require.Error(t, s.write(buf, testWait))
	}
	f(socketPair(t))
	f(net.Pipe())
}

// sniffed is a socket of which a listener has read the beginning.
type sniffed struct {
	*net.TCPConn
	all io.Reader
}

func (s sniffed) Read(p []byte) (int, error) { return s.all.Read(p) }

func TestSocketKeepsWhatWasReadAhead(t *testing.T) {
	a, b := socketPair(t)
	_, err := a.Write([]byte("y"))
	require.NoError(t, err)
	s, buf := newSocket(sniffed{b.(*net.TCPConn), io.MultiReader(bytes.NewReader([]byte("x")), b)}), make([]byte, 1)
	for _, want := range []string{"x", "y"} {
		_, err = s.read(buf, testWait)
		require.NoError(t, err)
		require.Equal(t, want, string(buf))
	}
}

func TestWriteToAFullSocketEnds(t *testing.T) {
	_, b := socketPair(t)
	s := newSocket(b)
	defer s.Close()
	require.ErrorIs(t, s.write(make([]byte, 64<<20), time.Millisecond), os.ErrDeadlineExceeded)
}

func TestCloseEndsTheWaitsOfASocket(t *testing.T) {
	a, b := socketPair(t)
	s, ended := newSocket(b), make(chan error)
	out := frameWriter{raw: s.writer(), parts: []part{{bytes: make([]byte, 64<<20)}}}
	go func() {
		_, err := s.read(make([]byte, 1), time.Hour)
		ended <- err
	}()
	go func() { ended <- out.write() }()
	_, err := io.CopyN(io.Discard, a, 16<<20) // the writer has waited, and gone on
	require.NoError(t, err)
	require.NoError(t, s.Close())
	require.Error(t, <-ended)
	require.Error(t, <-ended)
}
