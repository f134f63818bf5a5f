package proxy_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
)

// logicalBroker is what Java's consumers name as the broker of every queue of a static topic.
const logicalBroker = codec.LogicalQueueBrokerPrefix + codec.MetadataScopeGlobal

// mapQueue tells a broker where the only queue of the static topic S has been. The last segment leads.
func (s *system) mapQueue(broker string, segments ...body.LogicQueueMappingItem) {
	_, err := s.direct(broker).ask(codec.ReqUpdateAndCreateStaticTopic,
		&codec.CreateTopicRequestHeader{Topic: "S", DefaultTopic: codec.AutoCreateTopicKey, ReadQueueNums: 1, WriteQueueNums: 1,
			Perm: codec.PermRead | codec.PermWrite, TopicFilterType: "SINGLE_TAG"},
		&body.TopicQueueMappingDetail{HostedQueues: map[int32][]body.LogicQueueMappingItem{0: segments},
			TopicQueueMappingInfo: body.TopicQueueMappingInfo{BrokerName: broker, Epoch: int64(len(segments)),
				Scope: codec.MetadataScopeGlobal, Topic: "S", TotalQueues: 1}})
	require.NoError(s, err)
}

func (p *peer) askLogical(code int, fields ...string) (*codec.Command, error) {
	req := protocol.NewRequest(code, struct{}{})
	fields = append(fields, codec.ExtBrokerName, logicalBroker, "topic", "S", "consumerGroup", "G")
	for i := 0; i < len(fields); i += 2 {
		req.Set(fields[i], fields[i+1])
	}
	return p.Do(context.Background(), p.addr, req)
}

func (p *peer) locks(code int, id string, queues ...body.MessageQueue) (n int, err error) {
	resp, err := p.ask(code, struct{}{}, &body.LockBatchRequestBody{ClientID: id, ConsumerGroup: "G", MQSet: queues})
	var locked body.LockBatchResponseBody
	if err == nil && code == codec.ReqLockBatchMQ {
		err = body.Decode(resp.Body, &locked)
	}
	return len(locked.LockOKMQSet), err
}

func TestRemotingConsumersFollowAQueueOfAStaticTopic(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addBroker("b", "")
	c := s.dial(s.addProxy("").RemotingAddr(), client.Options{})
	require.NoError(t, c.join("one"))
	queue := body.MessageQueue{BrokerName: logicalBroker, Topic: "S"}
	var segments []body.LogicQueueMappingItem
	for gen, leader := range []string{"a", "b"} {
		first := int64(100 * gen)
		segments = append(segments, body.LogicQueueMappingItem{Gen: int32(gen), BrokerName: leader, LogicOffset: first,
			EndOffset: -1, TimeOfEnd: -1, TimeOfStart: -1})
		for _, segment := range segments {
			s.mapQueue(segment.BrokerName, segments...)
		}
		_, err := s.direct(leader).send(leader, "S", "")
		require.NoError(t, err)
		end := fmt.Sprint(first + 1)
		require.Eventually(t, func() bool {
			resp, err := c.askLogical(codec.ReqGetMaxOffset, "queueId", "0")
			return err == nil && resp.Get("offset") == end
		}, waitLimit, tick, "the end at %s", leader)

		ask := func(code int, fields ...string) *codec.Command {
			resp, err := c.askLogical(code, append(fields, "queueId", "0")...)
			require.NoError(t, err, "request %d at %s", code, leader)
			return resp
		}
		for _, code := range []int{codec.ReqPullMessage, codec.ReqLitePullMessage} {
			resp := ask(code, "queueOffset", fmt.Sprint(first), "maxMsgNums", "1", "commitOffset", "0", "subVersion", "0",
				"sysFlag", fmt.Sprint(codec.PullFlagSubscription), "subscription", "*", "suspendTimeoutMillis", "0")
			require.Contains(t, string(resp.Body), "hello")
		}
		ask(codec.ReqUpdateConsumerOffset, "commitOffset", end)
		require.Equal(t, end, ask(codec.ReqQueryConsumerOffset).Get("offset"))
		require.Equal(t, "0", ask(codec.ReqGetMinOffset).Get("offset"))
		require.Equal(t, "0", ask(codec.ReqSearchOffsetByTimestamp, "timestamp", "1").Get("offset"))
		ask(codec.ReqGetEarliestMsgStoreTime)

		locks := func(p *peer, code int, id string) int {
			n, err := p.locks(code, id, queue)
			require.NoError(t, err)
			return n
		}
		require.Equal(t, 1, locks(c, codec.ReqLockBatchMQ, "one"))
		require.Zero(t, locks(s.direct(leader), codec.ReqLockBatchMQ, "two"))
		locks(c, codec.ReqUnlockBatchMQ, "one")
		require.Equal(t, 1, locks(s.direct(leader), codec.ReqLockBatchMQ, "two"))
	}

	ordinary := body.MessageQueue{BrokerName: "a", Topic: "T"}
	_, err := c.locks(codec.ReqLockBatchMQ, "one", queue, ordinary) // the client has not heard of the move
	require.NoError(t, err)
	n, err := s.direct("a").locks(codec.ReqLockBatchMQ, "two", ordinary)
	require.NoError(t, err)
	require.Zero(t, n)

	for _, id := range []string{"1", "-1", "x"} {
		_, err := c.askLogical(codec.ReqGetMaxOffset, "queueId", id)
		require.Error(t, err, id)
	}
	_, err = c.locks(codec.ReqLockBatchMQ, "one", body.MessageQueue{BrokerName: logicalBroker, Topic: "T"})
	require.ErrorContains(t, err, "no broker leads queue 0 of the static topic T")
}
