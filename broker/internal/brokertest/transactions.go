package brokertest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// TimedProps makes properties that ask for a delivery after d.
func TimedProps(uniqKey string, d time.Duration) string {
	return fmt.Sprintf("UNIQ_KEY\x01%s\x02TIMER_DELIVER_MS\x01%d\x02", uniqKey, time.Now().Add(d).UnixMilli())
}

func RecallOf(t *testing.T, answer *codec.Command) string {
	t.Helper()
	var h codec.SendMessageResponseHeader
	require.NoError(t, codec.DecodeHeader(answer, &h))
	return h.RecallHandle
}

// QuickTransactions are settings for frequent checks.
const QuickTransactions = "transactionTimeOut=1000\ntransactionCheckInterval=1000\ntransactionCheckMax=3\n"

// HalfProps are those of a half message as the Java client sends it.
func HalfProps(group string, more ...string) string {
	props := "TRAN_MSG\x01true\x02"
	if group != "" {
		props += "PGROUP\x01" + group + "\x02"
	}
	for i := 0; i < len(more); i += 2 {
		props += more[i] + "\x01" + more[i+1] + "\x02"
	}
	return props
}

// SendHalf stores a half message and gives what its producer needs to end it.
func (p *Peer) SendHalf(topicName, group, data string, more ...string) codec.EndTransactionRequestHeader {
	p.T.Helper()
	return EndOf(p.T, p.MustSend(topicName, 1, HalfProps(group, more...), data), topicName, group)
}

// EndOf makes the END_TRANSACTION for the response to a half message in queue 1.
func EndOf(t testing.TB, answer *codec.Command, topicName, group string) codec.EndTransactionRequestHeader {
	t.Helper()
	var h codec.SendMessageResponseHeader
	require.NoError(t, codec.DecodeHeader(answer, &h))
	require.EqualValues(t, 1, h.QueueID)
	require.NotEmpty(t, h.TransactionID)
	_, at, err := codec.ParseOffsetMsgID(h.MsgID)
	require.NoError(t, err)
	return codec.EndTransactionRequestHeader{Topic: topicName, ProducerGroup: group, TranStateTableOffset: h.QueueOffset,
		CommitLogOffset: at, MsgID: h.TransactionID, TransactionID: h.TransactionID}
}

// EndTransaction ends one and gives the answer.
func (p *Peer) EndTransaction(h codec.EndTransactionRequestHeader, state int32) *codec.Command {
	p.T.Helper()
	h.CommitOrRollback = state
	return p.Call(codec.ReqEndTransaction, &h, nil)
}

func (p *Peer) MustEnd(h codec.EndTransactionRequestHeader, state int32) {
	p.T.Helper()
	Permitted(p.T, p.EndTransaction(h, state))
}

// Produce registers a producer of a group.
func (p *Peer) Produce(clientID, group string) {
	p.T.Helper()
	hb := Heartbeat(clientID)
	hb.ProducerDataSet = []*body.ProducerData{{GroupName: group}}
	require.Equal(p.T, codec.RespSuccess, p.TryBeat(hb).Code)
}

// Checks are the questions about transactions that came to a peer until now.
func (p *Peer) Checks() (out []codec.CheckTransactionStateRequestHeader) {
	for {
		select {
		case req := <-p.Requests:
			require.Equal(p.T, codec.ReqCheckTransactionState, req.Code)
			require.True(p.T, req.IsOneway())
			var h codec.CheckTransactionStateRequestHeader
			require.NoError(p.T, codec.DecodeHeader(req, &h))
			out = append(out, h)
		default:
			return out
		}
	}
}

// AnswerTo makes the END_TRANSACTION that answers a question.
func AnswerTo(group string, q codec.CheckTransactionStateRequestHeader) codec.EndTransactionRequestHeader {
	return codec.EndTransactionRequestHeader{ProducerGroup: group, TranStateTableOffset: q.TranStateTableOffset,
		CommitLogOffset: q.CommitLogOffset, FromTransactionCheck: true, MsgID: q.MsgID, TransactionID: q.TransactionID}
}

func Texts(list []codec.Record) (out []string) {
	for _, rec := range list {
		out = append(out, string(rec.Body))
	}
	return out
}

func VirtualBroker(t *testing.T, conf string) *Instance {
	fsys := vfs.NewMem()
	require.NoError(t, fsys.MkdirAll("/data"))
	return Start(t, Setup{Conf: conf, FS: fsys, Virtual: true})
}
