package reactortest

import (
	"bytes"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/budget"
	"skylark/internal/testkit/short"
	"skylark/internal/testkit/testcert"
	"skylark/reactor"
)

// serverTLS is a TLS hook with a fresh certificate.
func serverTLS(t *testing.T) func(net.Conn) net.Conn {
	cfg := &tls.Config{Certificates: []tls.Certificate{testcert.NewAuthority(t).Pair}}
	return func(nc net.Conn) net.Conn { return tls.Server(nc, cfg) }
}

func (r *rig) dialTLS() (*client, *tls.Conn) {
	r.t.Helper()
	nc, err := dialEngine(r.h, r.engine)
	require.NoError(r.t, err)
	tc := tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
	require.NoError(r.t, tc.Handshake())
	return r.client(tc), tc
}

func testTLS(t *testing.T, h Harness) {
	r := start(t, h, smallSockets(reactor.Options{TLS: serverTLS(t), HighWatermarkBytes: 64 << 20}))
	plain := r.dial()
	r.opened(plain)
	c, tc := r.dialTLS()
	sc := r.opened(c)
	require.Equal(t, tc.LocalAddr().String(), sc.RemoteAddr().String())
	require.Equal(t, r.engine.Addrs()[0], sc.LocalAddr())
	require.Equal(t, 2, r.engine.Connections())
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.send("echo", pattern(0, 3<<20))
	}()
	_, body := c.receive()
	receive(t, done, "the write")
	require.True(t, bytes.Equal(pattern(0, 3<<20), body))
	_, body = c.call("mapped 5 100000", nil)
	for i := range 5 {
		require.True(t, bytes.Equal(pattern(i*100_000, 100_000), body[i*100_000:(i+1)*100_000]))
	}
	_, body = c.call("later", []byte("from elsewhere"))
	require.Equal(t, "from elsewhere", string(body))
	plain.call("echo", nil)

	// the peer goes while much waits for it
	c.send("mapped 10 1000000", nil)
	eventually(t, func() bool { return sc.PendingBytes() > 0 }, "the socket is full")
	_ = tc.NetConn().(*net.TCPConn).SetLinger(0)
	_ = tc.NetConn().Close()
	_ = r.closed()
	eventually(t, func() bool { return r.engine.Connections() == 1 }, "it is gone")

	// the server says farewell
	c, _ = r.dialTLS()
	_, body = c.call("last", []byte("farewell"))
	require.Equal(t, "farewell", string(body))
	c.expectEnd()
	require.ErrorIs(t, r.closed(), errAsked)

	// no handshake at all
	junk := r.dial()
	junk.write([]byte("\x16\x03\x01\x00\x05junk and more junk"))
	junk.expectEnd()
	eventually(t, func() bool { return r.engine.Connections() == 1 }, "it is gone")

	// stopped while open, and in the middle of a handshake
	r.dialTLS()
	half := r.dial()
	half.write([]byte{0x16})
	eventually(t, func() bool { return r.engine.Connections() == 3 }, "all are in")
	plain.call("echo", nil)
	r.stop()
	half.expectEnd()
}

func testTLSDisabled(t *testing.T, h Harness) {
	r := start(t, h, reactor.Options{})
	c := r.dial()
	c.write([]byte("\x16\x03\x01\x00\x05hello"))
	c.expectEnd()
	eventually(t, func() bool { return r.logged("TLS is disabled") }, "logged")
	eventually(t, func() bool { return r.engine.Connections() == 0 }, "it is gone")
	require.Empty(t, r.server.opens)
}

func testTLSRequired(t *testing.T, h Harness) {
	r := start(t, h, reactor.Options{TLS: serverTLS(t), RequireTLS: true})
	c := r.dial()
	c.write(appendFrame(nil, "echo", nil))
	c.expectEnd()
	eventually(t, func() bool { return r.logged("TLS is required") }, "logged")
	require.Empty(t, r.server.opens)
	c, _ = r.dialTLS()
	c.call("echo", nil)
}

