package socket

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"skylark/internal/testkit/testcert"
	"skylark/internal/tlsio"

	"github.com/stretchr/testify/require"
)

const testWait = time.Minute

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

// tlsPair is socketPair with crypto/tls at one end.
func tlsPair(t *testing.T) (a, b net.Conn) {
	a, b = socketPair(t)
	server := tls.Server(a, &tls.Config{Certificates: []tls.Certificate{testcert.NewAuthority(t).Issue(t).Pair}})
	client, shaken := tlsio.Client(b, &tls.Config{InsecureSkipVerify: true}), make(chan error)
	go func() { shaken <- server.Handshake() }()
	require.NoError(t, errors.Join(client.Handshake(), <-shaken))
	return server, client
}

func TestFullSocketKeepsTheRecordsInOrder(t *testing.T) {
	a, b := tlsPair(t)
	s, long, sent := New(b, true), bytes.Repeat([]byte("0123456"), 4<<20), make(chan error)
	defer s.Close()
	sealed, err := s.Seal(nil, long)
	require.NoError(t, err)
	rest := s.TrySend(sealed)
	require.NotEmpty(t, rest)
	go func() {
		sent <- errors.Join(s.Send(rest[:len(rest)/2], testWait), s.sendOnThread(rest[len(rest)/2:], testWait))
	}()
	got, err := io.ReadAll(io.LimitReader(a, int64(len(long))))
	require.NoError(t, errors.Join(err, <-sent))
	require.True(t, bytes.Equal(long, got))

	go func() { sent <- s.Send(make([]byte, 128<<20), time.Hour) }()
	_, err = io.CopyN(io.Discard, a.(*tls.Conn).NetConn(), 1)
	require.NoError(t, errors.Join(err, s.Close()))
	require.Error(t, <-sent)
}

func TestForgedRecordIsRefused(t *testing.T) {
	a, b := tlsPair(t)
	s := New(b, true)
	defer s.Close()
	_, err := a.(*tls.Conn).NetConn().Write(append([]byte{23, 3, 3, 0, 32}, make([]byte, 32)...))
	require.NoError(t, err)
	n, err := s.Read(make([]byte, 100), testWait)
	require.Zero(t, n)
	require.ErrorContains(t, err, "bad record MAC")
}

func TestSocket(t *testing.T) {
	f := func(a, b net.Conn) {
		t.Helper()
		s, buf := New(b, true), make([]byte, 3)
		go func() { _, _ = a.Write([]byte("hello")) }()
		for _, want := range []string{"hel", "lo"} {
			n, err := s.Read(buf, testWait)
			require.NoError(t, err)
			require.Equal(t, want, string(buf[:n]))
		}
		n, err := s.Read(buf, time.Millisecond)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Zero(t, n)

		long, wrote := bytes.Repeat([]byte("0123456"), 2<<20), make(chan error) // more than a socket takes at once
		go func() { wrote <- s.Write(long, testWait) }()
		got, err := io.ReadAll(io.LimitReader(a, int64(len(long))))
		require.NoError(t, errors.Join(err, <-wrote))
		require.True(t, bytes.Equal(long, got))

		require.NoError(t, a.Close())
		_, err = s.Read(buf, testWait)
		require.True(t, errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe), err)
		require.NoError(t, s.Close())
		require.Error(t, s.Write(buf, testWait))
	}
	f(socketPair(t))
	f(net.Pipe())
	f(tlsPair(t))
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
	s, buf := New(sniffed{b.(*net.TCPConn), io.MultiReader(bytes.NewReader([]byte("x")), b)}, true), make([]byte, 1)
	for _, want := range []string{"x", "y"} {
		_, err = s.Read(buf, testWait)
		require.NoError(t, err)
		require.Equal(t, want, string(buf))
	}
}

func TestWriteToAFullSocketEnds(t *testing.T) {
	_, b := socketPair(t)
	s := New(b, true)
	defer s.Close()
	require.ErrorIs(t, s.Write(make([]byte, 64<<20), time.Millisecond), os.ErrDeadlineExceeded)
}
