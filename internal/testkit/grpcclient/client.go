// Package grpcclient is a minimal client of RocketMQ's gRPC protocol for benchmarks and tests. Unlike an SDK it makes
// exactly one call for each method, to the address that it was given, and never retries.
package grpcclient

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skylark/client"
	"skylark/codec"
)

const (
	// windowBytes is the flow control window of Java's SDK.
	windowBytes = 1 << 20
	// pollTime is the shortest long poll that proxies allow by default.
	pollTime = 5 * time.Second
)

// Options describe a client.
type Options struct {
	Addr        string
	ClientID    string // a new one by default
	Namespace   string
	Topic       string
	Group       string // empty for a producer
	Language    string // of the SDK that it claims to be; GO by default
	Timeout     time.Duration
	Credentials client.Credentials
	TLS         *tls.Config
}

// Client is a producer or a simple consumer of one topic. Its methods are safe for concurrent use.
type Client struct {
	ID  string
	API pb.MessagingServiceClient

	o            Options
	conn         *grpc.ClientConn
	metadata     metadata.MD
	endpoints    *pb.Endpoints
	topic, group *pb.Resource
	kind         pb.ClientType
	sent         atomic.Uint32
}

// StatusError is a response whose code is not OK.
type StatusError struct{ *pb.Status }

func (e StatusError) Error() string { return e.GetCode().String() + ": " + e.GetMessage() }

// Check returns the error of a call or of its response's status.
func Check(resp interface{ GetStatus() *pb.Status }, err error) error {
	if err == nil && resp.GetStatus().GetCode() != pb.Code_OK {
		return StatusError{resp.GetStatus()}
	}
	return err
}

// New returns a client that connects with its first call.
func New(o Options) (*Client, error) {
	host, portText, _ := net.SplitHostPort(o.Addr)
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("%q is not host:port", o.Addr)
	}
	transport := insecure.NewCredentials()
	if o.TLS != nil {
		transport = credentials.NewTLS(o.TLS)
	}
	conn, err := grpc.NewClient("passthrough:///"+o.Addr, grpc.WithTransportCredentials(transport), grpc.WithNoProxy(),
		grpc.WithStaticStreamWindowSize(windowBytes), grpc.WithStaticConnWindowSize(windowBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(codec.MaxFrameBytes)))
	if err != nil {
		return nil, err
	}
	c := &Client{ID: cmp.Or(o.ClientID, rand.Text()), API: pb.NewMessagingServiceClient(conn), o: o, conn: conn,
		topic: &pb.Resource{ResourceNamespace: o.Namespace, Name: o.Topic}, kind: pb.ClientType_PRODUCER,
		endpoints: &pb.Endpoints{Scheme: pb.AddressScheme_IPv4, Addresses: []*pb.Address{{Host: host, Port: int32(port)}}}}
	if o.Group != "" {
		c.group, c.kind = &pb.Resource{ResourceNamespace: o.Namespace, Name: o.Group}, pb.ClientType_SIMPLE_CONSUMER
	}
	now := time.Now().UTC().Format("20060102T150405Z")
	c.metadata = metadata.Pairs("x-mq-client-id", c.ID, "x-mq-language", cmp.Or(o.Language, "GO"), "x-mq-protocol", "v2",
		"x-mq-client-version", "5.1.3", "x-mq-date-time", now)
	if user := o.Credentials; user.AccessKey != "" {
		mac := hmac.New(sha1.New, []byte(user.SecretKey))
		mac.Write([]byte(now))
		c.metadata.Set("authorization", fmt.Sprintf("MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%X",
			user.AccessKey, mac.Sum(nil)))
	}
	return c, nil
}

// Close closes the connection.
func (c *Client) Close() { _ = c.conn.Close() }

// Context adds the metadata that calls of API need.
func (c *Client) Context(ctx context.Context) context.Context {
	return metadata.NewOutgoingContext(ctx, c.metadata)
}

var everything = &pb.FilterExpression{Type: pb.FilterType_TAG, Expression: "*"}

