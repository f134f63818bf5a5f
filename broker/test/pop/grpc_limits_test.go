package pop_test

import (
	"bytes"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	. "skylark/broker/internal/brokertest"
	"skylark/internal/budget"
	"skylark/internal/testkit/grpcclient"
)

func TestGRPCRequestsOfTenTimesTheirLimits(t *testing.T) {
	b := StartGRPC(t, "")
	c, held := b.SDK(InGroupG), budget.Process.Used()
	text := func(bytes int) string { return strings.Repeat("x", 10*bytes) }
	send := func(list ...*v2.Message) error {
		return grpcclient.Check(c.API.SendMessage(c.Ctx, &v2.SendMessageRequest{Messages: list}))
	}
	many := slices.Repeat([]*v2.Message{c.NewMessage([]byte("x"))}, 10<<14)
	RequireStatus(t, send(many...), v2.Code_PAYLOAD_TOO_LARGE, "16384")
	RequireStatus(t, send(c.NewMessage([]byte(text(4<<20)))), v2.Code_MESSAGE_BODY_TOO_LARGE, "33554432")
	RequireStatus(t, grpcclient.Check(c.API.AckMessage(c.Ctx, &v2.AckMessageRequest{Group: c.Group, Topic: c.Topic,
		Entries: slices.Repeat([]*v2.AckMessageEntry{{}}, 10<<14)})), v2.Code_BAD_REQUEST, "16384")
	RequireStatus(t, grpcclient.Check(c.API.Heartbeat(c.Ctx, &v2.HeartbeatRequest{Group: &v2.Resource{Name: text(1 << 20)}})),
		v2.Code_PAYLOAD_TOO_LARGE, "1048576")

	stream := c.Announce()
	require.NoError(t, stream.Send(&v2.TelemetryCommand{Status: &v2.Status{Message: text(4 << 20)}}))
	require.ErrorContains(t, ErrorOf(stream.Recv()), "4194304")

	require.Zero(t, b.Store().MaxPhyOffset())
	c.Send("the connection still serves", nil)
	c.Close()
	b.Eventually(func() bool { return budget.Process.Used() <= held })
}

func TestGRPCRequestsOfTenTimesTheirSettings(t *testing.T) {
	b := StartGRPC(t, "", "grpcMaxInboundMessageSize=100000", "maxMessageSize=5000")
	c := b.SDK(InGroupG)
	require.ErrorContains(t, ErrorOf(c.TrySend(strings.Repeat("x", 50_000), nil)), "5000 (maxMessageSize)")
	require.ErrorContains(t, ErrorOf(c.TrySend(strings.Repeat("x", 1_000_000), nil)), "vs. 100000")
	c.Send("the connection still serves", nil)
}

// gRPC's own clients queue what exceeds the announced limit, so this one speaks plain HTTP/2.
func TestGRPCStreamsOfTenTimesTheirLimit(t *testing.T) {
	const limit = 2048
	b := StartGRPC(t, "")
	held := budget.Process.Used()
	conn, err := net.Dial("tcp", b.GRPCAddr().String())
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = conn.Write([]byte(http2.ClientPreface))
	require.NoError(t, err)
	frames := http2.NewFramer(conn, conn)
	require.NoError(t, frames.WriteSettings())
	first, err := frames.ReadFrame()
	require.NoError(t, err)
	announced, _ := first.(*http2.SettingsFrame).Value(http2.SettingMaxConcurrentStreams)
	require.EqualValues(t, limit, announced)

	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, f := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":authority", "broker"},
		{":path", "/apache.rocketmq.v2.MessagingService/Telemetry"}, {"content-type", "application/grpc"},
		{"x-mq-client-id", "many"}} {
		require.NoError(t, encoder.WriteField(hpack.HeaderField{Name: f[0], Value: f[1], Sensitive: true}))
	}
	for i := range uint32(10 * limit) {
		id := 2*i + 1
		require.NoError(t, frames.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block.Bytes(),
			EndHeaders: true}))
		for i >= limit {
			f, err := frames.ReadFrame()
			require.NoError(t, err)
			if reset, ok := f.(*http2.RSTStreamFrame); ok {
				require.Equal(t, id, reset.StreamID)
				require.Equal(t, http2.ErrCodeRefusedStream, reset.ErrCode)
				break
			}
		}
	}

	c := b.SDK(InGroupG)
	c.Send("others are served meanwhile", nil)
	c.Close()
	require.NoError(t, conn.Close())
	b.Eventually(func() bool { return budget.Process.Used() <= held })
}

func TestGRPCFollowsTheBrokersMaxMessageSize(t *testing.T) {
	text := strings.Repeat("x", 8000)
	b := StartGRPC(t, "maxMessageSize=5000\n")
	c := b.SDK(InGroupG)
	Permitted(t, b.UpdateConfig("maxMessageSize=9000"))
	c.Send(text, nil)
	Permitted(t, b.UpdateConfig("maxMessageSize=6000"))
	RequireStatus(t, ErrorOf(c.TrySend(text, nil)), v2.Code_MESSAGE_BODY_TOO_LARGE, "6000")

	b = StartGRPC(t, "", "maxMessageSize=5000")
	Permitted(t, b.UpdateConfig("maxMessageSize=9000"))
	RequireStatus(t, ErrorOf(b.SDK(InGroupG).TrySend(text, nil)), v2.Code_MESSAGE_BODY_TOO_LARGE, "5000")
}
