// Package localproxy is the backend of the gRPC layer in local mode. It calls the broker's services once package admit has
// accepted a request. Only while the master role moves does a request become a remoting command, so
// that the gate can hold and forward it.
package localproxy

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"skylark/broker/conn"
	"skylark/broker/group"
	"skylark/broker/internal/admit"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/local"
	"skylark/broker/internal/produce"
	"skylark/broker/internal/receive"
	"skylark/broker/internal/refusal"
	"skylark/broker/statictopic"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/latency"
	"skylark/internal/shared/access"
	"skylark/internal/shared/backend"
	"skylark/internal/shared/msgtrace"
	"skylark/internal/shared/remote"
	"skylark/reactor/rpc"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config  *config.Set
	Latency *latency.Recorder
	Durable *durable.Waiter
	Access  *access.Service
	Topics  *topic.Manager
	Groups  *group.Manager
	Clients interface {
		Heartbeat(cl conn.Client, hb *body.HeartbeatData) (resend bool, err error)
	}
	Produce  *produce.Service
	Delivery *delivery.Service
	Consume  interface {
		SendBack(h *codec.ConsumerSendMsgBackRequestHeader, owner string) (store.PhyOffset, error)
	}
	Receive *receive.Service
	Admit   *admit.Layer
	Self    *local.State
	Statics *statictopic.Manager
	Server  *rpc.Server
	// CreateTopics creates topics on first use, and lets a topic without a type take messages of all types.
	CreateTopics bool
}

// Backend implements backend.Backend.
type Backend struct {
	o     Options
	name  string
	gated remote.Messages

	roundMu sync.Mutex
	round   *ackRound // that acks can still join
}

// New returns a Backend.
func New(o Options) *Backend {
	b := &Backend{o: o, name: o.Config.Broker().BrokerName}
	b.gated.Invoke = b.invoke
	return b
}

// Enforced implements backend.Backend.
func (b *Backend) Enforced() bool { return b.o.Access.Enforced() }

// Authenticate implements backend.Backend.
func (b *Backend) Authenticate(_ context.Context, c backend.Credentials, from netip.AddrPort) (backend.Principal, error) {
	p, err := b.o.Access.AuthenticateContent(c, from)
	if err != nil {
		b.o.Access.Audit.Denial(c.User, from, c.Method, err)
	}
	return p, err
}

// createdQueues is what remoting clients ask for when they create a topic.
const createdQueues = 4

// Topic implements backend.Metadata. As in Java, a route has only this broker.
func (b *Backend) Topic(_ context.Context, name string, create bool) (_ *backend.Topic, err error) {
	t := b.o.Topics.Get(name)
	if t == nil {
		if err := b.o.Self.CheckTables(); err != nil {
			return nil, err
		}
		err = errors.New("create it with updateTopic")
		if create && b.o.CreateTopics && !codec.IsRetryTopic(name) && !b.o.Self.IsSlave() {
			t, err = b.o.Topics.CreateInSend(topic.CreateRequest{Topic: name, DefaultTopic: codec.AutoCreateTopicKey,
				QueueNums: createdQueues})
		}
		if err != nil {
			return nil, refusal.Newf(codec.RespTopicNotExist, "topic %s does not exist on broker %s: %v", name, b.name, err)
		}
	}
	kind := t.Config.Attributes["message.type"]
	if kind == "" && b.o.CreateTopics {
		kind = "MIXED"
	}
	route := &backend.Topic{Type: kind, Brokers: []body.QueueData{{BrokerName: b.name, ReadQueueNums: t.Config.ReadQueueNums,
		WriteQueueNums: t.Config.WriteQueueNums, Perm: t.Config.Perm & int32(b.o.Config.Broker().BrokerPermission)}}}
	route.Traced = msgtrace.Enabled(t.Config.Attributes)
	if m := b.o.Statics.Lookup([]byte(name)); m != nil {
		route.Static = make([]backend.StaticQueue, 0, len(m.Queues))
		for _, id := range slices.Sorted(maps.Keys(m.Queues)) {
			route.Static = append(route.Static, backend.StaticQueue{Broker: b.name, ID: id})
		}
	}
	return route, nil
}

// Traced implements backend.Metadata.
func (b *Backend) Traced(name string) bool {
	t := b.o.Topics.Get(name)
	return t != nil && msgtrace.Enabled(t.Config.Attributes)
}

// Shadowed implements backend.Metadata.
func (b *Backend) Shadowed(_ context.Context, _, qualified string) (bool, error) {
	return b.o.Topics.Get(qualified) != nil, nil
}

// Group implements backend.Metadata.
func (b *Backend) Group(_ context.Context, name string) (*body.SubscriptionGroupConfig, error) {
	if b.o.Groups.Get(name) == nil {
		if err := b.o.Self.CheckTables(); err != nil {
			return nil, err
		}
	}
	g, err := b.o.Groups.Find(name)
	if err != nil {
		return nil, refusal.New(refusal.Of(err))
	}
	return &g.Config, nil
}

// ReloadGroup implements backend.Metadata. Nothing is cached here.
func (*Backend) ReloadGroup(context.Context, string) {}

// Healthy reports whether clients should come to this broker.
func (b *Backend) Healthy() bool { return b.o.Admit.Stay(codec.ReqPopMessage) == nil }

// admit checks that a request is for this broker, and passes it through package admit. If moving is true, the request
// must go through the gate instead.
func (b *Backend) admit(c *backend.Call, broker string, code int, args any) (moving bool, err error) {
	if broker != b.name {
		return false, refusal.Newf(codec.RespMessageIllegal, "the request is for broker %.128q, but this is %s", broker, b.name)
	}
	denied, err := b.o.Admit.Admit(access.CallerOf(c.Principal), code, args)
	if denied {
		return false, c.Principal.(*access.Principal).Record(err)
	}
	return errors.Is(err, admit.ErrMoving), err
}

// invoke serves a request as if the client had sent it over remoting.
func (b *Backend) invoke(ctx context.Context, c *backend.Call, _ string, req *codec.Command) (*codec.Command, error) {
	responses := make(chan *codec.Command, 1)
	// The gRPC layer has charged the request, and the account would outlive this peer.
	p := newPeer(c.Remote, func(resp *codec.Command) error {
		select {
		case responses <- resp:
		default:
		}
		return nil
	})
	if err := b.o.Server.OnOpen(p); err != nil {
		return nil, err
	}
	defer b.o.Server.OnClose(p, nil)
	if c.Own {
		req = b.o.Access.SignFor(nil, req, false)
	}
	if err := p.submit(b.o.Server, access.CallerOf(c.Principal).Sign(req)); err != nil || req.IsOneway() {
		return nil, err
	}
	select {
	case resp := <-responses:
		return resp, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// awaitStored waits until the log up to end and the changes of the tables are confirmed, unless err is set.
func (b *Backend) awaitStored(end store.PhyOffset, err error) error {
	if err != nil {
		return err
	}
	return b.o.Durable.Wait(end)
}
