package reactortest

import (
	"bytes"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/budget"
	"skylark/internal/testkit/badmap"
	"skylark/internal/testkit/short"
	"skylark/reactor"
	"skylark/zerocopy"
)

const smallBudget = 16 << 20

// startWithBudget starts an engine that closes connections only for their memory.
func startWithBudget(t *testing.T, h Harness, limitBytes int64) (*rig, *budget.Budget) {
	b := budget.New(limitBytes)
	return start(t, h, smallSockets(reactor.Options{Budget: b, SlowReaderTimeout: never, ReadBufferBytes: 32 << 10})), b
}

func (r *rig) requireEcho(size int) {
	r.t.Helper()
	_, body := r.dial().call("echo", pattern(0, size))
	require.True(r.t, bytes.Equal(pattern(0, size), body))
}

func testStalledSenders(t *testing.T, h Harness) {
	short.Skip(t, "it takes seconds on each engine")
	for _, size := range []int{200 << 10, 1 << 20} { // without and with a reservation
		r, b := startWithBudget(t, h, smallBudget)
		half := appendFrame(nil, "echo", make([]byte, size))[:size/2]
		var writers sync.WaitGroup
		for range 4 * smallBudget / size {
			c := r.dial()
			writers.Go(func() { _, _ = c.nc.Write(half) }) // fails if the connection is evicted
		}
		require.ErrorIs(t, r.closed(), budget.ErrExhausted)
		for range 4 * smallBudget / size {
			receive(t, r.server.opens, "OnOpen")
		}
		eventually(t, func() bool { return b.Used() <= smallBudget }, "the budget holds")
		r.requireEcho(100)
		if size == 1<<20 {
			r.requireEcho(size)
		}
		r.stop()
		writers.Wait()
	}
}

func testStalledReaders(t *testing.T, h Harness) {
	r, b := startWithBudget(t, h, smallBudget)
	for range 32 {
		c := r.dial().slow()
		sc := r.opened(c)
		_ = sc.Send(make([]byte, 2<<20)) // fails if the connection is evicted
	}
	require.ErrorIs(t, r.closed(), budget.ErrExhausted)
	eventually(t, func() bool { return b.Used() <= smallBudget }, "the budget holds")
	eventually(t, func() bool { return r.logged("connectionBufferMaxBytes") }, "logged")
	r.requireEcho(100)
}

// Healthy senders of four times the budget are slowed down, and none is closed.
func testLargeFramesTakeTurns(t *testing.T, h Harness) {
	r, b := startWithBudget(t, h, smallBudget)
	if r.engine.Name() == "kqueue" {
		t.Skip("this engine cannot stop reading")
	}
	const senders = 32
	frame := appendFrame(nil, "quiet", make([]byte, 2<<20))
	var writers sync.WaitGroup
	for range senders {
		c := r.dial()
		writers.Go(func() { _, _ = (&net.Buffers{frame, frame}).WriteTo(c.nc) }) // a failure shows in the count
	}
	eventually(t, func() bool { return r.server.frames.Load() == 2*senders }, "all frames arrive")
	writers.Wait()
	require.Zero(t, b.Evictions())
}

// More peers stop reading than an io_uring loop has sends to begin with.
func testReaderAmongStalledOnes(t *testing.T, h Harness) {
	r, b := startWithBudget(t, h, budget.DefaultLimitBytes)
	frame := appendFrame(nil, "", pattern(0, 2<<20))
	var c *client
	for range 2*70 + 1 {
		c = r.dial().slow()
		require.NoError(t, sendMapped(r.opened(c), frame))
	}
	_, body := c.receive()
	require.Len(t, body, 2<<20)
	require.Zero(t, b.Evictions(), "mapped ranges cost no budget")
}

// lasting owns a range that outlives the engine.
type lasting struct{}

func (lasting) Release() {}

func sendMapped(c reactor.Conn, b []byte) error {
	var segments zerocopy.Segments
	var out reactor.Outbox
	segments.Add(zerocopy.Segment{Bytes: b, Owner: lasting{}})
	out.AddSegments(&segments)
	return c.SendOutbox(&out)
}

func testUnreadableMapping(t *testing.T, h Harness) {
	unreadable := badmap.New(t, 64<<10)
	r := start(t, h, reactor.Options{})
	_ = sendMapped(r.opened(r.dial()), unreadable) // some engines fail here, others later
	require.Error(t, r.closed())
	eventually(t, func() bool { return r.logged("level=ERROR") }, "logged")
	r.requireEcho(100)
}
