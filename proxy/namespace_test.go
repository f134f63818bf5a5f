package proxy_test

import (
	"strings"
	"testing"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/testkit/grpcclient"
)

func TestNamespacesWithTheirOwnTopicsAreIsolated(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "transactionTimeOut=100 transactionCheckInterval=100")
	p := s.addProxy("")
	for _, namespace := range []string{"live", "test"} {
		s.addTopic("a", namespace+"%T", "MIXED")
	}
	for i, namespace := range []string{"live", "test", "unknown"} {
		producer := s.grpcClient(p, grpcclient.Options{Namespace: namespace, Topic: "T"})
		stream, err := producer.Announce(s.Context())
		require.NoError(t, err)
		half := producer.NewMessage([]byte(namespace))
		half.SystemProperties.MessageType = pb.MessageType_TRANSACTION
		_, err = producer.Send(s.Context(), half)
		require.NoError(t, err)
		cmd, err := stream.Recv()
		require.NoError(t, err)
		check := cmd.GetRecoverOrphanedTransactionCommand()
		require.Equal(t, "T", check.Message.Topic.Name)
		require.NoError(t, grpcclient.Check(producer.API.EndTransaction(producer.Context(s.Context()), &pb.EndTransactionRequest{
			Topic: half.Topic, TransactionId: check.TransactionId, Resolution: pb.TransactionResolution_COMMIT})))

		consumer := s.grpcClient(p, grpcclient.Options{Namespace: namespace, Topic: "T", Group: "G"})
		_, err = consumer.Announce(s.Context())
		require.NoError(t, err)
		require.NoError(t, consumer.Heartbeat(s.Context()))
		m := s.receiveOne(consumer)
		require.Equal(t, []string{namespace, "T"}, []string{string(m.Body), m.Topic.Name})
		require.NoError(t, consumer.Ack(s.Context(), m))

		prefix := []string{"live%", "test%", ""}[i]
		resp, err := s.direct("a").ask(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{
			ConsumerGroup: prefix + "G", Topic: prefix + "T"}, nil)
		require.NoError(t, err)
		require.Equal(t, "1", resp.Get("offset"), "under the names of remoting clients")
	}
}

func TestHandlesKeepTheirTopicWhenANamespaceGetsItsOwn(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	c := s.grpcClient(s.addProxy(""), grpcclient.Options{Namespace: "live", Topic: "T", Group: "G"})
	_, err := c.Send(s.Context(), c.NewMessage([]byte("plain")))
	require.NoError(t, err)
	held, half := s.receiveOne(c), c.NewMessage([]byte("half"))
	half.SystemProperties.MessageType = pb.MessageType_TRANSACTION
	sent, err := c.Send(s.Context(), half)
	require.NoError(t, err)

	s.addTopic("a", "live%T", "NORMAL")
	s.eventually(func() bool {
		route, err := c.Route(s.Context())
		return err == nil && len(route[0].AcceptMessageTypes) == 1
	})
	require.NoError(t, c.Ack(s.Context(), held))
	require.NoError(t, grpcclient.Check(c.API.EndTransaction(c.Context(s.Context()), &pb.EndTransactionRequest{
		Topic: half.Topic, TransactionId: sent.TransactionId, Resolution: pb.TransactionResolution_COMMIT})))
	s.awaitStored("a", 2)
}

func TestOutageDoesNotEndTheIsolationOfANamespace(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addBroker("b", "")
	s.addTopic("b", "live%T", "MIXED")
	c := s.grpcClient(s.addProxy("topicRouteServiceCacheRefreshSeconds=1"), grpcclient.Options{Namespace: "live", Topic: "T"})
	_, err := c.Send(s.Context(), c.NewMessage([]byte("x")))
	require.NoError(t, err)
	require.NoError(t, s.brokers["b"].Close(s.Context()))
	s.eventually(func() bool {
		_, err = c.Send(s.Context(), c.NewMessage([]byte("x")))
		return err == nil || strings.Contains(err.Error(), "no broker of topic")
	})
	require.ErrorContains(t, err, "no broker of topic live%T is available")
}
