package brokertest

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
)

// Peer is a connection to a broker that keeps what the broker asks of it.
type Peer struct {
	*client.Conn
	T        testing.TB
	Requests chan *codec.Command
	// Serve answers the broker's requests; nil answers nothing.
	Serve func(req *codec.Command) *codec.Command
}

func (b *Instance) Dial() *Peer {
	return b.DialWith(client.Options{Credentials: b.Access.Credentials()})
}

func (b *Instance) DialWith(o client.Options) *Peer { return b.DialTo(b.Addr().String(), o) }

func (b *Instance) DialTo(addr string, o client.Options) *Peer {
	b.T.Helper()
	p := &Peer{T: b.T, Requests: make(chan *codec.Command, 1000)}
	o.Handler = func(_ *client.Conn, req *codec.Command) *codec.Command {
		p.Requests <- req.Clone()
		if p.Serve != nil {
			return p.Serve(req)
		}
		return nil
	}
	if b.Net != nil {
		nc, err := b.Net.Dial(context.Background(), addr)
		require.NoError(b.T, err)
		p.Conn = client.NewConn(nc, o)
	} else {
		c, err := client.Dial(context.Background(), addr, o)
		require.NoError(b.T, err)
		p.Conn = c
	}
	b.T.Cleanup(func() { p.Conn.Close() })
	return p
}

// Request makes a command with a header.
func Request(code int, header any, data []byte) *codec.Command {
	req := protocol.NewRequest(code, header)
	req.Body = data
	return req
}

func (p *Peer) Call(code int, header any, data []byte) *codec.Command {
	p.T.Helper()
	return p.Do(Request(code, header, data))
}

// MustCall also wants code 0, and decodes a body.
func (p *Peer) MustCall(code int, header any, into any) *codec.Command {
	p.T.Helper()
	answer := p.Call(code, header, nil)
	Permitted(p.T, answer)
	if into != nil {
		require.NoError(p.T, body.Decode(answer.Body, into))
	}
	return answer
}

func (p *Peer) Do(req *codec.Command) *codec.Command {
	p.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	answer, err := p.Conn.Call(ctx, req)
	require.NoError(p.T, err)
	return answer
}

// Begin sends a request and gives the channel its answer comes by; nil stands for a lost connection.
func (p *Peer) Begin(req *codec.Command) <-chan *codec.Command {
	p.T.Helper()
	ch := make(chan *codec.Command, 1)
	_, err := p.Go(req, func(answer *codec.Command, err error) { ch <- answer })
	require.NoError(p.T, err)
	return ch
}

// Await takes an answer that must come.
func Await(t *testing.T, ch <-chan *codec.Command) *codec.Command {
	t.Helper()
	return AwaitFor(t, ch, time.Minute)
}

func AwaitFor(t *testing.T, ch <-chan *codec.Command, limit time.Duration) *codec.Command {
	t.Helper()
	select {
	case answer := <-ch:
		require.NotNil(t, answer, "the connection was lost")
		return answer
	case <-time.After(limit):
		require.FailNow(t, "no answer")
		return nil
	}
}

// SendRequest is a SEND_MESSAGE_V2 as clients send it.
func SendRequest(topicName string, queueID int, props string, data []byte) *codec.Command {
	return SendWith(topicName, data, func(h *codec.SendMessageHeader) {
		h.QueueID, h.Properties = int32(queueID), codec.Field{Value: []byte(props)}
	})
}

func SendWith(topicName string, data []byte, alter func(h *codec.SendMessageHeader)) *codec.Command {
	req := codec.NewRequest(codec.ReqSendMessageV2)
	h := codec.SendMessageHeader{ProducerGroup: []byte("pg"), Topic: []byte(topicName),
		DefaultTopic: []byte(codec.AutoCreateTopicKey), DefaultTopicQueueNums: 4,
		BornTimestamp: time.Now().UnixMilli()}
	alter(&h)
	h.Encode(req)
	req.Body = data
	return req
}

func (p *Peer) Send(topicName string, queueID int, props string, data []byte) *codec.Command {
	p.T.Helper()
	return p.Do(SendRequest(topicName, queueID, props, data))
}

// MustSend wants the message stored.
func (p *Peer) MustSend(topicName string, queueID int, props, data string) *codec.Command {
	p.T.Helper()
	answer := p.Send(topicName, queueID, props, []byte(data))
	Permitted(p.T, answer)
	return answer
}

// PullRequest asks with the subscription in the request.
func PullRequest(groupName, topicName string, queueID int, at codec.QueueOffset,
	hold time.Duration) *codec.Command {
	return PullWith(groupName, topicName, queueID, at, func(h *codec.PullMessageHeader) {
		if hold > 0 {
			h.SysFlag |= codec.PullFlagSuspend
			h.SuspendTimeoutMillis = hold.Milliseconds()
		}
	})
}

func PullWith(groupName, topicName string, queueID int, at codec.QueueOffset,
	alter func(h *codec.PullMessageHeader)) *codec.Command {
	req := codec.NewRequest(codec.ReqPullMessage)
	h := codec.PullMessageHeader{ConsumerGroup: []byte(groupName), Topic: []byte(topicName),
		QueueID: int32(queueID), QueueOffset: at, MaxMsgNums: 32, SysFlag: codec.PullFlagSubscription,
		Subscription: []byte("*"), ExpressionType: []byte("TAG"), RequestSource: codec.RequestSourceSDK}
	alter(&h)
	h.Encode(req)
	return req
}

func (p *Peer) Pull(topicName string, queueID int, at codec.QueueOffset) (*codec.Command,
	codec.PullMessageResponseHeader) {
	p.T.Helper()
	return p.Pulled(p.Do(PullRequest("g", topicName, queueID, at, 0)))
}

// Pulled decodes the header of a pull answer.
func (p *Peer) Pulled(answer *codec.Command) (*codec.Command, codec.PullMessageResponseHeader) {
	p.T.Helper()
	var h codec.PullMessageResponseHeader
	require.NoError(p.T, codec.DecodeHeader(answer, &h), "%v", answer)
	return answer, h
}

// Records splits the body of a pull answer.
func Records(t testing.TB, data []byte) (out []codec.Record) {
	t.Helper()
	for len(data) > 0 {
		rec, err := codec.ParseRecord(data, true)
		require.NoError(t, err)
		out = append(out, rec)
		data = data[rec.TotalSize:]
	}
	return out
}

// Bodies are the bodies of a pull answer.
func Bodies(t testing.TB, answer *codec.Command) []string {
	t.Helper()
	return Texts(Records(t, answer.Body))
}
