//go:build interop

package mirror

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/broker/pop"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/javaoracle"
)

const producerGroup = "producers"

func logOffset(t testing.TB, r *client.SendResult) codec.PhyOffset {
	_, at, err := codec.ParseOffsetMsgID(r.MsgIDs[0])
	require.NoError(t, err)
	return at
}

// leaveWaiting gives the topic Later messages of each kind that are done, and others that wait. It returns all that must
// arrive.
func (s *site) leaveWaiting() []string {
	failed := logOffset(s, s.mustSend("Later", "fails", nil))
	require.NoError(s, s.Client.CommitOffset(s.Context(), s.master(), "pull", "Later", 0, 1))
	for _, level := range []int32{3, -1} {
		s.do(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Group: "pull", Offset: failed,
			DelayLevel: level, OriginTopic: "Later", MaxReconsumeTimes: new(int32(16))})
	}
	half := props{codec.PropTransactionPrepared: "true", codec.PropProducerGroup: producerGroup}
	s.mustSend("Later", "open", half)
	for text, outcome := range map[string]int32{"committed": codec.SysFlagTransactionCommit,
		"rolled back": codec.SysFlagTransactionRollback} {
		r := s.mustSend("Later", text, half)
		s.do(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{Topic: "Later", ProducerGroup: producerGroup,
			TranStateTableOffset: r.QueueOffset, CommitLogOffset: logOffset(s, r), CommitOrRollback: outcome, MsgID: "id"})
	}
	s.mustSend("Later", "early delay", props{codec.PropDelayTimeLevel: "1"})
	s.mustSend("Later", "late delay", props{codec.PropDelayTimeLevel: "3"})
	want := []string{"fails", "open", "committed", "early delay", "late delay"}
	if s.kind != javaoracle.Version49 {
		s.mustSend("Later", "early timer", props{codec.PropTimerDelaySec: "2"})
		s.mustSend("Later", "late timer", props{codec.PropTimerDelaySec: fmt.Sprint(longWait.Seconds())})
		want = append(want, "early timer", "late timer")
	}
	return want
}

// answerChecks connects a producer that knows the outcomes of leaveWaiting's transactions.
func (s *site) answerChecks() {
	var answered sync.Map // Java would store a second commit too
	addr := s.master()
	c := newClient(s, func(_ *client.Conn, req *codec.Command) *codec.Command {
		var h codec.CheckTransactionStateRequestHeader
		rec, err := codec.ParseRecord(req.Body, false)
		if req.Code != codec.ReqCheckTransactionState || err != nil || codec.DecodeHeader(req, &h) != nil {
			return nil
		}
		end := &codec.EndTransactionRequestHeader{Topic: "Later", ProducerGroup: producerGroup, MsgID: "id",
			TranStateTableOffset: h.TranStateTableOffset, CommitLogOffset: h.CommitLogOffset, FromTransactionCheck: true,
			CommitOrRollback: codec.SysFlagTransactionCommit}
		if _, again := answered.LoadOrStore(string(rec.Body), true); again || string(rec.Body) == "rolled back" {
			end.CommitOrRollback = codec.SysFlagTransactionRollback
		}
		_ = s.Client.Oneway(s.Context(), addr, request(codec.ReqEndTransaction, end)) // the message would be missed
		return nil
	})
	require.NoError(s, c.Heartbeat(s.Context(), addr, &body.HeartbeatData{ClientID: "checked",
		ProducerDataSet: []*body.ProducerData{{GroupName: producerGroup}}}))
}

// requireArrived requires exactly these messages of leaveWaiting, and none before its time.
func (s *site) requireArrived(t require.TestingT, want []string) {
	require.ElementsMatch(t, want, s.texts(t, "Later"))
	require.Equal(t, []string{"fails"}, s.texts(t, codec.RetryTopic("pull")))
	require.Equal(t, []string{"fails"}, s.texts(t, codec.DLQTopic("pull")))
	for _, r := range s.read(t, "Later", 0) {
		if strings.HasPrefix(string(r.Body), "late") { // a timer rounds down to a second
			require.GreaterOrEqual(t, r.StoreTimestamp-r.BornTimestamp, (longWait - time.Second).Milliseconds())
		}
	}
}

// pop returns up to n messages of the topic Pop. The receipts fit those that are no retries.
func (s *site) pop(t require.TestingT, n int32) (texts []string, receipts []pop.Receipt) {
	resp, err := s.Client.Call(s.Context(), s.master(), request(codec.ReqPopMessage, &codec.PopMessageRequestHeader{
		ConsumerGroup: "pop", Topic: "Pop", QueueID: -1, MaxMsgNums: n, InvisibleTime: time.Hour.Milliseconds(),
		PollTime: 500, BornTime: time.Now().UnixMilli()}))
	require.NoError(t, err)
	require.Equal(t, codec.RespSuccess, resp.Code, resp.Remark)
	var h codec.PopMessageResponseHeader
	require.NoError(t, codec.DecodeHeader(resp, &h))
	require.NoError(t, client.EachRecord(resp.Body, func(r *codec.Record) error {
		texts = append(texts, string(r.Body))
		receipts = append(receipts, pop.Receipt{StartOffset: r.QueueOffset - codec.QueueOffset(len(receipts)),
			PopTime: h.PopTime, Invisible: h.InvisibleTime, ReviveQID: h.ReviveQID, Broker: "broker-a", Offset: r.QueueOffset})
		return nil
	}))
	return texts, receipts
}

// firstOpenPop is the offset of the first message that leavePops leaves invisible.
const firstOpenPop = 3

// leavePops brings the messages of the topic Pop into each state, and returns those that must come again.
func (s *site) leavePops() []string {
	mode := codec.NewRequest(codec.ReqSetMessageRequestMode)
	mode.Body = []byte(`{"topic":"Pop","consumerGroup":"pop","mode":"POP"}`)
	_, err := s.Client.Do(s.Context(), s.master(), mode)
	require.NoError(s, err)
	texts := []string{"acknowledged", "retried", "acknowledged", "extended", "open", "not popped"}
	for _, text := range texts {
		s.mustSend("Pop", text, nil)
	}
	eventually(s, "there is enough to pop", func(c *assert.CollectT) { require.Equal(c, texts, s.texts(c, "Pop")) })
	got, receipts := s.pop(s, 5)
	require.Equal(s, texts[:5], got)
	for i, r := range receipts {
		if invisible := map[string]int64{"retried": 2000, "extended": 7_200_000}[got[i]]; invisible > 0 {
			s.do(codec.ReqChangeMessageInvisibleTime, &codec.ChangeInvisibleTimeRequestHeader{ConsumerGroup: "pop",
				Topic: "Pop", ExtraInfo: r.String(), Offset: r.Offset, InvisibleTime: invisible})
		} else if got[i] == "acknowledged" {
			s.do(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: "pop", Topic: "Pop",
				ExtraInfo: r.String(), Offset: r.Offset})
		}
	}
	return append(texts[firstOpenPop:], "retried")
}

func (s *site) requirePops(want []string) {
	if want == nil { // the source has no POP
		return
	}
	resp, err := s.Client.Do(s.Context(), s.master(), codec.NewRequest(codec.ReqGetAllMessageRequestMode))
	require.NoError(s, err)
	require.Contains(s, string(resp.Body), `"POP"`)
	var got []string
	eventually(s, "the POP consumer goes on", func(c *assert.CollectT) {
		for len(got) < len(want) {
			texts, _ := s.pop(c, 32)
			got = append(got, texts...)
		}
	})
	require.ElementsMatch(s, want, got)
}
