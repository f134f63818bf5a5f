package socket

import (
	"io"
	"net"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"skylark/internal/idle"
)

// bareSocket is a socket that Go's poller does not watch. Its reader waits in the kernel, as an event loop does, or leaves
// the reading to one. The way through the scheduler costs a slave a third of a lone message, and the poller would wake a
// thread for each one even if somebody else read it.
type bareSocket struct {
	f   *os.File
	raw syscall.RawConn

	// Of the reader. The functions are bound once, so that a call allocates nothing.
	pace              idle.Pace
	wait              pollWait
	buf               []byte
	n                 int
	errno             syscall.Errno
	tryRead, tryWrite func(fd uintptr)
}

// newPlain takes conn over. Its addresses stay valid.
func newPlain(conn net.Conn) plain {
	tcp, ok := conn.(*net.TCPConn) // a wrapper may hold bytes that it has read ahead
	if !ok {
		return netSocket{conn}
	}
	s := new(bareSocket)
	if raw, err := tcp.SyscallConn(); err != nil || raw.Control(s.duplicate) != nil || s.f == nil {
		return netSocket{conn}
	}
	_ = conn.Close()
	s.raw, _ = s.f.SyscallConn() // fails for nil only
	s.tryRead, s.tryWrite = s.receive, s.send
	return s
}

func (s *bareSocket) duplicate(fd uintptr) {
	if dup, err := unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0); err == nil {
		_ = unix.SetNonblock(dup, false) // NewFile adds a non-blocking descriptor to the poller
		s.f = os.NewFile(uintptr(dup), "socket")
		_ = unix.SetNonblock(dup, true)
	}
}

func (s *bareSocket) Read(buf []byte, limit time.Duration) (int, error) {
	now := time.Now()
	s.pace.Turn(now)
	s.pace.Yield()
	s.buf, s.wait.left = buf, unix.NsecToTimespec(int64(max(limit, 0)))
	for {
		switch err := s.raw.Control(s.tryRead); {
		case err != nil:
			return 0, net.ErrClosed
		case s.n > 0:
			return s.n, nil
		case s.errno == 0:
			return 0, io.EOF
		case s.errno != unix.EAGAIN && s.errno != unix.EINTR:
			return 0, s.errno
		case time.Since(now) >= limit:
			return 0, os.ErrDeadlineExceeded
		}
	}
}

func (s *bareSocket) receive(fd uintptr) {
	s.wait.poll(fd, unix.POLLIN, !s.pace.Sparse())
	s.pace.Woke(time.Now())
	s.transfer(unix.SYS_RECVFROM, fd, unix.MSG_DONTWAIT)
}

func (s *bareSocket) send(fd uintptr) {
	s.transfer(unix.SYS_SENDTO, fd, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
}

// transfer makes a system call that never waits, so the scheduler need not know.
func (s *bareSocket) transfer(trap, fd, flags uintptr) {
	n, _, errno := unix.RawSyscall6(trap, fd, uintptr(unsafe.Pointer(unsafe.SliceData(s.buf))), uintptr(len(s.buf)),
		flags, 0, 0)
	s.n, s.errno = max(int(n), 0), errno
}

// Write is for the goroutine that reads.
func (s *bareSocket) Write(b []byte, limit time.Duration) error {
	s.buf, s.wait.left = b, unix.NsecToTimespec(int64(max(limit, 0)))
	for s.raw.Control(s.tryWrite) == nil {
		switch s.buf = s.buf[s.n:]; {
		case len(s.buf) == 0:
			return nil
		case s.errno != 0 && s.errno != unix.EAGAIN && s.errno != unix.EINTR:
			return s.errno
		case s.wait.left.Nano() == 0:
			return os.ErrDeadlineExceeded
		}
		_ = s.raw.Control(func(fd uintptr) { s.wait.poll(fd, unix.POLLOUT, false) }) // the next send sees a close
	}
	return net.ErrClosed
}

func (s *bareSocket) Writer() RawWriter { return &bareWriter{RawConn: s.raw} }

func (s *bareSocket) File() *os.File { return s.f }

// Close shuts the socket down, which wakes those who wait. The last of them closes the descriptor.
func (s *bareSocket) Close() error {
	_ = s.raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) })
	return s.f.Close()
}

// bareWriter is the RawWriter of a bareSocket.
type bareWriter struct {
	syscall.RawConn
	wait pollWait
}

func (w *bareWriter) Write(try func(fd uintptr) bool) error {
	return w.Control(func(fd uintptr) {
		for !try(fd) { // after a shutdown it ends with EPIPE
			w.wait.left = unix.Timespec{Sec: 1}
			w.wait.poll(fd, unix.POLLOUT, false)
		}
	})
}

// pollWait holds the arguments of ppoll(2), which idle.Syscall wants on the heap.
type pollWait struct {
	fd   unix.PollFd
	left unix.Timespec // the kernel counts it down
}

// poll waits for an event, a signal or the end of the time. The next transfer tells which it was.
func (w *pollWait) poll(fd uintptr, events int16, keepP bool) {
	w.fd = unix.PollFd{Fd: int32(fd), Events: events}
	if keepP {
		_, _, _ = unix.Syscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&w.fd)), 1, uintptr(unsafe.Pointer(&w.left)), 0, 0, 0)
	} else {
		_ = idle.Syscall(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&w.fd)), 1, uintptr(unsafe.Pointer(&w.left)), 0)
	}
}
