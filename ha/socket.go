package ha

import (
	"io"
	"net"
	"syscall"
	"time"
)

// socket is a connection for one goroutine that reads frames and writes reports.
//
// On Linux its system calls are hidden from Go's scheduler. They never wait, and an ordinary one wakes the runtime's monitor
// in a process that is otherwise idle, which costs a slave more than the message does.
type socket struct {
	conn net.Conn
	raw  syscall.RawConn // nil without such calls

	// The call under way. The functions are bound once, so that it allocates nothing.
	buf      []byte
	n        int
	err      error
	tryRead  func(fd uintptr) bool
	tryWrite func(fd uintptr)
}

func newSocket(conn net.Conn) *socket {
	s := &socket{conn: conn}
	if _, bare := conn.(*net.TCPConn); bare && haveRawCalls { // a wrapper may hold bytes that it has read ahead
		s.raw = rawConn(conn)
	}
	s.tryRead = func(fd uintptr) bool {
		s.n, s.err = rawRead(fd, s.buf)
		return s.err != syscall.EAGAIN
	}
	s.tryWrite = func(fd uintptr) { s.n = rawWrite(fd, s.buf) }
	return s
}

// rawConn returns nil for a connection without a descriptor of its own: with TLS, or in memory.
func rawConn(conn net.Conn) syscall.RawConn {
	if sc, ok := conn.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// read is net.Conn's Read with a time limit.
func (s *socket) read(buf []byte, limit time.Duration) (int, error) {
	if err := s.conn.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return 0, err
	}
	if s.raw == nil {
		return s.conn.Read(buf)
	}
	s.buf = buf
	if err := s.raw.Read(s.tryRead); err != nil {
		return 0, err
	}
	if s.n == 0 && s.err == nil {
		return 0, io.EOF
	}
	return s.n, s.err
}

// write sends all of b within a time limit.
func (s *socket) write(b []byte, limit time.Duration) error {
	if s.raw != nil {
		s.buf, s.n = b, 0
		if s.raw.Control(s.tryWrite) == nil && s.n == len(b) {
			return nil
		}
		b = b[s.n:] // Write waits for room, or names the error
	}
	if err := s.conn.SetWriteDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	_, err := s.conn.Write(b)
	return err
}
