package socket

import (
	"net"
	"os"
	"syscall"
	"time"
)

// plain is the connection beneath a Socket.
type plain interface {
	// Read returns os.ErrDeadlineExceeded if nothing comes within the limit.
	Read(buf []byte, limit time.Duration) (int, error)
	// Write sends all of b within the limit.
	Write(b []byte, limit time.Duration) error
	// Writer returns nil for a connection without a descriptor.
	Writer() RawWriter
	// File returns nil unless an event loop may read the socket.
	File() *os.File
	Close() error
}

// RawWriter is the part of syscall.RawConn that writes.
type RawWriter interface {
	Control(func(fd uintptr)) error
	Write(func(fd uintptr) (done bool)) error
}

// netSocket is a socket that waits in Go's poller.
type netSocket struct{ net.Conn }

func (s netSocket) Read(buf []byte, limit time.Duration) (int, error) {
	if err := s.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return 0, err
	}
	return s.Conn.Read(buf)
}

func (s netSocket) Write(b []byte, limit time.Duration) error {
	if err := s.SetWriteDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	_, err := s.Conn.Write(b)
	return err
}

func (s netSocket) Writer() RawWriter {
	if sc, ok := s.Conn.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

func (netSocket) File() *os.File { return nil }
