package broker

import (
	"slices"
	"strings"
	"testing"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	"skylark/internal/budget"
	"skylark/internal/grpcclient"
)

func TestGRPCRequestsOfTenTimesTheirLimits(t *testing.T) {
	b := startGRPC(t, "")
	c, held := b.sdk(inGroupG), budget.Process.Used()
	text := func(bytes int) string { return strings.Repeat("x", 10*bytes) }
	send := func(list ...*v2.Message) error {
		return grpcclient.Check(c.API.SendMessage(c.ctx, &v2.SendMessageRequest{Messages: list}))
	}
	many := slices.Repeat([]*v2.Message{c.NewMessage([]byte("x"))}, 10<<14)
	requireStatus(t, send(many...), v2.Code_PAYLOAD_TOO_LARGE, "16384")
	requireStatus(t, send(c.NewMessage([]byte(text(4<<20)))), v2.Code_MESSAGE_BODY_TOO_LARGE, "33554432")
	requireStatus(t, grpcclient.Check(c.API.AckMessage(c.ctx, &v2.AckMessageRequest{Group: c.group, Topic: c.topic,
		Entries: slices.Repeat([]*v2.AckMessageEntry{{}}, 10<<14)})), v2.Code_BAD_REQUEST, "16384")
	requireStatus(t, grpcclient.Check(c.API.Heartbeat(c.ctx, &v2.HeartbeatRequest{Group: &v2.Resource{Name: text(1 << 20)}})),
		v2.Code_PAYLOAD_TOO_LARGE, "1048576")

	stream := c.announce()
	require.NoError(t, stream.Send(&v2.TelemetryCommand{Status: &v2.Status{Message: text(4 << 20)}}))
	require.ErrorContains(t, errorOf(stream.Recv()), "4194304")

	require.Zero(t, b.store.MaxPhyOffset())
	c.send("the connection still serves", nil)
	c.Close()
	b.eventually(func() bool { return budget.Process.Used() <= held })
}

func TestGRPCRequestsOfTenTimesTheirSettings(t *testing.T) {
	b := startGRPC(t, "", "grpcMaxInboundMessageSize=100000", "maxMessageSize=5000")
	c := b.sdk(inGroupG)
	require.ErrorContains(t, errorOf(c.trySend(strings.Repeat("x", 50_000), nil)), "5000 (maxMessageSize)")
	require.ErrorContains(t, errorOf(c.trySend(strings.Repeat("x", 1_000_000), nil)), "vs. 100000")
	c.send("the connection still serves", nil)
}
