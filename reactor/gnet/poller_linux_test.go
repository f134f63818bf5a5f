//go:build !poll_opt

package gnet

import (
	"context"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/reactor"
)

// greeter reports each connection with its first frames, and each end.
type greeter struct{ opened, closed chan reactor.Conn }

func (greeter) OnOpen(reactor.Conn) error                                     { return nil }
func (g greeter) OnFrames(c reactor.Conn, _ []codec.Frame, _ *reactor.Outbox) { g.opened <- c }
func (g greeter) OnClose(c reactor.Conn, _ error)                             { g.closed <- c }

func waitsWithoutP() bool {
	stacks := make([]byte, 1<<20)
	return strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "idle.Syscall")
}

func TestSparseLoopWaitsWithoutPAndStillRunsTasks(t *testing.T) {
	g := greeter{make(chan reactor.Conn, 1), make(chan reactor.Conn, 1)}
	e := New(reactor.Options{Listen: []string{"127.0.0.1:0"}, Loops: 1, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, e.Start(g))
	nc, err := net.Dial("tcp", e.Addrs()[0].String())
	require.NoError(t, err)
	defer nc.Close()
	var c reactor.Conn
	require.Eventually(t, func() bool { // a loop that still has the task of enrolling it waits in gnet
		if c != nil && waitsWithoutP() {
			return true
		}
		if _, err := nc.Write(codec.NewRequest(codec.ReqHeartBeat).AppendTo(nil)); err == nil {
			c = <-g.opened
		}
		return false
	}, time.Minute, 20*time.Millisecond)
	c.Close(nil)
	require.Equal(t, c, <-g.closed)
	require.NoError(t, e.Stop(context.Background()))
}
