package ha

import (
	"cmp"
	"fmt"
	"net"

	"skylark/internal/vfs"
	"skylark/zerocopy"
)

// maxFrames are the frames of one turn.
const maxFrames = 48

// maxCopiedBody is the longest body that goes by writev. A sendfile for each frame of the default size would wake the slave
// once for each.
const maxCopiedBody = 32 << 10

// copyBytes is the most that copyOut writes at once: one TLS record.
const copyBytes = 16 << 10

// frameWriter writes frames to a socket: heads from a small array, bodies from where they lie.
type frameWriter struct {
	conn   net.Conn
	raw    rawWriter // nil for a connection without a descriptor
	heads  [maxFrames * switchHeaderBytes]byte
	used   int // of heads
	parts  []part
	batch  zerocopy.Batch
	copied []byte // buffer of copyOut

	written int              // bytes of parts that the socket has taken
	attempt func(fd uintptr) // of tryWrite, bound once
	done    bool             // its result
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
	p.parts, p.used, p.written = p.parts[:0], 0, 0
	p.batch.Reset()
}

// pending reports whether parts wait to be written.
func (p *frameWriter) pending() bool { return len(p.parts) > 0 }

// write sends the parts, or what tryWrite has left of them. It waits while the socket is full.
func (p *frameWriter) write() error {
	if p.raw == nil {
		return p.copyOut()
	}
	var failed error
	err := p.raw.Write(func(fd uintptr) (done bool) {
		done, failed = p.writeSome(fd)
		return done || failed != nil
	})
	if err = cmp.Or(failed, err); err != nil {
		return fmt.Errorf("ha: write to the slave: %w", err)
	}
	return nil
}

// tryWrite sends what a socket takes at once, and reports whether that was all. It leaves errors for write to meet again.
func (p *frameWriter) tryWrite() bool {
	if p.attempt == nil {
		p.attempt = func(fd uintptr) { p.done, _ = p.writeSome(fd) }
	}
	return p.raw.Control(p.attempt) == nil && p.done
}

// writeSome writes until all is done or the socket is full.
func (p *frameWriter) writeSome(fd uintptr) (done bool, err error) {
	for {
		more := p.fill(p.written)
		n, err := p.batch.Write(int(fd))
		if p.written += n; err != nil || n < p.batch.Size() {
			return false, err
		}
		if !more {
			return true, nil
		}
	}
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
		file := p.parts[i].owner
		if len(b) <= maxCopiedBody {
			file = nil
		}
		if !p.batch.Add(b[skip:], file) {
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
