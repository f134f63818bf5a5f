package relay

import "sync"

// maxPooledBytes is the largest buffer that is used again, so that one large message does not stay for ever.
const maxPooledBytes = 1 << 20

// buffer is pooled, so that an idle link holds none. nil is an empty one.
type buffer struct{ b []byte }

var buffers = sync.Pool{New: func() any { return new(buffer) }}

func newBuffer() *buffer { return buffers.Get().(*buffer) }

func (b *buffer) orNew() *buffer {
	if b == nil {
		return newBuffer()
	}
	return b
}

func (b *buffer) len() int {
	if b == nil {
		return 0
	}
	return len(b.b)
}

func (b *buffer) free() {
	if b.b = b.b[:0]; cap(b.b) <= maxPooledBytes {
		buffers.Put(b)
	}
}
