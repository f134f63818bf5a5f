package skylarktest

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/testkit/grpcclient"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestFirstGRPCMessageNeedsNoSetup(t *testing.T) {
	user := client.Credentials{AccessKey: "tester", SecretKey: "a secret"}
	sys := Start(t, WithTLS(), WithCredentials(user.AccessKey, user.SecretKey), WithProxyProperty("maxMessageSize", "5"))
	c, err := grpcclient.New(grpcclient.Options{Addr: sys.GRPCAddr(), Topic: "New", Group: "G", Timeout: time.Minute,
		TLS: sys.TLSConfig(), Credentials: user})
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Send(t.Context(), c.NewMessage([]byte("too long")))
	require.ErrorContains(t, err, "maxMessageSize")
	_, err = c.Send(t.Context(), c.NewMessage([]byte("hello")))
	require.NoError(t, err)
	got, err := c.Receive(t.Context(), "", 1, time.Minute)
	require.NoError(t, err)
	require.Len(t, got, 1)
	require.Equal(t, "hello", string(got[0].Body))
}

func TestSystemServesAndKeepsItsDirectory(t *testing.T) {
	dir := t.TempDir()
	for life := range 2 {
		sys := Start(t, WithDir(dir), WithProperty("autoCreateTopicEnable", "true"), WithLog())
		c, err := client.Dial(context.Background(), sys.BrokerAddr(), client.Options{})
		require.NoError(t, err)
		req := codec.NewRequest(codec.ReqSendMessageV2)
		h := codec.SendMessageHeader{ProducerGroup: []byte("p"), Topic: []byte("T"),
			DefaultTopic: []byte(codec.AutoCreateTopicKey), DefaultTopicQueueNums: 1}
		h.Encode(req)
		req.Body = []byte("hello")
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		answer, err := c.Call(ctx, req)
		cancel()
		require.NoError(t, err)
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		require.Equal(t, []string{"0", "1"}[life], answer.Get("queueOffset"))
		c.Close()
		sys.Stop(t)
	}
}

func BenchmarkStart(b *testing.B) {
	for range b.N {
		sys := Start(b)
		sys.Stop(b)
	}
}
