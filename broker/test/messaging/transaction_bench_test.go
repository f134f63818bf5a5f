package messaging_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// endFrame is the frame of an END_TRANSACTION, oneway as clients send it.
func endFrame(t testing.TB, h *codec.EndTransactionRequestHeader) codec.Frame {
	req := codec.NewRequest(codec.ReqEndTransaction)
	req.Flag |= codec.FlagOneway
	codec.EncodeHeader(req, h)
	f, _, _, err := codec.SplitFrame(req.AppendTo(nil), codec.MaxFrameBytes)
	require.NoError(t, err)
	return f
}

// BenchmarkTransaction is a half message of 1 KiB and its commit or rollback, from the frames to the answer's bytes, as
// an event loop serves them; making the second frame is in it. Beside it the same message sent plainly.
func BenchmarkTransaction(b *testing.B) {
	data := bytes.Repeat([]byte("x"), 1024)
	props := "TRAN_MSG\x01true\x02PGROUP\x01pg\x02" + BenchProps
	f := func(name string, state int32) {
		b.Run(name, func(b *testing.B) {
			br := StartBroker(b, BenchConf)
			br.CreateTopic("T", 4, 6)
			half := NewLoop(b, br, SendRequest("T", 0, props, data))
			end := NewLoop(b, br)
			h := codec.EndTransactionRequestHeader{Topic: "T", ProducerGroup: "pg", CommitOrRollback: state, MsgID: "id"}
			b.SetBytes(1024)
			b.ReportAllocs()
			for b.Loop() {
				put := half.Answers(b)[0]
				var resp codec.SendMessageResponseHeader
				if err := codec.DecodeHeader(put, &resp); err != nil {
					b.Fatal(err)
				}
				_, h.CommitLogOffset, _ = codec.ParseOffsetMsgID(resp.MsgID)
				h.TranStateTableOffset = resp.QueueOffset
				end.Frames = append(end.Frames[:0], endFrame(b, &h))
				end.Turn()
			}
			b.StopTimer()
			st := br.Transactions().Stats()
			require.Equal(b, st.Prepared, st.Committed+st.RolledBack)
		})
	}
	f("commit", codec.SysFlagTransactionCommit)
	f("rollback", codec.SysFlagTransactionRollback)
}

// BenchmarkTransactionEnd is the END_TRANSACTION alone, 64 of them in a turn.
func BenchmarkTransactionEnd(b *testing.B) {
	const inOneTurn = 64
	data := bytes.Repeat([]byte("x"), 1024)
	props := "TRAN_MSG\x01true\x02PGROUP\x01pg\x02" + BenchProps
	br := StartBroker(b, BenchConf)
	br.CreateTopic("T", 4, 6)
	half := NewLoop(b, br, Repeat(inOneTurn, func(int) *codec.Command { return SendRequest("T", 0, props, data) })...)
	end := NewLoop(b, br)
	b.SetBytes(1024)
	b.ReportAllocs()
	b.ResetTimer()
	for n := 0; n < b.N; n += inOneTurn {
		b.StopTimer()
		end.Frames = end.Frames[:0]
		for _, put := range half.Answers(b) {
			var resp codec.SendMessageResponseHeader
			require.NoError(b, codec.DecodeHeader(put, &resp))
			_, at, _ := codec.ParseOffsetMsgID(resp.MsgID)
			end.Frames = append(end.Frames, endFrame(b, &codec.EndTransactionRequestHeader{Topic: "T", ProducerGroup: "pg",
				CommitOrRollback: codec.SysFlagTransactionCommit, MsgID: "id", TranStateTableOffset: resp.QueueOffset,
				CommitLogOffset: at}))
		}
		b.StartTimer()
		end.Turn()
	}
}

// BenchmarkTransactionHalf is the half message alone, 64 of them in a turn; nothing is ended.
func BenchmarkTransactionHalf(b *testing.B) {
	benchmarkHalf(b, "TRAN_MSG\x01true\x02PGROUP\x01pg\x02"+BenchProps)
}

// BenchmarkTransactionPlain is the same message without a transaction.
func BenchmarkTransactionPlain(b *testing.B) { benchmarkHalf(b, "PGROUP\x01pg\x02"+BenchProps) }

func benchmarkHalf(b *testing.B, props string) {
	const inOneTurn = 64
	data := bytes.Repeat([]byte("x"), 1024)
	br := StartBroker(b, BenchConf)
	br.CreateTopic("T", 4, 6)
	p := NewLoop(b, br, Repeat(inOneTurn, func(int) *codec.Command { return SendRequest("T", 0, props, data) })...)
	b.SetBytes(1024)
	b.ReportAllocs()
	b.ResetTimer()
	for n := 0; n < b.N; n += inOneTurn {
		p.Turn()
	}
}
