package messaging_test

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

const lmqConf = "enableLmq=true\nenableMultiDispatch=true\n"

// A light queue is consumed like a topic of one queue: %LMQ% names exist without being in any table, with offsets of their
// own, over restarts and kills.
func TestLightQueues(t *testing.T) {
	fs := vfs.NewMem()
	b := Start(t, Setup{FS: fs, Conf: lmqConf})
	const props = "INNER_MULTI_DISPATCH\x01%LMQ%a,%LMQ%b"
	for i := range 10 {
		b.MustSend("T", i%4, props, fmt.Sprint("m", i))
	}
	b.MustSend("T", 0, "INNER_MULTI_DISPATCH\x01%LMQ%b", "only b")
	b.WaitQueue("%LMQ%a", 0, 10)
	b.WaitQueue("%LMQ%b", 0, 11)
	pull := func(at codec.QueueOffset, hold time.Duration) *codec.Command {
		return PullRequest("%LMQ%g", "%LMQ%b", 0, at, hold)
	}
	check := func() {
		t.Helper()
		answer, h := b.Pulled(b.Do(pull(3, 0)))
		require.Equal(t, []string{"m3", "m4", "m5", "m6", "m7", "m8", "m9", "only b"}, Bodies(t, answer))
		require.EqualValues(t, 11, h.NextBeginOffset)
		require.EqualValues(t, 11, h.MaxOffset)
		rec := Records(t, answer.Body)[0]
		require.EqualValues(t, 3, rec.OffsetIn("%LMQ%a"))
		require.EqualValues(t, 3, rec.OffsetIn("%LMQ%b"))
		require.EqualValues(t, 0, rec.QueueOffset)
		require.Equal(t, "3,3", Prop(t, rec, codec.PropInnerMultiQueueOffset))
	}
	check()
	commit := &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "%LMQ%g", Topic: "%LMQ%b", CommitOffset: 7}
	b.MustCall(codec.ReqUpdateConsumerOffset, commit, nil)
	b.Pull("T", 0, 0)
	b.Commit("g", "T", 2, 1)
	query := func(want string) {
		t.Helper()
		answer := b.MustCall(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "%LMQ%g",
			Topic: "%LMQ%b"}, nil)
		require.Equal(t, want, answer.Get("offset"))
	}
	query("7")
	b = b.Restart()
	check()
	query("7")
	data, err := vfs.ReadFile(fs, path.Join(b.Setup.Dir, "config/lmqConsumerOffset.json"))
	require.NoError(t, err)
	require.Contains(t, strings.Join(strings.Fields(string(data)), ""), `"lmqOffsetTable":{"%LMQ%b@%LMQ%g":7},"offsetTable":{"T@g":{2:1}}`)
	b = b.Kill()
	check()
	query("7")

	// A consumer that waits on a light queue.
	waiting := b.Begin(pull(11, time.Minute))
	b.Eventually(func() bool { return b.Parked() == 1 })
	b.MustSend("T", 1, "INNER_MULTI_DISPATCH\x01%LMQ%b", "late")
	require.Equal(t, []string{"late"}, Bodies(t, Await(t, waiting)))

	for _, name := range []string{"topics.json", "subscriptionGroup.json"} {
		data, err := vfs.ReadFile(b.Setup.FS, path.Join(b.Setup.Dir, "config", name))
		require.NoError(t, err)
		require.NotContains(t, string(data), "%LMQ%")
	}
	for _, topic := range b.Topics.All() {
		require.False(t, codec.IsLMQ(topic.Name))
	}
	b.CreateTopic("%LMQ%c", 8, 6) // says yes and does nothing, as Java
	require.EqualValues(t, 1, b.Topics.Get("%LMQ%c").Config.ReadQueueNums)
	var assigned body.QueryAssignmentResponseBody
	q := &body.QueryAssignmentRequestBody{Topic: "%LMQ%b", ConsumerGroup: "%LMQ%g", ClientID: "c",
		StrategyName: body.StrategyAveragely, MessageModel: body.Broadcasting}
	answer := b.CallJSON(codec.ReqQueryAssignment, nil, q)
	require.NoError(t, body.Decode(answer.Body, &assigned))
	require.Equal(t, body.MessageQueue{BrokerName: "broker-a", Topic: "%LMQ%b"},
		*(*assigned.MessageQueueAssignments)[0].MessageQueue)
	b.RemoveTopic("%LMQ%b")
	require.False(t, b.Store().HasQueue("%LMQ%b", 0))
}

