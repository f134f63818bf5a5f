package proxy

import (
	"context"
	"sync"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/backend"
	"skylark/proxy/internal/cluster"
	"skylark/proxy/internal/upstream"
)

// referring is a Backend that works as in cluster mode while a mirror of its broker routes to its source.
type referring struct {
	backend.Backend
	refers func() bool
	view   func() *upstream.Cluster

	mu      sync.Mutex
	cluster *upstream.Cluster
	remote  *cluster.Backend
}

// Close is called after the gRPC layer has stopped.
func (r *referring) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.remote != nil {
		r.remote.Close()
		r.cluster.Close()
	}
}

func (r *referring) current() backend.Backend {
	if !r.refers() {
		return r.Backend
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.remote == nil {
		r.cluster = r.view()
		r.remote = cluster.New(r.cluster)
	}
	return r.remote
}

// Topic implements backend.Metadata.
func (r *referring) Topic(ctx context.Context, name string, create bool) (*backend.Topic, error) {
	return r.current().Topic(ctx, name, create)
}

// Send implements backend.Messages.
func (r *referring) Send(ctx context.Context, c *backend.Call, broker string, h *codec.SendMessageHeader, data []byte,
) (backend.Sent, error) {
	return r.current().Send(ctx, c, broker, h, data)
}

// Pop implements backend.Messages.
func (r *referring) Pop(ctx context.Context, c *backend.Call, broker string, h *codec.PopMessageRequestHeader, buf []byte,
) (backend.Popped, error) {
	return r.current().Pop(ctx, c, broker, h, buf)
}

// Silent implements grpcserver.Scout.
func (r *referring) Silent(broker string) bool {
	remote, ok := r.current().(*cluster.Backend)
	return ok && remote.Silent(broker)
}

// HasMessages implements grpcserver.Scout.
func (r *referring) HasMessages(ctx context.Context, c *backend.Call, broker string, h *codec.PopMessageRequestHeader) bool {
	remote, ok := r.current().(*cluster.Backend)
	return ok && remote.HasMessages(ctx, c, broker, h)
}

// Ack implements backend.Messages.
func (r *referring) Ack(ctx context.Context, c *backend.Call, broker string, acks []codec.AckMessageRequestHeader,
	errs []error) {
	r.current().Ack(ctx, c, broker, acks, errs)
}

// ChangeInvisible implements backend.Messages.
func (r *referring) ChangeInvisible(ctx context.Context, c *backend.Call, broker string,
	h *codec.ChangeInvisibleTimeRequestHeader) (*codec.ChangeInvisibleTimeResponseHeader, error) {
	return r.current().ChangeInvisible(ctx, c, broker, h)
}

// SendBack implements backend.Messages.
func (r *referring) SendBack(ctx context.Context, c *backend.Call, broker string, h *codec.ConsumerSendMsgBackRequestHeader,
) error {
	return r.current().SendBack(ctx, c, broker, h)
}

// EndTransaction implements backend.Messages.
func (r *referring) EndTransaction(ctx context.Context, c *backend.Call, broker string, h *codec.EndTransactionRequestHeader,
) error {
	return r.current().EndTransaction(ctx, c, broker, h)
}

// Recall implements backend.Messages.
func (r *referring) Recall(ctx context.Context, c *backend.Call, broker string, h *codec.RecallMessageRequestHeader,
) (string, error) {
	return r.current().Recall(ctx, c, broker, h)
}

// SubscribeLite implements backend.Messages.
func (r *referring) SubscribeLite(ctx context.Context, c *backend.Call, broker string, change *body.LiteSubscription) error {
	return r.current().SubscribeLite(ctx, c, broker, change)
}

// Connect implements backend.Backend.
func (r *referring) Connect(c backend.Client) backend.Session {
	at := r.current()
	return &referringSession{at.Connect(c), r, at, c}
}

// referringSession moves to the other backend with its client's next heartbeat.
type referringSession struct {
	backend.Session
	r      *referring
	at     backend.Backend
	client backend.Client
}

// Heartbeat implements backend.Session.
func (s *referringSession) Heartbeat(ctx context.Context, c *backend.Call, language codec.LanguageCode,
	hb *body.HeartbeatData) error {
	if now := s.r.current(); now != s.at {
		s.Close()
		s.Session, s.at = now.Connect(s.client), now
	}
	return s.Session.Heartbeat(ctx, c, language, hb)
}
