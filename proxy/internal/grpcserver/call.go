package grpcserver

import (
	"context"
	"errors"
	"sync/atomic"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"skylark/codec"
	"skylark/internal/shared/backend"
)

const (
	// maxRequestBytes bounds a request that carries no messages.
	maxRequestBytes = 1 << 20
	// maxClientIDBytes is what brokers accept.
	maxClientIDBytes = 1024
)

// call is one request, or one telemetry stream.
type call struct {
	backend.Call
	ctx    context.Context
	stream grpc.ServerStream
	conn   *conn
	key    clientKey

	input   mem.BufferSlice // set by wireCodec
	request mem.Buffer
	charged int
	status  atomic.Int32 // the code that was sent, or 0
}

func newCall(stream grpc.ServerStream) *call {
	ctx := stream.Context()
	p, _ := peer.FromContext(ctx)
	cn := p.AuthInfo.(*conn)
	return &call{Call: backend.Call{Remote: cn.remote, Account: cn.account}, ctx: ctx, stream: stream, conn: cn}
}

func (c *call) metadata(key string) string {
	if values := metadata.ValueFromIncomingContext(c.ctx, key); len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

func (c *call) language() (l codec.LanguageCode) {
	switch name := c.metadata("x-mq-language"); name {
	case "GOLANG":
		return codec.LanguageGo
	case "DOT_NET":
		return codec.LanguageDotNet
	default:
		_ = l.UnmarshalText([]byte(name)) // never fails
		return l
	}
}

// read returns the next request, which is valid and counts against the budget until releaseRequest. A request of more than
// limit bytes is refused with the code tooLarge.
func (c *call) read(limit int, tooLarge v2.Code) ([]byte, error) {
	if err := c.stream.RecvMsg(c); err != nil {
		return nil, err
	}
	defer func() { c.input.Free(); c.input = nil }()
	n := c.input.Len()
	if n > limit {
		return nil, refuse(tooLarge, "the request body has %d bytes, max is %d", n, limit)
	}
	if !c.Account.Enqueue(2 * n) { // the bytes, and what is made of them
		return nil, errNoMemory
	}
	c.charged, c.request = 2*n, c.input.MaterializeToBuffer(mem.DefaultBufferPool())
	return c.request.ReadOnlyData(), nil
}

func (c *call) releaseRequest() {
	if c.request != nil {
		c.request.Free()
		c.Account.Dequeue(c.charged)
		c.request = nil
	}
}

func (c *call) receive(req proto.Message) error {
	data, err := c.read(maxRequestBytes, v2.Code_PAYLOAD_TOO_LARGE)
	if err != nil {
		return err
	}
	return decode(data, req)
}

func decode(data []byte, req proto.Message) error {
	if err := proto.Unmarshal(data, req); err != nil {
		return refuse(v2.Code_BAD_REQUEST, "the request is no %s: %v", proto.MessageName(req), err)
	}
	return nil
}

func (c *call) send(resp proto.Message) (err error) {
	buf := newOutput()
	if *buf, err = (proto.MarshalOptions{}).MarshalAppend(*buf, resp); err != nil {
		return err
	}
	return c.sendEncoded(buf)
}

// sendStatus sends a response that has only a status, which is field 1 of every response type.
func (c *call) sendStatus(st *v2.Status) error {
	buf := newOutput()
	*buf = appendStatus(*buf, 1, st)
	return c.sendEncoded(buf)
}

// sendEncoded takes over a buffer of newOutput.
func (c *call) sendEncoded(buf *[]byte) error {
	c.noteStatus(*buf)
	return c.stream.SendMsg(c.conn.lend(buf))
}

// wireCodec passes the bytes of the MessagingService through, and leaves the health service to the embedded codec.
type wireCodec struct{ encoding.CodecV2 }

// Marshal implements encoding.CodecV2.
func (w wireCodec) Marshal(v any) (mem.BufferSlice, error) {
	if buf, ok := v.(mem.Buffer); ok {
		return mem.BufferSlice{buf}, nil
	}
	return w.CodecV2.Marshal(v)
}

// Unmarshal implements encoding.CodecV2.
func (w wireCodec) Unmarshal(data mem.BufferSlice, v any) error {
	if c, ok := v.(*call); ok {
		data.Ref()
		c.input = data
		return nil
	}
	if data.Len() > maxMetadataBytes {
		return errors.New("the health request is too large")
	}
	return w.CodecV2.Unmarshal(data, v)
}
