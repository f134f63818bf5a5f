package tlsio

import (
	"bytes"
	"net"
	"reflect"
	"sync"
)

// recordBufferBytes is over twice the largest record, so that a bytes.Buffer slides its content instead of growing.
const recordBufferBytes = 40 << 10

var recordBuffers = sync.Pool{New: func() any { return bytes.NewBuffer(make([]byte, 0, recordBufferBytes)) }}

// Buffers manages the input buffers of a tls.Conn, which would otherwise keep up to 40 KiB for life after one large
// record. crypto/tls has no call for this, so they are found by reflection. If a Go release renames them, connections
// keep their own buffers, and TestTLSBuffersAreFound fails.
type Buffers struct {
	records, messages *bytes.Buffer
	lender            *bytes.Buffer // the pool's object, empty while records has its memory
}

// FindBuffers takes a tls.Conn, or a type that embeds it.
func FindBuffers(tc net.Conn) Buffers {
	v := reflect.Indirect(reflect.ValueOf(tc))
	if v.Kind() != reflect.Struct {
		return Buffers{}
	}
	records, messages := v.FieldByName("rawInput"), v.FieldByName("hand")
	for _, f := range []reflect.Value{records, messages} {
		if !f.CanAddr() || f.Type() != reflect.TypeFor[bytes.Buffer]() {
			return Buffers{}
		}
	}
	return Buffers{
		records:  (*bytes.Buffer)(records.Addr().UnsafePointer()),
		messages: (*bytes.Buffer)(messages.Addr().UnsafePointer()),
	}
}

// Lend gives the connection a pooled buffer unless it has one.
func (b *Buffers) Lend() {
	if b.records != nil && b.records.Cap() == 0 {
		b.lender = recordBuffers.Get().(*bytes.Buffer)
		*b.records, *b.lender = *b.lender, bytes.Buffer{}
	}
}

// Reclaim takes away the empty buffers and returns the capacity of the others. The last Read must have run out of input,
// so that no unread plaintext points into them.
func (b *Buffers) Reclaim() (held int) {
	if b.records == nil {
		return 0
	}
	if b.records.Len() == 0 {
		if b.lender != nil {
			*b.lender = *b.records
			recordBuffers.Put(b.lender)
		}
		*b.records, b.lender = bytes.Buffer{}, nil
	}
	if b.messages.Len() == 0 {
		*b.messages = bytes.Buffer{}
	}
	return b.records.Cap() + b.messages.Cap()
}
