// Package cluster is the gRPC layer's backend in cluster mode. It reaches Skylark and Java brokers over three kinds of
// connection:
//
//   - Sends, acks and other short requests of all clients share a few, so that one write carries many of them.
//   - The long polls of each client connection have their own. Closing it is the only way to withdraw a poll.
//   - Each client is registered over its own, because brokers identify a client by its connection.
package cluster

import (
	"context"
	"crypto/rand"
	"net/netip"
	"runtime"
	"slices"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/internal/protocol"
	"skylark/internal/shared/access"
	"skylark/internal/shared/backend"
	"skylark/internal/shared/remote"
	"skylark/internal/shared/resperr"
	"skylark/proxy/internal/upstream"
)

// coresPerConnection sets the number of shared connections to a broker.
const coresPerConnection = 2

// repeatTime bounds the repetition of a request. That of an ack outlasts its call, which may be shorter than a failover.
const repeatTime, repeatPause = 5 * time.Second, 50 * time.Millisecond

// Backend implements backend.Backend.
type Backend struct {
	backend.Metadata
	remote.Messages
	cluster  *upstream.Cluster
	shared   []*client.Client
	polls    *pollLinks
	registry *registry
}

// New returns a backend without connections.
func New(cluster *upstream.Cluster) *Backend {
	b := &Backend{Metadata: cluster, cluster: cluster, polls: newPollLinks(cluster.ClientOptions()),
		registry: newRegistry(cluster.ClientOptions())}
	b.Invoke = b.invoke
	o := cluster.ClientOptions()
	o.Serialize, o.CoalesceWrites, o.CallTimeout = codec.SerializeROCKETMQ, true, upstream.RequestTimeout
	for range max(1, runtime.GOMAXPROCS(0)/coresPerConnection) {
		b.shared = append(b.shared, client.New(o))
	}
	cluster.Every(pollLinkIdleTime, b.polls.closeIdle)
	return b
}

// Close closes the connections. The gRPC layer must have stopped.
func (b *Backend) Close() {
	for _, c := range b.shared {
		_ = c.Close() // never fails
	}
	b.polls.closeIf(func(*pollLink) bool { return true })
}

// Enforced implements backend.Backend.
func (b *Backend) Enforced() bool { return b.cluster.Access.Enforced() }

// Authenticate implements backend.Backend.
func (b *Backend) Authenticate(ctx context.Context, c backend.Credentials, from netip.AddrPort) (p backend.Principal,
	err error) {
	var denied error
	err = b.cluster.Authenticate(ctx, c.User, c.ReachesBroker, func() error {
		p, denied = b.cluster.Access.AuthenticateContent(c, from)
		return denied
	})
	if denied != nil {
		b.cluster.Access.Audit.Denial(c.User, from, c.Method, denied)
	}
	return p, err
}

// Send implements backend.Messages.
func (b *Backend) Send(ctx context.Context, c *backend.Call, broker string, h *codec.SendMessageHeader, body []byte) (
	backend.Sent, error) {
	sent, err := b.Messages.Send(ctx, c, broker, h, body)
	if code := upstream.Code(err); code == codec.RespTopicNotExist || code == codec.RespInvalidParameter {
		b.cluster.ReloadTopic(ctx, string(h.Topic)) // the queue may be gone, and SDKs use up their attempts at once
	} else if err != nil {
		b.cluster.RefreshTopic(string(h.Topic))
		err = b.cluster.ExplainAbsence(string(h.Topic), broker, err)
	}
	return sent, err
}

// Pop implements backend.Messages.
func (b *Backend) Pop(ctx context.Context, c *backend.Call, broker string, h *codec.PopMessageRequestHeader, buf []byte) (
	backend.Popped, error) {
	if sent := time.Now(); !h.Order {
		switch ordered, err := b.cluster.OrderedAt(ctx, broker, h.ConsumerGroup); {
		case ordered:
			h.Order = true // for the caller too, which must not skip a message then
		case ctx.Err() != nil, upstream.Unavailable(nil, err) && b.cluster.AwaitSuccessor(ctx, broker, sent, upstream.PollWait):
			return backend.Popped{}, nil
		case err != nil:
			b.cluster.RefreshTopic(h.Topic)
			return backend.Popped{}, err
		}
	}
	if h.Order && h.AttemptID == "" { // simple consumers send none
		h = new(*h)
		h.AttemptID = rand.Text()
	}
	popped, interrupted, err := b.pop(ctx, c, broker, h, buf)
	if interrupted && h.Order {
		// The old master may have locked a queue for a response that is lost. The same attempt gets those messages.
		h = new(*h)
		repeat(ctx, func() bool {
			// Brokers refuse a pop that arrives 500 ms late, and this one must connect first.
			h.PollTime, h.BornTime = 0, time.Now().Add(repeatTime).UnixMilli()
			again, interrupted, err := b.pop(ctx, c, broker, h, buf)
			if err == nil {
				popped = again
			}
			return !interrupted && !unavailable(err)
		})
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return backend.Popped{}, nil
	case err != nil:
		b.cluster.RefreshTopic(h.Topic)
	}
	return popped, err
}

