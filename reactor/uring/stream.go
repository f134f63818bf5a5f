//go:build iouring && linux

package uring

import (
	"cmp"
	"io"
	"os"
	"syscall"

	"github.com/pawelgaczynski/giouring"

	"skylark/reactor"
)

const streamBufferBytes = 4 << 10

// stream is a socket of ReadStream. It has one receive in the ring until it ends, into a buffer of its own, so that it never
// waits in line with connections for the shared ones.
type stream struct {
	lp       *loop
	fd       int
	number   uint32
	buf      arena
	receive  func([]byte) bool
	stopping bool
	ended    chan error
}

var _ reactor.StreamReader = (*Engine)(nil)

// ReadStream implements reactor.StreamReader. The loops take turns.
func (e *Engine) ReadStream(socket *os.File, receive func([]byte) bool) error {
	return e.readStream(nil, socket, receive)
}

// ReadStream implements reactor.StreamReader on the connection's own loop.
func (c *conn) ReadStream(socket *os.File, receive func([]byte) bool) error {
	return c.eng.readStream(c.lp, socket, receive)
}

func (e *Engine) readStream(lp *loop, socket *os.File, receive func([]byte) bool) error {
	return e.streams.Serve(func(stopping <-chan struct{}) error {
		raw, err := socket.SyscallConn()
		if err != nil {
			return err
		}
		if lp == nil {
			lp = e.loops[e.streamTurn.Add(1)%uint32(len(e.loops))]
		}
		s := &stream{lp: lp, receive: receive, ended: make(chan error, 1)}
		if s.buf, err = newArena(streamBufferBytes); err != nil {
			return nil
		}
		defer s.buf.free()
		closed := raw.Control(func(fd uintptr) { // the descriptor stays open meanwhile
			s.fd = int(fd)
			s.lp.do(s.begin)
			select {
			case err = <-s.ended:
			case <-stopping:
				s.lp.do(s.cancel)
				err = <-s.ended
			}
		})
		return cmp.Or(closed, err)
	})
}

func (s *stream) begin() {
	s.lp.lastStream++
	s.number = s.lp.lastStream
	s.lp.streams[s.number] = s
	s.arm()
}

func (s *stream) arm() {
	e := s.lp.ring.entry()
	e.PrepareRecv(s.fd, s.buf.address(), streamBufferBytes, 0)
	e.IoPrio, e.UserData = giouring.RecvsendPollFirst, tag(kindStream, s.number)
}

func (s *stream) cancel() {
	s.stopping = true
	e := s.lp.ring.entry()
	e.PrepareCancel64(tag(kindStream, s.number), 0)
	e.UserData = tag(kindIgnored, 0)
}

// received is the completion of the receive.
func (s *stream) received(res int32) {
	var err error
	more := !s.stopping
	switch errno := syscall.Errno(-res); {
	case res > 0:
		more = s.receive(s.withRest(s.buf.b[:res])) && more
	case res == 0:
		err = io.EOF
	case errno != syscall.ECANCELED && !transient(errno):
		err = errno
	}
	if more && err == nil {
		s.arm()
		return
	}
	delete(s.lp.streams, s.number)
	s.ended <- err
}

// withRest adds what else the socket has if head has filled the stream's buffer, which is small because there may be
// thousands of streams.
func (s *stream) withRest(head []byte) []byte {
	if len(head) < streamBufferBytes {
		return head
	}
	lp := s.lp
	if lp.streamed == nil {
		lp.streamed = make([]byte, streamBufferBytes+lp.eng.opts.ReadBufferBytes)
	}
	n, _ := syscall.Read(s.fd, lp.streamed[copy(lp.streamed, head):]) // the next receive meets the end of a failed socket
	return lp.streamed[:len(head)+max(n, 0)]
}
