package grpcserver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/durationpb"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/budget"
	"skylark/internal/shared/backend"
	"skylark/internal/shared/servertls"
	"skylark/internal/testkit/grpcclient"
	"skylark/internal/vfs"
)

// bottomless accepts every send, and has a large message for every receive.
type bottomless struct {
	backend.Backend
	record []byte
}

func (bottomless) Enforced() bool { return false }

func (bottomless) Topic(context.Context, string, bool) (*backend.Topic, error) {
	return &backend.Topic{Brokers: []body.QueueData{{BrokerName: "b", Perm: 6, ReadQueueNums: 1, WriteQueueNums: 1}}}, nil
}

func (bottomless) Group(_ context.Context, name string) (*body.SubscriptionGroupConfig, error) {
	return body.NewSubscriptionGroupConfig(name), nil
}

func (bottomless) Send(context.Context, *backend.Call, string, *codec.SendMessageHeader, []byte) (backend.Sent, error) {
	return backend.Sent{}, nil
}

func (b bottomless) Pop(context.Context, *backend.Call, string, *codec.PopMessageRequestHeader, []byte) (
	backend.Popped, error) {
	return backend.Popped{Records: b.record}, nil
}

func TestRenewedMessagesAreBounded(t *testing.T) {
	var total atomic.Int64
	messages, accepted := make([]outgoing, 32), 0
	for range 10 * maxLeases / maxClientLeases {
		table := &leaseTable{total: &total}
		for table.checkRoom() == nil {
			for i := range messages {
				messages[i].receipt.Offset = codec.QueueOffset(accepted + i)
			}
			require.NoError(t, table.add(&call{}, &receiver{client: &client{}}, messages))
			accepted += len(messages)
			require.LessOrEqual(t, len(table.byKey), maxClientLeases)
		}
		require.ErrorContains(t, table.checkRoom(), "32768 for a client and 262144 in all")
	}
	require.Equal(t, maxLeases, accepted)
}

func startMetered(t *testing.T, limit int64) (b *budget.Budget, c *grpcclient.Client) {
	set, log := config.NewProxySet(), slog.New(slog.DiscardHandler)
	certificates, err := servertls.Load(set, vfs.OS, log)
	require.NoError(t, err)
	record, err := codec.AppendRecord(nil, &codec.Message{Topic: "T", Body: make([]byte, 2<<20)})
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	b, addr := budget.New(limit), l.Addr().String()
	s := New(Options{Backend: bottomless{record: record}, Config: set, TLS: certificates, Log: log, Budget: b})
	s.Start(l)
	c, err = grpcclient.New(grpcclient.Options{Addr: addr, Topic: "T", Group: "G", Timeout: time.Minute})
	require.NoError(t, err)
	t.Cleanup(func() {
		c.Close()
		s.Close(context.Background())
		eventually(t, func() bool { return b.Used() == 0 })
	})
	return b, c
}

func eventually(t *testing.T, f func() bool) {
	t.Helper()
	require.Eventually(t, f, time.Minute, time.Millisecond)
}

func TestHealthyTrafficReturnsItsMemory(t *testing.T) {
	b, c := startMetered(t, budget.DefaultLimitBytes)
	stream, err := c.API.Telemetry(c.Context(t.Context()))
	require.NoError(t, err)
	var g errgroup.Group
	for range 20 {
		g.Go(func() error { _, err := c.Send(t.Context(), c.NewMessage(make([]byte, 400<<10))); return err })
		require.NoError(t, stream.Send(&v2.TelemetryCommand{Status: &v2.Status{Message: strings.Repeat("x", 100<<10)}}))
	}
	_, err = c.Receive(t.Context(), "b", 1, time.Minute)
	require.NoError(t, errors.Join(err, g.Wait()))
	eventually(t, func() bool { return b.Used() == 0 })
	require.Zero(t, b.Evictions())
}

func TestClientThatDoesNotReadIsEvicted(t *testing.T) {
	b, c := startMetered(t, 16<<20)
	for range 8 { // the later calls may find the connection closed
		_, _ = c.API.ReceiveMessage(c.Context(t.Context()), &v2.ReceiveMessageRequest{Group: &v2.Resource{Name: "G"}, BatchSize: 1,
			MessageQueue: &v2.MessageQueue{Topic: &v2.Resource{Name: "T"}}, InvisibleDuration: durationpb.New(time.Minute)})
	}
	eventually(t, func() bool { return b.Evictions() > 0 })
}

func TestStreamsAndIncompleteRequestsAreCharged(t *testing.T) {
	encode := func(kind, flags, stream byte, n int) []byte {
		return append([]byte{0, byte(n >> 8), byte(n), kind, flags, 0, 0, 0, stream}, make([]byte, n)...)
	}
	for _, readSize := range []int{1, 7, 9, 10, 1 << 20} {
		var m meter
		b := budget.New(budget.DefaultLimitBytes)
		m.open(b, io.NopCloser(nil), 1<<20)
		step := func(pass func([]byte), want int, frames ...[]byte) {
			for chunk := range slices.Chunk(slices.Concat(frames...), readSize) {
				pass(chunk)
			}
			require.EqualValues(t, want, b.Used())
		}
		step(m.received, 2*streamBytes+300, make([]byte, clientPrefaceBytes), encode(frameHeaders, 0, 1, 20),
			encode(frameHeaders, 0, 3, 0), encode(frameHeaders, 0, 5, 20), encode(frameData, 0, 1, 100), encode(frameData, 0, 3, 200))
		step(m.received, 2*streamBytes+200, encode(frameData, flagEndStream, 1, 50))
		step(m.sending, 0, encode(frameHeaders, flagEndStream, 1, 5), encode(frameReset, 0, 3, 4))
		step(m.received, 0, encode(frameData, 0, 3, 100))
		step(m.received, m.reservation, bytes.Repeat(encode(frameData, 0, 5, maxFrameBytes), 17))
		m.close()
		require.Zero(t, b.Used())
	}
}
