package localproxy

import (
	"context"

	"skylark/broker/conn"
	"skylark/broker/internal/clients"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/access"
	"skylark/internal/shared/backend"
	"skylark/reactor"
)

const (
	// maxRelayBytes bounds the broker's requests that wait for one client. Each counts as its body plus relayBytes.
	maxRelayBytes, relayBytes = 8 << 20, 8 << 10
)

// session puts a gRPC client into the broker's tables of producers and consumers.
type session struct {
	b      *Backend
	client backend.Client
	peer   *peer // nil before the first heartbeat
}

// Connect implements backend.Backend.
func (b *Backend) Connect(c backend.Client) backend.Session { return &session{b: b, client: c} }

// Heartbeat implements backend.Session.
func (s *session) Heartbeat(_ context.Context, c *backend.Call, language codec.LanguageCode, hb *body.HeartbeatData) error {
	if _, err := s.b.admit(c, s.b.name, codec.ReqHeartBeat, hb); err != nil {
		return err
	}
	if s.peer == nil {
		p := newPeer(c.Remote, s.relay)
		if err := s.b.o.Server.OnOpen(p); err != nil {
			return err
		}
		s.peer = p
	}
	clients.SessionOf(s.peer).Registrant.Store(access.CallerOf(c.Principal))
	_, err := s.b.o.Clients.Heartbeat(conn.Client{Conn: s.peer, Language: language, Version: codec.AnnouncedVersion}, hb)
	return err
}

// Close implements backend.Session.
func (s *session) Close() {
	if s.peer != nil {
		s.b.o.Server.OnClose(s.peer, nil)
	}
}

// relay passes a request of the broker to the client, and its response back.
func (s *session) relay(req *codec.Command) error {
	p, n := s.peer, int64(relayBytes+len(req.Body))
	if p.pending.Load() > maxRelayBytes {
		return reactor.ErrSlowReader
	}
	p.pending.Add(n)
	go func() {
		defer p.pending.Add(-n)
		if resp := s.client.Serve(context.Background(), s.b.name, req); !req.IsOneway() {
			_ = p.submit(s.b.o.Server, resp) // the broker's call times out
		}
	}()
	return nil
}
