package messaging_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
)

// A client whose route is out of date reaches a broker that has inherited another one's address. The offsets of one broker
// would make it skip messages on the other.
func TestOffsetsOfAnotherBrokerAreNeitherServedNorStored(t *testing.T) {
	b := StartBroker(t, "")
	for range 10 {
		b.MustSend("T", 0, "", "x")
	}
	b.WaitQueue("T", 0, 10)
	b.CreateGroup("g", nil)
	b.Commit("g", "T", 0, 2)
	f := func(broker string, want int, committed codec.QueueOffset) {
		t.Helper()
		pull := func(code int) *codec.Command {
			req := PullWith("g", "T", 0, 5, func(h *codec.PullMessageHeader) {
				h.SysFlag, h.CommitOffset = h.SysFlag|codec.PullFlagCommitOffset, 5
			})
			req.Code = code
			return req
		}
		queue := &codec.TopicQueueRequestHeader{Topic: "T"}
		for _, req := range []*codec.Command{
			pull(codec.ReqPullMessage), pull(codec.ReqLitePullMessage),
			protocol.NewRequest(codec.ReqGetMaxOffset, queue), protocol.NewRequest(codec.ReqGetMinOffset, queue),
			protocol.NewRequest(codec.ReqSearchOffsetByTimestamp, &codec.SearchOffsetRequestHeader{Topic: "T", Timestamp: 1}),
			protocol.NewRequest(codec.ReqQueryConsumerOffset,
				&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T"}),
			protocol.NewRequest(codec.ReqUpdateConsumerOffset,
				&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", CommitOffset: 7}),
		} {
			req.Set(codec.ExtBrokerName, broker)
			answer := b.Do(req)
			require.Equal(t, want, answer.Code, "request %d for %q: %s", req.Code, broker, answer.Remark)
		}
		at, _ := b.Offsets.Query("g", "T", 0)
		require.Equal(t, committed, at)
	}
	f("another", codec.RespServiceNotAvailable, 2)
	f("broker-a", codec.RespSuccess, 7)
	f("", codec.RespSuccess, 7)
	f(codec.LogicalQueueBrokerPrefix+codec.MetadataScopeGlobal, codec.RespSuccess, 7)
}

func TestMirrorOfAnotherBrokerGetsNoTables(t *testing.T) {
	b := StartBroker(t, "")
	f := func(broker string, mirror bool, want int) {
		t.Helper()
		req := codec.NewRequest(codec.ReqGetAllConsumerOffset)
		if req.Set(codec.ExtBrokerName, broker); mirror {
			req.SetBool(insight.FromMirror, true)
		}
		require.Equal(t, want, b.Do(req).Code)
	}
	f("another", true, codec.RespServiceNotAvailable)
	f("broker-a", true, codec.RespSuccess)
	f("another", false, codec.RespSuccess)
}

// The topic may be unread on this broker, or of another cluster, and a key's messages would be in two queues.
func TestSendThatAServerMeantForAnotherBrokerIsNotStored(t *testing.T) {
	b := StartBroker(t, "")
	f := func(named, forwardedTo string, want int) {
		t.Helper()
		for _, code := range []int{codec.ReqSendMessage, codec.ReqSendMessageV2} {
			req := codec.NewRequest(code)
			h := codec.SendMessageHeader{ProducerGroup: []byte("pg"), Topic: []byte("T"), BrokerName: []byte(named),
				DefaultTopic: []byte(codec.AutoCreateTopicKey), DefaultTopicQueueNums: 1}
			h.Encode(req)
			req.Body = []byte(named + ">" + forwardedTo)
			answer := b.Do(protocol.Addressed(req, forwardedTo))
			require.Equal(t, want, answer.Code, "request %d for %s: %s", code, req.Body, answer.Remark)
		}
	}
	f("", "another", codec.RespServiceNotAvailable)
	f("broker-a", "another", codec.RespServiceNotAvailable)
	f("failed", "", codec.RespSuccess) // Java's asynchronous producer repeats a send as it is
	f("former", "broker-a", codec.RespSuccess)
	b.RequireQueue("T", 0, "failed>", "failed>", "former>broker-a", "former>broker-a")
}
