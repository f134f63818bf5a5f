//go:build unix

package gnet

import (
	"net"
	"os"

	gn "github.com/panjf2000/gnet/v2"

	"skylark/reactor"
)

// stream is a socket of ReadStream. gnet reads and closes a duplicate of its descriptor.
type stream struct {
	loop    *loop // nil unless it is enrolled
	receive func([]byte) bool
	ended   chan error
}

var _ reactor.StreamReader = (*Engine)(nil)

// ReadStream implements reactor.StreamReader.
func (e *Engine) ReadStream(socket *os.File, receive func([]byte) bool) error {
	return e.streams.Serve(func(stopping <-chan struct{}) error {
		raw, err := socket.SyscallConn()
		if err != nil {
			return err
		}
		var nc net.Conn
		// FileConn does not keep the descriptor from being closed, and its number from being used again.
		if closed := raw.Control(func(uintptr) { nc, err = net.FileConn(socket) }); closed != nil || err != nil {
			return closed
		}
		s := &stream{receive: receive, ended: make(chan error, 1)}
		g, err := e.enroll(nc, s)
		if err != nil || s.loop == nil {
			return nil
		}
		select {
		case err := <-s.ended:
			return err
		case <-stopping:
			_ = g.Close() // the loop still runs
			return <-s.ended
		}
	})
}

func (s *stream) serve(p []byte) gn.Action {
	if !s.receive(p) {
		return gn.Close
	}
	s.loop.poller.endTurn()
	return gn.None
}