// The switch takes the offsets along that were kept without it; Java's forgets them.
func TestLightQueuesTakeOffsetsOver(t *testing.T) {
	b := Start(t, Setup{FS: vfs.NewMem()})
	b.MustSend("T", 0, "", "m")
	b.Pull("T", 0, 0)
	b.Commit("g", "T", 0, 1)
	b.HangUpAndStop()
	s := b.Setup
	s.Conf = lmqConf
	b = Start(t, s)
	answer := b.MustCall(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g",
		Topic: "T"}, nil)
	require.Equal(t, "1", answer.Get("offset"))
}

// maxLmqConsumeQueueNum is a limit, and it is live; a delayed message and a transaction go to light queues when they are
// delivered, and not before.
func TestLightQueueRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, lmqConf+"maxLmqConsumeQueueNum=2\nmessageDelayLevel=1s 5s\n")
		b.MustSend("T", 0, "INNER_MULTI_DISPATCH\x01%LMQ%a,%LMQ%b", "m")
		answer := b.Send("T", 0, "INNER_MULTI_DISPATCH\x01%LMQ%a,%LMQ%c", []byte("m"))
		require.Equal(t, codec.RespSystemError, answer.Code)
		require.Contains(t, answer.Remark, "LMQ_CONSUME_QUEUE_NUM_EXCEEDED")
		answer = b.Send("T", 0, "INNER_MULTI_DISPATCH\x01%LMQ%a/b", []byte("m"))
		require.Equal(t, codec.RespMessageIllegal, answer.Code)
		b.MustSend("T", 0, "INNER_MULTI_DISPATCH\x01%LMQ%a\x02DELAY\x011", "late")
		b.WaitQueue("%LMQ%a", 0, 1)
		require.EqualValues(t, 1, b.Store().MaxOffset("%LMQ%a", 0))
		b.WaitQueue("%LMQ%a", 0, 2)
		b.MustSend("T", 0, "INNER_MULTI_DISPATCH\x01%LMQ%b\x02TRAN_MSG\x01true\x02PGROUP\x01p\x02UNIQ_KEY\x01U", "half")
		b.WaitQueue(codec.HalfTopic, 0, 1)
		require.EqualValues(t, 1, b.Store().MaxOffset("%LMQ%b", 0))
		half := b.All(codec.HalfTopic, 0)[0]
		b.MustCall(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{ProducerGroup: "p", TransactionID: "U", MsgID: "U",
			TranStateTableOffset: half.QueueOffset, CommitLogOffset: half.PhyOffset,
			CommitOrRollback: codec.SysFlagTransactionCommit}, nil)
		b.WaitQueue("%LMQ%b", 0, 2)
		pulled, _ := b.Pulled(b.Do(PullRequest("%LMQ%g", "%LMQ%b", 0, 0, 0)))
		require.Equal(t, []string{"m", "half"}, Bodies(t, pulled))
		v, ok := b.Stats.View("GROUP_GET_NUMS", "%LMQ%@%LMQ%")
		require.True(t, ok)
		require.NotNil(t, v)
	})
}

// POP gives a message of a light queue the offset that it has there: receipts, acks and returns go by it.
func TestPopOfLightQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, lmqConf+"reviveInterval=100\n")
		b.SendN("T", 0, 5)
		for i := range 3 {
			b.MustSend("T", 0, "INNER_MULTI_DISPATCH\x01%LMQ%a", fmt.Sprint("l", i))
		}
		b.WaitQueue("%LMQ%a", 0, 3)
		answer := b.Do(PopRequest("%LMQ%a", -1, 32, time.Second, 0, nil))
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		require.Equal(t, []string{"l0", "l1", "l2"}, Bodies(t, answer))
		var h codec.PopMessageResponseHeader
		require.NoError(t, codec.DecodeHeader(answer, &h))
		require.Equal(t, "0 0 0", h.StartOffsetInfo)
		require.Equal(t, "0 0 0,1,2", h.MsgOffsetInfo)
		for at := range codec.QueueOffset(2) {
			b.MustAck(Popped{Topic: "%LMQ%a", Receipt: pop.Receipt{PopTime: h.PopTime, Invisible: h.InvisibleTime,
				ReviveQID: h.ReviveQID, Broker: "broker-a", Offset: at}})
		}
		var again *codec.Command
		b.Eventually(func() bool {
			again = b.Do(PopRequest("%LMQ%a", -1, 32, time.Minute, 0, nil))
			return len(again.Body) > 0
		})
		require.Equal(t, []string{"l2"}, Bodies(t, again))
	})
}
