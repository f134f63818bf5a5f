// Package backend is the interface between the gRPC layer and the brokers. In local mode it is implemented by calls of one
// broker's services, and in cluster mode by remoting requests.
//
// The gRPC layer validates, authorizes names, chooses queues and builds receipts. A backend only carries requests out.
// All methods may wait and are safe for concurrent use. Unless stated otherwise they keep none of their arguments.
package backend

import (
	"context"
	"net/netip"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/budget"
	"skylark/internal/shared/resperr"
)

// Backend is all that the gRPC layer needs.
type Backend interface {
	Metadata
	Messages
	// Authenticate identifies the sender of a request. It is called for each request, unless Enforced is false.
	Authenticate(ctx context.Context, c Credentials, from netip.AddrPort) (Principal, error)
	// Enforced reports whether access control is on.
	Enforced() bool
	// Connect returns the session of a new client. It keeps c.
	Connect(c Client) Session
}

// Metadata describes topics and groups. It is consulted for each message, so it must be cheap. Results are read-only.
type Metadata interface {
	// Topic returns a topic or TOPIC_NOT_EXIST. With create, a backend that creates topics on demand may do so.
	Topic(ctx context.Context, name string, create bool) (*Topic, error)
	// Traced is Topic.Traced as far as it is known without waiting.
	Traced(topic string) bool
	// Shadowed reports whether the topic qualified exists, which then stands for the topic name in one namespace.
	Shadowed(ctx context.Context, name, qualified string) (bool, error)
	// Group returns a consumer group or SUBSCRIPTION_GROUP_NOT_EXIST. Brokers may create it on demand.
	Group(ctx context.Context, name string) (*body.SubscriptionGroupConfig, error)
	// ReloadGroup waits briefly until Group knows the changes that were made before the call.
	ReloadGroup(ctx context.Context, name string)
}

// Topic is the route and the type of a topic.
type Topic struct {
	// Type is the attribute message.type, or "" if there is none.
	Type string
	// Traced is the attribute trace.enable.
	Traced bool
	// Brokers are sorted by name. A message group maps to an index into their writable queues.
	Brokers []body.QueueData
	// All, unless nil, has the write queues of failed brokers too. Message groups use it, so that they do not move.
	All []body.QueueData
	// Static, unless nil, are the logical queues of a static topic in their order. Sends name those; pops read physical ones.
	Static []StaticQueue
}

// StaticQueue is a logical queue and the broker that leads it, or "" if that is unknown.
type StaticQueue struct {
	Broker string
	ID     int32
}

// Messages are the requests that the master of a broker name serves. Each returns once its effect is durable.
type Messages interface {
	// Send stores a message or a batch. A flush or replication that timed out is an error.
	Send(ctx context.Context, c *Call, broker string, h *codec.SendMessageHeader, body []byte) (Sent, error)
	// Pop waits up to h.PollTime for messages, or until ctx ends. Finding none is no error. It may use buf for the records.
	Pop(ctx context.Context, c *Call, broker string, h *codec.PopMessageRequestHeader, buf []byte) (Popped, error)
	// Ack acknowledges messages of one group, and sets errs[i] to the outcome of acks[i].
	Ack(ctx context.Context, c *Call, broker string, acks []codec.AckMessageRequestHeader, errs []error)
	ChangeInvisible(ctx context.Context, c *Call, broker string, h *codec.ChangeInvisibleTimeRequestHeader) (
		*codec.ChangeInvisibleTimeResponseHeader, error)
	// SendBack stores a dead letter. The client chose h.Offset: the backend checks that it may consume the record there.
	SendBack(ctx context.Context, c *Call, broker string, h *codec.ConsumerSendMsgBackRequestHeader) error
	// EndTransaction ends a transaction, or reports that its outcome is unknown. The client chose the offsets.
	EndTransaction(ctx context.Context, c *Call, broker string, h *codec.EndTransactionRequestHeader) error
	Recall(ctx context.Context, c *Call, broker string, h *codec.RecallMessageRequestHeader) (messageID string, err error)
	// SubscribeLite changes the lite topics of a client.
	SubscribeLite(ctx context.Context, c *Call, broker string, change *body.LiteSubscription) error
}

// Call is the origin of a request.
type Call struct {
	Remote    netip.AddrPort
	Principal Principal       // nil without access control
	Account   *budget.Account // of the connection; may be nil
	Own       bool            // the server asks for itself, with its own rights
}

// Sent is the place of a stored message, or of the first message of a batch.
type Sent struct {
	QueueOffset  codec.QueueOffset
	PhyOffset    codec.PhyOffset
	RecallHandle string
}

// Popped is the response to POP_MESSAGE. The caller owns Records.
type Popped struct {
	Header  codec.PopMessageResponseHeader
	Records []byte
}

// Credentials come from a request's metadata. User is empty if the request is not signed.
type Credentials struct {
	// Method is the full name of the request's type, such as apache.rocketmq.v2.SendMessageRequest.
	Method string
	User   string
	// ReachesBroker says that the request fails unless a broker accepts it too.
	ReachesBroker bool
	// Signature should be the HMAC-SHA1 of Content, as raw bytes.
	Content, Signature []byte
}

// Principal is an authenticated user. Each check consults the current policies and returns nil or the reason of a denial.
type Principal interface {
	// Route checks that the user may publish or subscribe to a topic.
	Route(topic string) error
	Publish(topic string) error
	// Consume checks a group, and a topic unless that is empty.
	Consume(topic, group string) error
}

// Client is a gRPC client as brokers see it.
type Client interface {
	// Serve passes a broker's request on: CHECK_TRANSACTION_STATE, GET_CONSUMER_RUNNING_INFO or CONSUME_MESSAGE_DIRECTLY.
	// It waits a few seconds at most, and returns a response for every code.
	Serve(ctx context.Context, broker string, req *codec.Command) *codec.Command
}

// Session registers one client with the brokers. Its methods are called one at a time.
type Session interface {
	// Heartbeat is called when the client's groups change and for each of its heartbeats. A producer has one group for each
	// of its topics, with the topic's name. hb is read-only and may be kept.
	Heartbeat(ctx context.Context, c *Call, language codec.LanguageCode, hb *body.HeartbeatData) error
	// Close removes the client from its groups.
	Close()
}

// Error is a broker's refusal. The gRPC layer maps its code to a status.
type Error = resperr.Error

// Errorf returns an *Error.
func Errorf(code int, format string, args ...any) error { return resperr.Newf(code, format, args...) }
