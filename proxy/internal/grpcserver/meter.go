package grpcserver

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"skylark/internal/budget"
	"skylark/internal/chans"
)

const (
	// streamBytes is charged for each stream of a connection but one. maxConnections bounds those.
	streamBytes = 12 << 10
	// largeInputBytes of incomplete requests make a connection reserve room for a whole message.
	largeInputBytes = 256 << 10
	// maxFrameBytes is the largest frame that grpc-go accepts.
	maxFrameBytes = 16 << 10
	// outputBytes is the initial size of a response buffer, and maxKeptBytes the largest size at which buffers are reused.
	outputBytes, maxKeptBytes = 2 << 10, 256 << 10
)

// meter charges what grpc-go holds for a connection to the budget: streams, incomplete requests and unwritten responses.
// grpc-go reports none of them, so the meter follows the frame headers in both directions.
type meter struct {
	account      *budget.Account
	valve        valve
	reservation  int
	onFirstFrame func() bool
	closed       atomic.Bool // written under mu

	mu         sync.Mutex
	in, out    frameScanner
	streams    map[uint32]int // the bytes of each open stream's incomplete input
	lastStream uint32
	input      int // their sum, less what telemetry handlers have consumed
	parked     int
	output     int
}

// valve is the budget's handle on a connection.
type valve struct {
	socket io.Closer
	resume chan struct{}
}

// Close implements budget.Conn.
func (v *valve) Close(error) {
	go v.socket.Close() // it waits for running system calls
	v.ResumeReading()
}

// ResumeReading implements budget.Conn.
func (v *valve) ResumeReading() {
	chans.Notify(v.resume)
}

func (m *meter) open(b *budget.Budget, socket io.Closer, maxMessageBytes int) {
	m.valve = valve{socket, make(chan struct{}, 1)}
	m.account, m.reservation = b.Open(&m.valve), maxMessageBytes+2*largeInputBytes
	m.in.skip, m.streams = clientPrefaceBytes, map[uint32]int{}
}

// close returns all memory, and reports whether this was the first call.
func (m *meter) close() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed.Swap(true) {
		return false
	}
	m.greeted()
	m.account.Buffer(-m.output)
	m.account.Close()
	m.valve.ResumeReading()
	return true
}

func (m *meter) greeted() {
	if m.onFirstFrame != nil {
		m.onFirstFrame()
		m.onFirstFrame = nil
	}
}

// received accounts for input. It waits while the budget has no room for a large request.
func (m *meter) received(p []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.in.scan(p, func(f frame) {
		m.greeted()
		switch held, open := m.streams[f.stream]; {
		case f.kind == frameHeaders && f.stream > m.lastStream:
			m.streams[f.stream], m.lastStream = 0, f.stream
		case !open:
		case f.kind == frameReset:
			m.endStream(f.stream)
		case f.last() && held > 0: // the handler charges the complete request
			m.streams[f.stream], m.input = 0, m.input-held
		case f.kind == frameData && !f.last() && f.length <= maxFrameBytes:
			m.streams[f.stream], m.input = held+f.length, m.input+f.length
		}
	})
	for m.settle() {
		m.mu.Unlock()
		<-m.valve.resume
		m.mu.Lock()
	}
}

// sending notes the streams that the server ends.
func (m *meter) sending(p []byte) {
	m.account.Moved(len(p))
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.input
	m.out.scan(p, func(f frame) {
		if f.last() {
			m.endStream(f.stream)
		}
	})
	if m.settle(); m.input != before {
		m.valve.ResumeReading()
	}
}

func (m *meter) endStream(id uint32) {
	m.input -= m.streams[id]
	delete(m.streams, id)
}

// consumed credits n bytes that a handler has read from a stream that stays open. The end of the stream returns all of its
// bytes, so the handler then passes the negative sum.
func (m *meter) consumed(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.input -= n
	m.settle()
	m.valve.ResumeReading()
}

// settle updates the account, and reports whether reading must wait. The caller holds mu.
func (m *meter) settle() (wait bool) {
	if m.closed.Load() {
		return false
	}
	parked, fits := max(len(m.streams)-1, 0)*streamBytes, true
	if parked < m.parked {
		m.account.Unpark(m.parked - parked)
	} else if parked > m.parked {
		fits = m.account.Park(parked - m.parked)
	}
	if fits {
		m.parked = parked
	}
	in := budget.Input{Capacity: max(m.input, 0), Length: max(m.input, 0)}
	if m.input > largeInputBytes {
		in.Frame = m.reservation
	}
	if wait = m.account.SetInput(in); !fits || m.account.Evicted() {
		m.valve.Close(budget.ErrExhausted)
		return false
	}
	return wait
}

// hold charges n bytes of output, or returns them if n is negative.
func (m *meter) hold(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed.Load() {
		return
	}
	m.output += n
	if m.account.Buffer(n); n > 0 && m.account.Evicted() {
		m.valve.Close(budget.ErrExhausted)
	}
}

var outputs = sync.Pool{New: func() any { return new(make([]byte, 0, outputBytes)) }}

// newOutput returns an empty buffer for a response.
func newOutput() *[]byte { return outputs.Get().(*[]byte) }

// lend charges a buffer of newOutput until grpc-go has written or dropped it.
func (m *meter) lend(buf *[]byte) mem.Buffer {
	if len(*buf) <= outputBytes/8 { // streamBytes covers it
		defer recycle(&outputs, buf)
		return mem.SliceBuffer(bytes.Clone(*buf))
	}
	m.hold(cap(*buf))
	return mem.NewBuffer(buf, (*lender)(m))
}

// lender is the pool to which grpc-go returns the buffers of lend.
type lender meter

// Get implements mem.BufferPool.
func (*lender) Get(n int) *[]byte { return new(make([]byte, n)) }

// Put implements mem.BufferPool.
func (l *lender) Put(buf *[]byte) {
	(*meter)(l).hold(-cap(*buf))
	recycle(&outputs, buf)
}

func recycle(pool *sync.Pool, buf *[]byte) {
	if *buf = (*buf)[:0]; cap(*buf) <= maxKeptBytes {
		pool.Put(buf)
	}
}