// Announce opens the telemetry stream, which lasts as long as ctx, and exchanges the settings.
func (c *Client) Announce(ctx context.Context) (pb.MessagingService_TelemetryClient, error) {
	settings := &pb.Settings{ClientType: &c.kind, AccessPoint: c.endpoints, RequestTimeout: durationpb.New(c.o.Timeout),
		UserAgent: &pb.UA{Language: pb.Language_GOLANG},
		PubSub:    &pb.Settings_Publishing{Publishing: &pb.Publishing{Topics: []*pb.Resource{c.topic}}}}
	if c.group != nil {
		settings.PubSub = &pb.Settings_Subscription{Subscription: &pb.Subscription{Group: c.group,
			LongPollingTimeout: durationpb.New(pollTime),
			Subscriptions:      []*pb.SubscriptionEntry{{Topic: c.topic, Expression: everything}}}}
	}
	ctx, cancel := context.WithCancel(c.Context(ctx))
	defer time.AfterFunc(c.o.Timeout, cancel).Stop()
	stream, err := c.API.Telemetry(ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Send(&pb.TelemetryCommand{Command: &pb.TelemetryCommand_Settings{Settings: settings}}) // Recv tells the cause
	return stream, Check(stream.Recv())
}

// Heartbeat keeps the client registered.
func (c *Client) Heartbeat(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(c.Context(ctx), c.o.Timeout)
	defer cancel()
	return Check(c.API.Heartbeat(ctx, &pb.HeartbeatRequest{Group: c.group, ClientType: c.kind}))
}

// Route returns the topic's queues.
func (c *Client) Route(ctx context.Context) ([]*pb.MessageQueue, error) {
	ctx, cancel := context.WithTimeout(c.Context(ctx), c.o.Timeout)
	defer cancel()
	resp, err := c.API.QueryRoute(ctx, &pb.QueryRouteRequest{Topic: c.topic, Endpoints: c.endpoints})
	return resp.GetMessageQueues(), Check(resp, err)
}

// NewMessage returns a normal message with a new id.
func (c *Client) NewMessage(body []byte) *pb.Message {
	return &pb.Message{Topic: c.topic, Body: body, SystemProperties: &pb.SystemProperties{
		MessageId: fmt.Sprintf("%s%08X", c.ID, c.sent.Add(1)), MessageType: pb.MessageType_NORMAL,
		BodyEncoding: pb.Encoding_IDENTITY, BornTimestamp: timestamppb.Now(), BornHost: "localhost"}}
}

// Send sends one message.
func (c *Client) Send(ctx context.Context, m *pb.Message) (*pb.SendResultEntry, error) {
	ctx, cancel := context.WithTimeout(c.Context(ctx), c.o.Timeout)
	defer cancel()
	resp, err := c.API.SendMessage(ctx, &pb.SendMessageRequest{Messages: []*pb.Message{m}})
	if err := Check(resp, err); err != nil {
		return nil, err
	}
	if len(resp.Entries) != 1 {
		return nil, fmt.Errorf("%d results for one message", len(resp.Entries))
	}
	return resp.Entries[0], nil
}

// Receive waits a few seconds for up to n messages from any queue of a broker.
func (c *Client) Receive(ctx context.Context, broker string, n int, invisible time.Duration) (got []*pb.Message, err error) {
	ctx, cancel := context.WithTimeout(c.Context(ctx), pollTime+c.o.Timeout)
	defer cancel()
	stream, err := c.API.ReceiveMessage(ctx, &pb.ReceiveMessageRequest{Group: c.group, FilterExpression: everything,
		MessageQueue: &pb.MessageQueue{Topic: c.topic, Id: -1, Broker: &pb.Broker{Name: broker, Endpoints: c.endpoints}},
		BatchSize:    int32(n), InvisibleDuration: durationpb.New(invisible), LongPollingTimeout: durationpb.New(pollTime)})
	for err == nil {
		var resp *pb.ReceiveMessageResponse
		switch resp, err = stream.Recv(); {
		case errors.Is(err, io.EOF):
			return got, nil
		case resp.GetMessage() != nil:
			got = append(got, resp.GetMessage())
		case resp.GetStatus() != nil && resp.GetStatus().Code != pb.Code_MESSAGE_NOT_FOUND:
			err = Check(resp, nil)
		}
	}
	return nil, err
}

// Ack acknowledges one message, as the SDKs do.
func (c *Client) Ack(ctx context.Context, m *pb.Message) error {
	ctx, cancel := context.WithTimeout(c.Context(ctx), c.o.Timeout)
	defer cancel()
	entry := &pb.AckMessageEntry{MessageId: m.SystemProperties.GetMessageId(),
		ReceiptHandle: m.SystemProperties.GetReceiptHandle()}
	return Check(c.API.AckMessage(ctx, &pb.AckMessageRequest{Group: c.group, Topic: c.topic,
		Entries: []*pb.AckMessageEntry{entry}}))
}
