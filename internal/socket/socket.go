// Package socket is a busy connection between two servers, with or without TLS. It moves a batch with one system call,
// and lets event loops read and write it.
package socket

import (
	"cmp"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skylark/internal/tlsio"
	"skylark/reactor"
	"skylark/zerocopy"
)

// Socket is a connection that one goroutine at a time reads. Close ends all waits.
type Socket struct {
	plain plain
	tls   *tlsio.Conn // or nil
	raw   RawWriter

	in, out []byte // ciphertext of Read and Write

	// Of TrySend. The function is bound once, so that a call allocates nothing.
	attempt func(fd uintptr)
	unsent  []byte
}

// New takes conn over. Its addresses stay valid. With bare set, Go's poller stops watching it where that is possible: Read
// then holds a thread, and an event loop can read it.
func New(conn net.Conn, bare bool) *Socket {
	s := new(Socket)
	if s.tls, _ = conn.(*tlsio.Conn); s.tls != nil {
		conn = s.tls.Detach()
	}
	if s.plain = (netSocket{conn}); bare {
		s.plain = newPlain(conn)
	}
	s.raw = s.plain.Writer()
	s.attempt = func(fd uintptr) {
		n, _ := zerocopy.Write(int(fd), s.unsent) // Send meets an error again
		s.unsent = s.unsent[n:]
	}
	return s
}

// Read returns all that has arrived and fits into buf, or os.ErrDeadlineExceeded if nothing comes within the limit.
func (s *Socket) Read(buf []byte, limit time.Duration) (int, error) {
	if s.tls == nil {
		return s.plain.Read(buf, limit)
	}
	if len(s.in) < len(buf) {
		s.in = make([]byte, len(buf))
	}
	for began := time.Now(); ; {
		if n, err := s.tls.Open(buf); n > 0 || err != nil {
			return n, err
		}
		n, err := s.plain.Read(s.in, limit-time.Since(began))
		if n == 0 {
			return 0, err
		}
		s.tls.Feed(s.in[:n])
	}
}

// Write sends all of b within the limit. It is for the goroutine that reads.
func (s *Socket) Write(b []byte, limit time.Duration) (err error) {
	if s.tls != nil {
		if s.out, err = s.tls.Seal(s.out[:0], b); err != nil {
			return err
		}
		b = s.out
	}
	return s.plain.Write(b, limit)
}

// Bare reports whether ReadOnLoop can be called.
func (s *Socket) Bare() bool { return s.plain.File() != nil }

const plaintextBytes = 256 << 10

var plaintexts = sync.Pool{New: func() any { return new([plaintextBytes]byte) }}

// ReadOnLoop passes what arrives to receive, which runs on an event loop and must not wait or keep the bytes. It returns
// the error of the socket or of receive, or nil if the loops do not read it any more. No byte is lost then.
func (s *Socket) ReadOnLoop(loops reactor.StreamReader, receive func([]byte) error) error {
	var failure error
	if s.tls != nil {
		if err := s.decrypt(receive); err != nil {
			return err
		}
	}
	err := loops.ReadStream(s.plain.File(), func(b []byte) bool {
		if s.tls == nil {
			failure = receive(b)
		} else {
			s.tls.Feed(b)
			failure = s.decrypt(receive)
		}
		return failure == nil
	})
	return cmp.Or(failure, err)
}

func (s *Socket) decrypt(receive func([]byte) error) error {
	buf := plaintexts.Get().(*[plaintextBytes]byte)
	defer plaintexts.Put(buf)
	for {
		n, err := s.tls.Open(buf[:])
		if n > 0 {
			err = cmp.Or(receive(buf[:n]), err)
		}
		if n < len(buf) || err != nil {
			return err
		}
	}
}

// Encrypted reports whether bytes must pass Seal before they go to Writer, TrySend or Send.
func (s *Socket) Encrypted() bool { return s.tls != nil }

// Seal appends b to dst as it has to be sent.
func (s *Socket) Seal(dst, b []byte) ([]byte, error) {
	if s.tls == nil {
		return append(dst, b...), nil
	}
	return s.tls.Seal(dst, b)
}

// Writer returns nil for a connection without a descriptor.
func (s *Socket) Writer() RawWriter { return s.raw }

// TrySend writes what the socket takes at once, and returns the rest. One goroutine at a time calls it or Send.
func (s *Socket) TrySend(sealed []byte) (rest []byte) {
	if s.unsent = sealed; s.raw != nil {
		_ = s.raw.Control(s.attempt) // Send meets an error again
	}
	rest, s.unsent = s.unsent, nil
	return rest
}

// sendPieceBytes is how much a peer has to take within the limit of Send.
const sendPieceBytes = 1 << 20

// Send waits while the socket is full, without holding a thread.
func (s *Socket) Send(sealed []byte, limit time.Duration) (err error) {
	to := s.plain
	if f := to.File(); f != nil {
		var polled net.Conn
		if s.raw.Control(func(uintptr) { polled, _ = net.FileConn(f) }) != nil || polled == nil {
			return s.sendOnThread(sealed, limit)
		}
		defer polled.Close()
		to = netSocket{polled}
	}
	for len(sealed) > 0 && err == nil {
		n := min(len(sealed), sendPieceBytes)
		err, sealed = to.Write(sealed[:n], limit), sealed[n:]
	}
	return err
}

// sendOnThread is Send for a process that has no descriptor to spare.
func (s *Socket) sendOnThread(sealed []byte, limit time.Duration) error {
	var failure error
	progress := time.Now()
	err := s.raw.Write(func(fd uintptr) bool {
		var n int
		if n, failure = zerocopy.Write(int(fd), sealed); n > 0 {
			sealed, progress = sealed[n:], time.Now()
		} else if time.Since(progress) >= limit {
			failure = cmp.Or(failure, os.ErrDeadlineExceeded)
		}
		return len(sealed) == 0 || failure != nil
	})
	return cmp.Or(failure, err)
}

// Close ends the connection.
func (s *Socket) Close() error { return s.plain.Close() }

// DiscardAtClose has Close drop what has not left yet.
func (s *Socket) DiscardAtClose() {
	if s.raw != nil {
		_ = s.raw.Control(func(fd uintptr) { // both fail only if it is closed already
			_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
		})
	}
}
