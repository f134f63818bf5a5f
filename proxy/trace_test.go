package proxy_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/grpcclient"
)

// Full batches are written at once, with the proxy's rights, and the index finds each of their ids.
func TestTraceOfAUserWhoMayNotWriteIt(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	var traced body.TopicConfig
	traced.SetDefaults()
	traced.TopicName, traced.Attributes = "T", map[string]string{"trace.enable": "true"}
	require.NoError(t, s.admin.CreateTopic(t.Context(), s.addr("a"), &traced))
	p := s.addProxy(enforcing)
	require.Error(t, s.grpcSend(p, alice, codec.TraceTopic))
	c := s.grpcClient(p, grpcclient.Options{Topic: "T", Credentials: alice})
	var ids []string
	for range 450 {
		sent, err := c.Send(t.Context(), c.NewMessage([]byte("x")))
		require.NoError(t, err)
		ids = append(ids, sent.MessageId)
	}
	for _, id := range []string{ids[0], ids[300]} {
		s.eventually(func() bool {
			_, err := s.direct("a").ask(codec.ReqQueryMessage,
				&codec.QueryMessageRequestHeader{Topic: codec.TraceTopic, Key: id, MaxNum: 1, EndTimestamp: 1 << 62}, nil)
			return err == nil
		})
	}
}
