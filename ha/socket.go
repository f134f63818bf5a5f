package ha

import (
	"net"
	"os"
	"syscall"
	"time"
)

// socket is a connection between a master and a slave. One goroutine at a time reads it. Close ends all waits.
type socket interface {
	// read returns os.ErrDeadlineExceeded if nothing comes within the limit.
	read(buf []byte, limit time.Duration) (int, error)
	// write sends all of b within the limit.
	write(b []byte, limit time.Duration) error
	// writer returns nil for a connection without a descriptor of its own: with TLS, or in memory.
	writer() rawWriter
	// file returns nil unless an event loop may read the socket.
	file() *os.File
	Close() error
}

// rawWriter is the part of syscall.RawConn that writes.
type rawWriter interface {
	Control(func(fd uintptr)) error
	Write(func(fd uintptr) (done bool)) error
}

// netSocket is a socket that waits in Go's poller.
type netSocket struct{ net.Conn }

func (s netSocket) read(buf []byte, limit time.Duration) (int, error) {
	if err := s.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return 0, err
	}
	return s.Read(buf)
}

func (s netSocket) write(b []byte, limit time.Duration) error {
	if err := s.SetWriteDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	_, err := s.Write(b)
	return err
}

func (s netSocket) writer() rawWriter {
	if sc, ok := s.Conn.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

func (netSocket) file() *os.File { return nil }
