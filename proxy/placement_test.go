package proxy_test

import (
	"fmt"
	"strings"
	"testing"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/grpcclient"
)

// The message groups that hash to the first and to the second of two queues.
const groupOnA, groupOnB = "lane4", "lane0"

func (s *system) sendInGroup(c *grpcclient.Client, group string) error {
	m := c.NewMessage([]byte("hello"))
	m.SystemProperties.MessageType, m.SystemProperties.MessageGroup = pb.MessageType_FIFO, &group
	_, err := c.Send(s.Context(), m)
	return err
}

// writeQueues lists the brokers of the queues from which a remoting producer selects.
func (p *peer) writeQueues(topic string) string {
	var route body.TopicRouteData
	resp, err := p.ask(codec.ReqGetRouteInfoByTopic, &codec.GetRouteInfoRequestHeader{Topic: topic}, nil)
	if err != nil || body.Decode(resp.Body, &route) != nil {
		return fmt.Sprint(err)
	}
	var names []string
	for _, q := range client.WriteQueues(&route) {
		names = append(names, q.BrokerName)
	}
	return strings.Join(names, " ")
}

func TestMessageGroupWaitsForItsBroker(t *testing.T) {
	t.Parallel()
	const remedy = "mqadmin wipeWritePerm -b b"
	s := newSystem(t, "")
	s.addBroker("b", "")
	s.addTopic("a", "F", "FIFO")
	s.addTopic("b", "F", "FIFO")
	require.NoError(t, s.brokers["b"].Close(t.Context()))
	s.eventually(func() bool { return s.admin.writeQueues("F") == "a" })

	p := s.addProxy("")
	fifo, mixed := s.grpcClient(p, grpcclient.Options{Topic: "F"}), s.grpcClient(p, grpcclient.Options{Topic: "T"})
	for _, c := range []*grpcclient.Client{fifo, mixed} {
		require.NoError(t, s.sendInGroup(c, groupOnA))
		err := s.sendInGroup(c, groupOnB)
		require.ErrorContains(t, err, "INTERNAL_SERVER_ERROR")
		require.ErrorContains(t, err, remedy)
	}
	for range 2 {
		_, err := mixed.Send(t.Context(), mixed.NewMessage([]byte("in no group")))
		require.NoError(t, err)
	}
	remoting := s.dial(p.RemotingAddr(), client.Options{})
	require.Equal(t, "a b", remoting.writeQueues("F"))
	require.Equal(t, "a", remoting.writeQueues("T"))
	_, err := remoting.send("b", "F", codec.PropShardingKey+"\x01key\x02")
	require.ErrorContains(t, err, remedy)

	_, err = s.admin.ask(codec.ReqWipeWritePermOfBroker, &codec.BrokerNameRequestHeader{BrokerName: "b"}, nil)
	require.NoError(t, err)
	s.eventually(func() bool { return s.sendInGroup(mixed, groupOnB) == nil })
	s.eventually(func() bool { return remoting.writeQueues("F") == "a" })
}