// pop returns no messages if a failover has interrupted it.
func (b *Backend) pop(ctx context.Context, c *backend.Call, broker string, h *codec.PopMessageRequestHeader, buf []byte) (
	popped backend.Popped, interrupted bool, err error) {
	limit := time.Duration(h.PollTime)*time.Millisecond + upstream.RequestTimeout
	wait := upstream.PollWait
	if h.Order { // giving up would leave the queue locked for the invisible time
		wait = upstream.FailoverTime
	}
	popped, err = remote.Messages{Invoke: func(ctx context.Context, c *backend.Call, broker string, req *codec.Command) (
		*codec.Command, error) {
		sent := time.Now()
		resp, err := b.poll(ctx, c, broker, req, limit)
		if interrupted = upstream.Unavailable(resp, err) && b.cluster.AwaitSuccessor(ctx, broker, sent, wait); interrupted {
			return codec.NewResponse(req, codec.RespPollingTimeout, ""), nil
		}
		return resp, err
	}}.Pop(ctx, c, broker, h, buf)
	return popped, interrupted, err
}

// Silent implements grpcserver.Scout.
func (b *Backend) Silent(broker string) bool { return b.cluster.Silent(broker) }

// HasMessages implements grpcserver.Scout.
func (b *Backend) HasMessages(ctx context.Context, c *backend.Call, broker string, h *codec.PopMessageRequestHeader) bool {
	question := &codec.NotificationRequestHeader{ConsumerGroup: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID,
		BornTime: time.Now().UnixMilli(), Order: h.Order, ExpType: h.ExpType, Exp: h.Exp, ClientID: h.LiteClient,
		IsLiteConsumer: new(h.LiteClient != "")}
	var answer codec.NotificationResponseHeader
	resp, err := remote.Check(b.invoke(ctx, c, broker, protocol.NewRequest(codec.ReqNotification, question)))
	return err == nil && codec.DecodeHeader(resp, &answer) == nil && answer.HasMsg
}

// Ack implements backend.Messages. It repeats an ack that a failover has interrupted, because simple consumers do not, and
// a second ack changes nothing.
func (b *Backend) Ack(ctx context.Context, c *backend.Call, broker string, acks []codec.AckMessageRequestHeader,
	errs []error) {
	sent := time.Now()
	b.Messages.Ack(ctx, c, broker, acks, errs)
	if !slices.ContainsFunc(errs, unavailable) {
		return
	}
	ctx = context.WithoutCancel(ctx)
	if !b.cluster.AwaitSuccessor(ctx, broker, sent, upstream.FailoverTime) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, repeatTime)
	defer cancel()
	repeat(ctx, func() bool {
		var again []codec.AckMessageRequestHeader
		var places []int
		for i := range acks {
			if unavailable(errs[i]) {
				again, places = append(again, acks[i]), append(places, i)
			}
		}
		results := make([]error, len(again))
		b.Messages.Ack(ctx, c, broker, again, results)
		for j, i := range places {
			errs[i] = results[j]
		}
		return !slices.ContainsFunc(results, unavailable)
	})
}

// unavailable reports whether a failover can cause an error.
func unavailable(err error) bool {
	return err != nil && upstream.Unavailable(&codec.Command{Code: upstream.Code(err)}, nil)
}

// repeat tries until repeatTime is over, because a new master refuses changes until its slaves are in sync.
func repeat(ctx context.Context, try func() (done bool)) {
	for began := time.Now(); ; {
		if last := time.Since(began) >= repeatTime; try() || last { // a try can itself wait until a master serves
			return
		}
		if !clock.Sleep(clock.System, repeatPause, nil, ctx.Done()) {
			return
		}
	}
}

