//go:build unix

package conns

import (
	"bytes"
	"sync"

	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/zerocopy"
)

const (
	// recordBytes is the most plaintext in a TLS record.
	recordBytes = 16 << 10
	// maxSealBytes is how much one write encrypts, and thus about the most ciphertext that a slow reader holds.
	maxSealBytes = 8 * recordBytes
)

// plaintext is the input and the scratch space of one encrypted write.
type plaintext struct {
	runs    [][]byte
	size    int
	record  []byte
	records []byte // ciphertext
}

var plaintexts = sync.Pool{New: func() any { return &plaintext{record: make([]byte, recordBytes)} }}

// Add implements reactor.Filler. It drops what exceeds maxSealBytes.
func (p *plaintext) Add(b []byte, _ zerocopy.Owner) bool {
	if b = b[:min(len(b), maxSealBytes-p.size)]; len(b) > 0 {
		p.runs, p.size = append(p.runs, b), p.size+len(b)
	}
	return p.size < maxSealBytes
}

// Size implements reactor.Filler.
func (p *plaintext) Size() int { return p.size }

func (p *plaintext) free() {
	clear(p.runs)
	p.runs, p.size = p.runs[:0], 0
	plaintexts.Put(p)
}

// tlsWriter encrypts at the time of writing, so the queue holds plaintext and mapped ranges as it does without TLS. Only
// the goroutine that has set Socket.Writing uses it.
//
// While ciphertext is unsent, as much plaintext is reported as not written. The queue thus stays non-empty, and the engine
// keeps watching the socket and judging the reader.
type tlsWriter struct {
	socket    *Socket
	transport *transport
	unsent    []byte
	charged   int
	sealed    int   // bytes at the front of the queue that are encrypted already
	err       error // nothing may follow a failed write
}

func (w *tlsWriter) writeBytes(b []byte) (n int, full bool, err error) {
	p := plaintexts.Get().(*plaintext)
	p.Add(b, nil)
	return w.write(p)
}

func (w *tlsWriter) writeOutbox(o *reactor.Outbox) (n int, full bool, err error) {
	p := plaintexts.Get().(*plaintext)
	o.Each(func(b []byte, _ zerocopy.Owner) { p.Add(b, nil) })
	return w.write(p)
}

// frontLocked returns the front of the queue.
func (w *tlsWriter) frontLocked() *plaintext {
	p := plaintexts.Get().(*plaintext)
	w.socket.Out.Fill(p, maxSealBytes)
	return p
}

// write makes one system call and frees p. n is how much of p is done with.
func (w *tlsWriter) write(p *plaintext) (n int, full bool, err error) {
	defer p.free()
	records, fresh := w.unsent, len(w.unsent) == 0
	if fresh && w.err == nil {
		w.transport.collect(p.records[:0])
		w.err = w.seal(p)
		p.records = w.transport.take()
		records, w.sealed = p.records, p.size
	}
	if w.err == nil {
		n, w.err = zerocopy.Write(w.socket.FD, records)
	}
	if w.err != nil {
		return 0, false, w.err
	}
	if w.unsent = records[n:]; fresh || len(w.unsent) == 0 {
		w.keep(w.unsent)
	}
	n = min(max(w.sealed-len(w.unsent), 0), p.size) // the queue of an evicted connection may have been cut short
	w.sealed -= n
	return n, len(w.unsent) > 0, nil
}

// seal encrypts p in full records. Every run is copied first, so that a page fault neither waits nor panics under the
// locks of crypto/tls.
func (w *tlsWriter) seal(p *plaintext) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	used, left := 0, p.size
	for _, run := range p.runs {
		for len(run) > 0 {
			n := copy(p.record[used:], run)
			run, used, left = run[n:], used+n, left-n
			if used == recordBytes || left == 0 {
				if _, err := w.socket.tls.Write(p.record[:used]); err != nil {
					return err
				}
				used = 0
			}
		}
	}
	return nil
}

// keep makes a copy of records the unsent ciphertext.
func (w *tlsWriter) keep(records []byte) {
	w.unsent = nil
	if len(records) > 0 {
		w.unsent = bytes.Clone(records)
	}
	w.socket.account.Buffer(cap(w.unsent) - w.charged)
	w.charged = cap(w.unsent)
}

// writeLastLocked writes what the socket takes at once, and the closing alert if that was everything.
func (w *tlsWriter) writeLastLocked() {
	c := w.socket
	for round := 0; round < MaxWriteRounds && !c.Out.Empty(); round++ {
		n, full, err := w.write(w.frontLocked())
		c.Out.Advance(n, c.table.Now())
		if full || err != nil {
			return
		}
	}
	if tc, ok := c.tls.(interface{ CloseWrite() error }); ok && c.Out.Empty() && len(w.unsent) == 0 && w.err == nil {
		_ = tc.CloseWrite() // the socket is closed next in any case
		_, _ = zerocopy.Write(c.FD, w.transport.take())
	}
}
