package ha

import (
	"fmt"
	"net"
	"syscall"

	"skylark/internal/vfs"
	"skylark/zerocopy"
)

// maxFrames are the frames of one turn.
const maxFrames = 48

// copyBytes is the most that copyOut writes at once: one TLS record.
const copyBytes = 16 << 10

// frameWriter writes frames to a socket: heads from a small array, bodies from where they lie.
type frameWriter struct {
	conn   net.Conn
	raw    syscall.RawConn // nil until the first write, and for connections without a descriptor
	heads  [maxFrames * switchHeaderBytes]byte
	used   int // of heads
	parts  []part
	batch  zerocopy.Batch
	copied []byte // buffer of copyOut
}

// part is a head, or a piece of the log with its reference.
type part struct {
	bytes []byte
	owner zerocopy.Owner
}

func (p *frameWriter) room() bool { return p.used+switchHeaderBytes <= len(p.heads) }

func (p *frameWriter) head(h header) { p.wrote(appendHeader(p.space(), h)) }

// space is where the next head goes, and wrote takes it from there.
func (p *frameWriter) space() []byte { return p.heads[p.used:p.used] }

func (p *frameWriter) wrote(head []byte) {
	p.used += len(head)
	p.parts = append(p.parts, part{bytes: head})
}

func (p *frameWriter) body(seg zerocopy.Segment) {
	p.parts = append(p.parts, part{bytes: seg.Bytes, owner: seg.Owner})
}

// reset gives the references back.
func (p *frameWriter) reset() {
	for i := range p.parts {
		if o := p.parts[i].owner; o != nil {
			o.Release()
		}
	}
	clear(p.parts)
	p.parts, p.used = p.parts[:0], 0
	p.batch.Reset()
}

// write sends all parts; it waits while the socket is full.
func (p *frameWriter) write() error {
	if p.raw == nil {
		sc, ok := p.conn.(syscall.Conn)
		if !ok {
			return p.copyOut()
		}
		raw, err := sc.SyscallConn()
		if err != nil {
			return fmt.Errorf("ha: %w", err)
		}
		p.raw = raw
	}
	at := 0 // bytes of all parts that are out
	var failed error
	err := p.raw.Write(func(fd uintptr) bool {
		for {
			more := p.fill(at)
			n, err := p.batch.Write(int(fd))
			size := p.batch.Size()
			at += n
			switch {
			case err != nil:
				failed = err
				return true
			case n < size:
				return false // full; called again when it is not
			case !more:
				return true
			}
		}
	})
	if failed != nil {
		err = failed
	}
	if err != nil {
		return fmt.Errorf("ha: write to the slave: %w", err)
	}
	return nil
}

// fill makes the batch of what lies behind the first skip bytes; more: it does not hold all of it.
func (p *frameWriter) fill(skip int) (more bool) {
	p.batch.Reset()
	for i := range p.parts {
		b := p.parts[i].bytes
		if skip >= len(b) {
			skip -= len(b)
			continue
		}
		if !p.batch.Add(b[skip:], p.parts[i].owner) {
			return true
		}
		skip = 0
	}
	return false
}

// copyOut is write for TLS and for connections in memory.
func (p *frameWriter) copyOut() (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	for i := range p.parts {
		for b := p.parts[i].bytes; len(b) > 0; {
			// A fault on the mapping must happen in this copy: Write may hold locks, or copy in another goroutine.
			n := min(len(b), copyBytes-len(p.copied))
			p.copied, b = append(p.copied, b[:n]...), b[n:]
			if len(p.copied) == copyBytes {
				if err := p.flushCopied(); err != nil {
					return err
				}
			}
		}
	}
	return p.flushCopied()
}

func (p *frameWriter) flushCopied() error {
	if len(p.copied) == 0 {
		return nil
	}
	_, err := p.conn.Write(p.copied)
	p.copied = p.copied[:0]
	if err != nil {
		return fmt.Errorf("ha: write to the slave: %w", err)
	}
	return nil
}
