package grpcserver

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
)

const (
	// maxTelemetryBytes leaves room for the stacks of a large process.
	maxTelemetryBytes = 4 << 20
	// messagePrefixBytes precede each message of a gRPC stream.
	messagePrefixBytes = 5
)

// telemetryStream carries settings from a client, and requests to it.
type telemetryStream struct {
	call    *call
	client  *client       // only the handler uses it
	writing chan struct{} // a lock that can be awaited with a deadline
	waiting sync.Map      // of chan *v2.TelemetryCommand, by nonce
	// pushSettings are the last settings that a push consumer was sent. The lock writing guards them.
	pushSettings *v2.Settings
	// namespace is that of the client's settings. It is set before the client points to the stream.
	namespace atomic.Pointer[string]
}

func (s *Server) telemetry(c *call) error {
	t, consumed := &telemetryStream{call: c, writing: make(chan struct{}, 1)}, 0
	defer func() {
		if c.conn.consumed(-consumed); t.client != nil {
			t.client.streamEnded(t)
		}
	}()
	for {
		data, err := c.read(maxTelemetryBytes, v2.Code_PAYLOAD_TOO_LARGE)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		consumed += messagePrefixBytes + len(data)
		c.conn.consumed(messagePrefixBytes + len(data))
		if err := s.serveCommand(t, data); err != nil {
			return err
		}
		c.releaseRequest()
	}
}

func (s *Server) serveCommand(t *telemetryStream, data []byte) error {
	cmd := &v2.TelemetryCommand{}
	if err := decode(data, cmd); err != nil {
		return err
	}
	if settings := cmd.GetSettings(); settings != nil {
		return s.exchangeSettings(t, settings, len(data))
	}
	nonce := cmp.Or(cmd.GetThreadStackTrace().GetNonce(), cmd.GetVerifyMessageResult().GetNonce())
	if waiter, ok := t.waiting.LoadAndDelete(nonce); ok {
		waiter.(chan *v2.TelemetryCommand) <- cmd
	}
	return nil
}

// write waits for the previous command to leave, but not for this one: the client may have stopped reading.
func (t *telemetryStream) write(ctx context.Context, cmd *v2.TelemetryCommand) error {
	select {
	case t.writing <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	go t.sendAndUnlock(cmd)
	return nil
}

func (t *telemetryStream) sendAndUnlock(cmd *v2.TelemetryCommand) {
	_ = t.call.send(cmd) // an error ends the stream
	<-t.writing
}

// ask sends a command and waits for the answer with the same nonce.
func (t *telemetryStream) ask(ctx context.Context, nonce string, cmd *v2.TelemetryCommand) (*v2.TelemetryCommand, error) {
	answers := make(chan *v2.TelemetryCommand, 1)
	t.waiting.Store(nonce, answers)
	defer t.waiting.Delete(nonce)
	if err := t.write(ctx, cmd); err != nil {
		return nil, err
	}
	select {
	case answer := <-answers:
		return answer, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-t.call.ctx.Done():
		return nil, errNoStream
	}
}