// SendBack implements backend.Messages.
func (b *Backend) SendBack(ctx context.Context, c *backend.Call, broker string,
	h *codec.ConsumerSendMsgBackRequestHeader) error {
	if err := b.cluster.AuthorizeSendBack(ctx, access.CallerOf(c.Principal), broker, h); err != nil {
		return denial(c, err)
	}
	return b.Messages.SendBack(ctx, c, broker, h)
}

// EndTransaction implements backend.Messages.
func (b *Backend) EndTransaction(ctx context.Context, c *backend.Call, broker string,
	h *codec.EndTransactionRequestHeader) error {
	if err := b.cluster.AuthorizeEnd(ctx, access.CallerOf(c.Principal), broker, h); err != nil {
		return denial(c, err)
	}
	return b.Messages.EndTransaction(ctx, c, broker, h)
}

// denial records a refusal of access control. ACL 1.0 uses SYSTEM_ERROR for that. Other errors pass unchanged.
func denial(c *backend.Call, err error) error {
	p, ok := c.Principal.(*access.Principal)
	if code := upstream.Code(err); !ok || code != codec.RespSystemError && code != codec.RespNoPermission ||
		resperr.CauseOf(err) == protocol.Expired {
		return err
	}
	return p.Record(backend.Errorf(codec.RespNoPermission, "%v", err))
}

func (b *Backend) invoke(ctx context.Context, c *backend.Call, broker string, req *codec.Command) (*codec.Command, error) {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) > upstream.RequestTimeout {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, upstream.RequestTimeout)
		defer cancel()
	}
	// Linux gives outgoing connections even ports.
	return b.call(ctx, b.shared[int(c.Remote.Port()/2)%len(b.shared)], c, broker, req)
}

func (b *Backend) poll(ctx context.Context, c *backend.Call, broker string, req *codec.Command, limit time.Duration) (
	*codec.Command, error) {
	return b.polls.poll(ctx, pollKey{c.Remote, broker}, limit,
		func(ctx context.Context, via *client.Client) (upstream.Link, error) {
			return b.cluster.Connect(ctx, via, broker)
		},
		func(ctx context.Context, conn upstream.Link) (*codec.Command, error) {
			return b.callOn(ctx, conn, c, broker, req)
		})
}

// call never repeats a request: the broker may have carried it out, and only the client knows whether to try again.
func (b *Backend) call(ctx context.Context, via *client.Client, c *backend.Call, broker string, req *codec.Command) (
	*codec.Command, error) {
	conn, err := b.cluster.Connect(ctx, via, broker)
	if upstream.Code(err) == codec.RespBrokerNotExist && req.Lookup("extraInfo") != nil { // the name came from a receipt
		return nil, backend.Errorf(codec.RespMessageIllegal, "%v", err)
	}
	if err != nil {
		return nil, err
	}
	return b.callOn(ctx, conn, c, broker, req)
}

func (b *Backend) callOn(ctx context.Context, conn upstream.Link, c *backend.Call, broker string, req *codec.Command) (
	*codec.Command, error) {
	if protocol.Is(req.Code, protocol.Hides) && b.cluster.IsFormerName(broker) {
		return nil, backend.Errorf(codec.RespBrokerNotExist, "the queues of %s have moved to a broker of another name", broker)
	}
	caller := access.CallerOf(c.Principal)
	protocol.To(conn.Addressee).Apply(req)
	req = b.cluster.Access.SignFor(caller, req, upstream.TakesTokens(conn.Conn))
	if req.IsOneway() {
		return nil, upstream.Refusal(conn.Oneway(req))
	}
	resp, err := conn.Call(ctx, req)
	b.cluster.NoteResponse(caller, resp)
	return resp, upstream.Refusal(err)
}

// SubscribeLite implements backend.Messages. It prefers the connection of the client's heartbeats, because a Java
// broker sends its notices back on the same one.
func (b *Backend) SubscribeLite(ctx context.Context, c *backend.Call, broker string, change *body.LiteSubscription) error {
	messages := b.Messages
	if via := b.registry.clientOf(broker, change.ClientID); via != nil {
		messages.Invoke = func(ctx context.Context, c *backend.Call, broker string, req *codec.Command) (*codec.Command, error) {
			return b.call(ctx, via, c, broker, req)
		}
	}
	return messages.SubscribeLite(ctx, c, broker, change)
}
