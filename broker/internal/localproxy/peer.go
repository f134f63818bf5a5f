package localproxy

import (
	"net/netip"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/budget"
	"skylark/reactor"
	"skylark/reactor/rpc"
)

var lastPeer atomic.Uint64

// nextPeerID counts down from the top, far from the numbers of real connections.
func nextPeerID() uint64 { return ^lastPeer.Add(1) }

// peer is the reactor.Conn by which the services know a gRPC client or one of its requests.
type peer struct {
	id      uint64
	remote  netip.AddrPort
	account *budget.Account
	context any
	// deliver takes what the broker writes. It must not wait.
	deliver func(*codec.Command) error
	pending atomic.Int64
}

func newPeer(remote netip.AddrPort, deliver func(*codec.Command) error) *peer {
	return &peer{id: nextPeerID(), remote: remote, deliver: deliver}
}

// IsClient reports whether c stands for a gRPC client.
func IsClient(c reactor.Conn) bool {
	_, ok := c.(*peer)
	return ok
}

func (p *peer) ID() uint64                 { return p.id }
func (p *peer) RemoteAddr() netip.AddrPort { return p.remote }
func (p *peer) LocalAddr() netip.AddrPort  { return netip.AddrPort{} }
func (p *peer) Account() *budget.Account   { return p.account }
func (p *peer) PendingBytes() int          { return int(p.pending.Load()) }
func (p *peer) Context() any               { return p.context }
func (p *peer) SetContext(v any)           { p.context = v }

// Close has nothing to end. The broker forgets a client that it closes, and the next heartbeat registers that again.
func (p *peer) Close(error) {}

func (p *peer) Send(frames []byte) error {
	for len(frames) > 0 {
		f, n, _, err := codec.SplitFrame(frames, len(frames))
		var cmd codec.Command
		if err != nil || n == 0 || p.deliver == nil || cmd.Decode(f) != nil {
			return reactor.ErrClosed
		}
		if err := p.deliver(cmd.Clone()); err != nil {
			return err
		}
		frames = frames[n:]
	}
	return nil
}

// SendOutbox ignores ranges of the log, which only pulls have.
func (p *peer) SendOutbox(o *reactor.Outbox) error {
	defer o.Release()
	return p.Send(o.Buffer())
}

// submit hands the server a command as an event loop would.
func (p *peer) submit(server *rpc.Server, cmd *codec.Command) error {
	data := cmd.AppendTo(nil)
	f, _, _, err := codec.SplitFrame(data, len(data))
	if err != nil {
		return err
	}
	var out reactor.Outbox
	server.OnFrames(p, []codec.Frame{f}, &out)
	return p.SendOutbox(&out)
}