// socket returns the connection below TLS, if any.
func (c *client) socket() net.Conn {
	if tc, ok := c.nc.(*tls.Conn); ok {
		return tc.NetConn()
	}
	return c.nc
}

// testOverTLS repeats the tests of the data path with encrypted connections.
func testOverTLS(t *testing.T, plain Harness) {
	short.Skip(t, "it takes seconds on each engine")
	h, hook := plain, serverTLS(t)
	h.New = func(o reactor.Options) reactor.Engine {
		o.TLS, o.RequireTLS = hook, true
		return plain.New(o)
	}
	var dials atomic.Uint32
	h.Dial = func(e reactor.Engine) (net.Conn, error) {
		nc, err := dialEngine(plain, e)
		if err != nil {
			return nil, err
		}
		version := []uint16{tls.VersionTLS12, tls.VersionTLS13}[dials.Add(1)%2]
		tc := tls.Client(nc, &tls.Config{InsecureSkipVerify: true, MaxVersion: version})
		return tc, tc.Handshake()
	}
	run := func(name string, test func(*testing.T, Harness)) { t.Run(name, func(t *testing.T) { test(t, h) }) }
	run("BigFrames", testBigFrames)
	run("Pipelining", testPipelining)
	run("SentIsTold", testSentIsTold)
	run("LastWords", testLastWords)
	run("LastRequestsOfAClosedPeer", testLastRequestsOfAClosedPeer)
	run("MappedRanges", testMappedRanges)
	run("MappedToSlowReader", testMappedToSlowReader)
	run("MappedToClosed", testMappedToClosed)
	run("HeapIsCopied", testHeapIsCopied)
	run("SlowReaderIsPaused", testSlowReaderIsPaused)
	run("SlowReaderIsClosed", testSlowReaderIsClosed)
	run("ManyWriters", testManyWriters)
	run("StalledReaders", testStalledReaders)
	run("LargeFramesTakeTurns", testLargeFramesTakeTurns)
	run("UnreadableMapping", testUnreadableMapping)
}

func testHandshakeLimits(t *testing.T, h Harness) {
	r := start(t, h, reactor.Options{TLS: serverTLS(t), HandshakeTimeout: 20 * time.Millisecond})
	c := r.dial()
	c.write([]byte{0x16})
	c.expectEnd()
	eventually(t, func() bool { return r.logged("handshake took too long") }, "logged")

	b := budget.New(smallBudget)
	r = start(t, h, reactor.Options{TLS: serverTLS(t), MaxHandshakes: 4, HandshakeTimeout: time.Hour, Budget: b})
	for range 5 {
		r.dial().write([]byte{0x16})
	}
	eventually(t, func() bool { return r.logged("too many unfinished") && r.engine.Connections() == 4 }, "one is closed")
	eventually(t, func() bool { return b.Used() > 64<<10 }, "handshakes count in the budget")
	c, _ = r.dialTLS()
	c.call("echo", nil)
}

// A one-way request is served though the stream ends before the server has finished its handshake.
func testRequestBehindHandshake(t *testing.T, h Harness) {
	r := start(t, h, reactor.Options{TLS: serverTLS(t)})
	if r.engine.Name() == "kqueue" {
		t.Skip("this engine cannot stop reading")
	}
	for range 20 {
		c, _ := r.dialTLS()
		c.send("quiet", nil)
		require.NoError(t, c.socket().(*net.TCPConn).CloseWrite())
		require.NoError(t, r.closed())
	}
	require.EqualValues(t, 20, r.server.frames.Load())
}

func testBadRecords(t *testing.T, h Harness) {
	r := start(t, h, reactor.Options{TLS: serverTLS(t)})
	for _, record := range [][]byte{
		append([]byte{0x17, 3, 3, 0, 32}, pattern(0, 32)...),
		{0x17, 3, 3, 0xff, 0xff},
		appendFrame(nil, "echo", nil),
	} {
		c, _ := r.dialTLS()
		c.call("echo", nil)
		_, err := c.socket().Write(record)
		require.NoError(t, err)
		require.ErrorContains(t, r.closed(), "tls:")
	}
	require.EqualValues(t, 3, r.server.frames.Load())
}
