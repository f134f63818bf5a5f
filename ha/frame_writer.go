package ha

import (
	"cmp"
	"fmt"
	"time"

	"skylark/internal/socket"
	"skylark/internal/tlsio"
	"skylark/internal/vfs"
	"skylark/zerocopy"
)

// maxFrames are the frames of one turn.
const maxFrames = 48

// maxCopiedBody is the longest body that goes by writev. A sendfile for each frame of the default size would wake the slave
// once for each.
const maxCopiedBody = 32 << 10

// sendLimit is longer than any haHousekeepingInterval, which ends the connection first.
const sendLimit = 24 * time.Hour

// frameWriter writes frames to a socket: heads from a small array, bodies from where they lie.
type frameWriter struct {
	sock  *socket.Socket
	heads [maxFrames * switchHeaderBytes]byte
	used  int // of heads
	parts []part
	batch zerocopy.Batch

	// With TLS, or without a descriptor, the parts are copied to sealed, of which unsent is left.
	record, sealed, unsent []byte
	sealErr                error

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
	p.sealed, p.unsent = p.sealed[:0], nil
	p.batch.Reset()
}

// pending reports whether parts wait to be written.
func (p *frameWriter) pending() bool { return len(p.parts) > 0 }

// write sends the parts, or what tryWrite has left of them. It waits while the socket is full.
func (p *frameWriter) write() error {
	var err, failed error
	if !p.copies() {
		err = p.sock.Writer().Write(func(fd uintptr) (done bool) {
			done, failed = p.writeSome(fd)
			return done || failed != nil
		})
	} else if done := p.tryWrite(); p.sealErr != nil {
		return p.sealErr
	} else if !done {
		err = p.sock.Send(p.unsent, sendLimit)
	}
	if err = cmp.Or(failed, err); err != nil {
		return fmt.Errorf("ha: write to the slave: %w", err)
	}
	return nil
}

// tryWrite sends what a socket takes at once, and reports whether that was all. It leaves errors for write to meet again.
func (p *frameWriter) tryWrite() bool {
	if p.copies() {
		if len(p.sealed) == 0 && p.sealErr == nil {
			p.sealErr = p.seal()
		}
		p.unsent = p.sock.TrySend(p.unsent)
		return p.sealErr == nil && len(p.unsent) == 0
	}
	if p.attempt == nil {
		p.attempt = func(fd uintptr) { p.done, _ = p.writeSome(fd) }
	}
	return p.sock.Writer().Control(p.attempt) == nil && p.done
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

func (p *frameWriter) copies() bool { return p.sock.Encrypted() || p.sock.Writer() == nil }

// seal encrypts the parts in full records.
func (p *frameWriter) seal() (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	for i := range p.parts {
		for b := p.parts[i].bytes; len(b) > 0 && err == nil; {
			// A fault on the mapping must happen in this copy, and not under the locks of crypto/tls.
			n := min(len(b), tlsio.RecordBytes-len(p.record))
			if p.record, b = append(p.record, b[:n]...), b[n:]; len(p.record) == tlsio.RecordBytes {
				err = p.sealRecord()
			}
		}
	}
	if err = cmp.Or(err, p.sealRecord()); err == nil {
		p.unsent = p.sealed
	}
	return err
}

func (p *frameWriter) sealRecord() (err error) {
	p.sealed, err = p.sock.Seal(p.sealed, p.record)
	p.record = p.record[:0]
	return err
}
