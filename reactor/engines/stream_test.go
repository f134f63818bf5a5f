package engines

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/reactor"
)

// streamTest is an engine and a connection whose peer sends want, and then closes.
type streamTest struct {
	reactor.Engine
	socket    *os.File
	want, got []byte
}

func newStreamTest(t *testing.T, name string) *streamTest {
	log := slog.New(slog.DiscardHandler)
	s := &streamTest{Engine: ByName(name, log)(reactor.Options{Listen: []string{"127.0.0.1:0"}, Log: log}),
		want: make([]byte, 4<<20)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(s.want)
	require.NoError(t, s.Start(nil))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	peer, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	ours, err := l.Accept()
	require.NoError(t, err)
	defer ours.Close()
	s.socket, err = ours.(*net.TCPConn).File()
	require.NoError(t, err)
	go func() {
		_, _ = peer.Write(s.want) // the reader compares
		_ = peer.Close()
	}()
	t.Cleanup(func() {
		rest, err := io.ReadAll(s.socket)
		require.NoError(t, err)
		require.True(t, string(s.want) == string(s.got)+string(rest), "the loop and then the caller read each byte once")
		require.NoError(t, s.socket.Close())
		require.NoError(t, s.Stop(context.Background()))
	})
	return s
}

func (s *streamTest) read(more func() bool) error {
	return s.Engine.(reactor.StreamReader).ReadStream(s.socket, func(b []byte) bool {
		s.got = append(s.got, b...)
		return more()
	})
}

func TestReadStream(t *testing.T) {
	for _, name := range []string{"auto", "epoll"} {
		s := newStreamTest(t, name)
		require.ErrorIs(t, s.read(func() bool { return true }), io.EOF)
		require.Equal(t, len(s.want), len(s.got))

		s, calls := newStreamTest(t, name), 0
		require.NoError(t, s.read(func() bool { calls++; return calls < 3 }))
		require.Equal(t, 3, calls)

		require.NoError(t, s.Stop(t.Context()))
		require.NoError(t, s.read(func() bool { calls++; return true }))
		require.Equal(t, 3, calls)
	}
}

// The race detector notices an engine that uses the descriptor without holding it.
func TestStreamThatIsClosedAsItBegins(t *testing.T) {
	for _, name := range []string{"auto", "epoll"} {
		s := newStreamTest(t, name)
		require.ErrorIs(t, s.read(func() bool { return true }), io.EOF)
		nc, err := net.FileConn(s.socket)
		require.NoError(t, err)
		defer nc.Close()
		for range 100 {
			socket, err := nc.(*net.TCPConn).File()
			require.NoError(t, err)
			ended := make(chan error)
			go func() { ended <- s.Engine.(reactor.StreamReader).ReadStream(socket, nil) }()
			require.NoError(t, socket.Close())
			require.Error(t, <-ended)
		}
	}
}
