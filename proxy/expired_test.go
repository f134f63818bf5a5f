package proxy_test

import (
	"fmt"
	"strings"
	"testing"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/testkit/grpcclient"
)

const (
	smallFiles = " mappedFileSizeCommitLog=65536"
	shortLog   = smallFiles + " commitLogMaxBytes=131072 cleanResourceInterval=10"
)

// expireAt sends a message to the broker a, and more until the member at addr has deleted it. It returns its log offset.
func (s *system) expireAt(addr string) codec.PhyOffset {
	sent, err := s.direct("a").send("a", "T", "")
	require.NoError(s, err)
	_, at, err := codec.ParseOffsetMsgID(sent.MsgIDs[0])
	require.NoError(s, err)
	isThere := func() bool {
		_, err := (&peer{s.admin.Client, addr}).ask(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Offset: at}, nil)
		return err == nil
	}
	s.eventually(isThere)
	for range 12 {
		_, err = s.direct("a").send("a", "Secret", "padding\x01"+strings.Repeat("x", 20000))
		require.NoError(s, err)
	}
	s.eventually(func() bool { return !isThere() })
	return at
}

func (s *system) sendBackAsAlice(addr string, at codec.PhyOffset) *codec.Command {
	resp, err := s.dial(addr, client.Options{Credentials: alice}).Call(s.Context(), addr, protocol.NewRequest(
		codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "G"}))
	require.NoError(s, err)
	return resp
}

// SDKs repeat the request until it succeeds, so a denial would hold up the consumer for ever.
func TestConsumerWithFewRightsCanGiveUpAnExpiredMessage(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing+shortLog)
	s.addAlice()
	p, at := s.addProxy(enforcing), s.expireAt(s.addr("a"))
	for via, addr := range map[string]string{"broker": s.addr("a"), "proxy": p.RemotingAddr()} {
		assert.Equal(t, protocol.Expired, protocol.CauseOf(s.sendBackAsAlice(addr, at)), via)
		assert.Equal(t, codec.RespNoPermission, s.sendBackAsAlice(addr, 1<<40).Code, via)
	}
	// Only a full disk deletes a message that is out for delivery, so a later one lends its receipt.
	consumer := s.grpcClient(p, grpcclient.Options{Topic: "T", Group: "G", Credentials: alice})
	require.NoError(t, s.grpcSend(p, alice, "T"))
	handle := s.receiveOne(consumer).SystemProperties.GetReceiptHandle()
	handle = fmt.Sprint(handle[:strings.LastIndexByte(handle, ' ')+1], int64(at))
	require.NoError(t, grpcclient.Check(consumer.API.ForwardMessageToDeadLetterQueue(consumer.Context(s.Context()),
		&pb.ForwardMessageToDeadLetterQueueRequest{Group: &pb.Resource{Name: "G"}, Topic: &pb.Resource{Name: "T"},
			ReceiptHandle: handle})))
}

// The consumer would move on without a retry, although the master still has the message.
func TestSlaveWithAShorterLogCallsNoMessageExpired(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing+smallFiles)
	s.addAlice()
	slave := s.startBroker("a", enforcing+shortLog+" brokerId=1 brokerRole=SLAVE").AdvertisedAddr()
	at := s.expireAt(slave)
	require.NoError(t, s.brokers["a"].Close(t.Context()))
	p := s.addProxy(enforcing)
	s.eventually(func() bool { addr, _ := p.Cluster().Addr(t.Context(), "a"); return addr == slave })
	resp := s.sendBackAsAlice(p.RemotingAddr(), at)
	assert.Equal(t, codec.RespNoPermission, resp.Code, resp.Remark)
	assert.Contains(t, resp.Remark, fmt.Sprint(int64(at)))
	assert.NotEqual(t, protocol.Expired, protocol.CauseOf(resp))
}
