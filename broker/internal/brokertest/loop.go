package brokertest

import (
	"bytes"
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/reactor"
	"skylark/zerocopy"
)

// Sink is a connection whose peer takes everything at once.
type Sink struct {
	reactor.Conn
	id  uint64
	ctx any
}

var sinkIDs atomic.Uint64

func (c *Sink) ID() uint64 { return c.id }

func (c *Sink) RemoteAddr() netip.AddrPort { return SinkAddr }

func (c *Sink) LocalAddr() netip.AddrPort { return SinkAddr }

func (c *Sink) PendingBytes() int { return 0 }

func (c *Sink) Context() any { return c.ctx }

func (c *Sink) SetContext(v any) { c.ctx = v }

func (c *Sink) Close(error) {}

func (c *Sink) Send([]byte) error { return nil }

func (c *Sink) SendOutbox(o *reactor.Outbox) error {
	o.Release()
	return nil
}

var SinkAddr = netip.MustParseAddrPort("127.0.0.1:4711")

// Loop serves frames on a broker as an event loop does, without the network.
type Loop struct {
	b      *Instance
	Conn   *Sink
	Frames []codec.Frame
	Out    reactor.Outbox
}

func NewLoop(t testing.TB, b *Instance, reqs ...*codec.Command) *Loop {
	p := &Loop{b: b, Conn: &Sink{id: sinkIDs.Add(1) | 1<<60}}
	require.NoError(t, b.Server.OnOpen(p.Conn))
	t.Cleanup(func() { b.Server.OnClose(p.Conn, nil) })
	for i, req := range reqs {
		req.Opaque = int32(i)
		f, _, _, err := codec.SplitFrame(req.AppendTo(nil), codec.MaxFrameBytes)
		require.NoError(t, err)
		p.Frames = append(p.Frames, f)
	}
	return p
}

// Turn serves all frames in one turn and drops the answers.
func (p *Loop) Turn() {
	p.b.Server.OnFrames(p.Conn, p.Frames, &p.Out)
	p.Out.Release()
}

// Answers serves one turn and decodes what it wrote.
func (p *Loop) Answers(t testing.TB) (out []*codec.Command) {
	t.Helper()
	p.b.Server.OnFrames(p.Conn, p.Frames, &p.Out)
	var buf []byte
	p.Out.Each(func(part []byte, _ zerocopy.Owner) { buf = append(buf, part...) })
	p.Out.Release()
	for len(buf) > 0 {
		f, n, _, err := codec.SplitFrame(buf, codec.MaxFrameBytes)
		require.NoError(t, err)
		require.NotZero(t, n)
		var c codec.Command
		require.NoError(t, c.Decode(f))
		out = append(out, c.Clone())
		buf = buf[n:]
	}
	return out
}

const BenchConf = "mappedFileSizeCommitLog=268435456\nmappedFileSizeConsumeQueue=6000000\nmessageIndexEnable=false\n"

// BenchProps are the properties a Java producer sends.
const BenchProps = "KEYS\x01k1\x02UNIQ_KEY\x017F00000100005C6C0000000000111D54\x02WAIT\x01true\x02TAGS\x01TagA"

// Repeat makes n requests of one kind.
func Repeat(n int, make func(i int) *codec.Command) (out []*codec.Command) {
	for i := range n {
		out = append(out, make(i))
	}
	return out
}

// FillQueue stores n messages of 1 KiB in queue 0 of T.
func FillQueue(t testing.TB, b *Instance, n int) {
	t.Helper()
	b.CreateTopic("T", 1, 6)
	b.CreateGroup("g", nil)
	data := bytes.Repeat([]byte("x"), 1024)
	for i := range n {
		b.MustSend("T", 0, BenchProps, string(append(data[:1020:1020], fmt.Sprintf("%04d", i)...)))
	}
	b.WaitQueue("T", 0, n)
	b.Do(PullRequest("g", "T", 0, 0, 0)) // only its first pull leaves the event loop, for the list of readers
}
