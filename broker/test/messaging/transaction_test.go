package messaging_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/protocol"
)

func TestTransaction(t *testing.T) {
	f := func(t *testing.T, conf string) {
		synctest.Test(t, func(t *testing.T) {
			b := VirtualBroker(t, QuickTransactions+conf)
			commit := b.SendHalf("T", "pg", "commit", "TAGS", "a")
			back := b.SendHalf("T", "pg", "back")
			open := b.SendHalf("T", "pg", "open")
			b.MustEnd(commit, codec.SysFlagTransactionCommit)
			b.MustEnd(back, codec.SysFlagTransactionRollback)
			b.MustEnd(commit, codec.SysFlagTransactionCommit) // again
			require.Equal(t, codec.RespSystemError, b.EndTransaction(commit, codec.SysFlagTransactionRollback).Code)
			synctest.Wait()
			answer, _ := b.Pull("T", 1, 0)
			require.Equal(t, []string{"commit"}, Bodies(t, answer))
			rec := Records(t, answer.Body)[0]
			require.Equal(t, codec.SysFlagTransactionCommit, rec.TransactionState())
			require.Equal(t, commit.CommitLogOffset, rec.PreparedTransactionOffset)
			id, _ := rec.Property(codec.PropUniqKey)
			require.Equal(t, commit.TransactionID, string(id))
			info := b.RuntimeInfo()
			require.Equal(t, "1", info["transactionOpen"])
			require.Equal(t, "1", info["transactionCommittedTotal"])
			require.Equal(t, "1", info["transactionRolledBackTotal"])
			b = b.Restart()
			b.MustEnd(open, codec.SysFlagTransactionCommit)
			synctest.Wait()
			require.Equal(t, []string{"commit", "open"}, Texts(b.All("T", 1)))
		})
	}
	f(t, "")
	f(t, "flushDiskType=SYNC_FLUSH\n")
	f(t, "sendOnLoop=false\n")
}

// A question goes to a live producer, whichever of the group; an unknown state gets no answer.
func TestTransactionCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, QuickTransactions)
		first := b.Dial()
		first.Produce("first", "pg")
		half := first.SendHalf("T", "pg", "m", "k", "v")
		req := Request(codec.ReqEndTransaction, &half, nil) // 0: unknown
		_, err := first.Go(req, func(*codec.Command, error) {})
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		require.NotEmpty(t, first.Checks())
		first.Close()
		synctest.Wait()
		half = b.SendHalf("T", "pg", "n", "k", "v")
		time.Sleep(time.Minute + 300*time.Millisecond) // nobody is there: no attempt is lost
		require.Equal(t, "1", b.RuntimeInfo()["transactionWithoutProducer"])
		second := b.Dial()
		second.Produce("second", "pg")
		time.Sleep(2 * time.Second)
		asked := second.Checks()
		require.NotEmpty(t, asked)
		require.Equal(t, "broker-a", asked[0].BrokerName)
		require.Equal(t, half.TransactionID, asked[0].TransactionID)
		second.MustEnd(AnswerTo("pg", asked[len(asked)-1]), codec.SysFlagTransactionCommit)
		second.MustEnd(half, codec.SysFlagTransactionCommit)
		time.Sleep(10 * time.Second)
		require.Empty(t, second.Checks())
		require.Equal(t, []string{"n"}, Texts(b.All("T", 1)))
	})
}

// Given up after transactionCheckMax questions, then brought back by RESUME_CHECK_HALF_MESSAGE (323), once.
func TestTransactionGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, QuickTransactions)
		b.Produce("c", "pg")
		b.SendHalf("T", "pg", "m")
		time.Sleep(20 * time.Second)
		require.Len(t, b.Checks(), 3)
		list := b.Transactions().GivenUp()
		require.Len(t, list, 1)
		require.Equal(t, []string{"m"}, Texts(b.All(codec.TransCheckMaxTimeTopic, 0)))
		resume := func(msgID string) *codec.Command {
			return b.Call(codec.ReqResumeCheckHalfMessage,
				&codec.ResumeCheckHalfMessageRequestHeader{Topic: codec.TransCheckMaxTimeTopic, MsgID: msgID}, nil)
		}
		require.Equal(t, codec.RespSystemError, resume("nonsense").Code)
		require.Equal(t, codec.RespSystemError, resume(OffsetMsgID(b.Self.Addr.Host, 0)).Code)
		require.Equal(t, codec.RespSuccess, resume(list[0].MsgID()).Code)
		require.Equal(t, codec.RespSystemError, resume(list[0].MsgID()).Code)
		time.Sleep(3 * time.Second)
		asked := b.Checks()
		require.NotEmpty(t, asked)
		b.MustEnd(AnswerTo("pg", asked[0]), codec.SysFlagTransactionCommit)
		synctest.Wait()
		require.Equal(t, []string{"m"}, Texts(b.All("T", 1)))
	})
}

// What is wrong about an END_TRANSACTION is refused with 1 and the reason, also after a restart.
func TestTransactionRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, QuickTransactions)
		half := b.SendHalf("T", "pg", "m")
		groupless := b.SendHalf("T", "", "groupless")
		normal := b.MustSend("T", 1, "", "normal")
		var sent codec.SendMessageResponseHeader
		require.NoError(t, codec.DecodeHeader(normal, &sent))
		_, at, err := codec.ParseOffsetMsgID(sent.MsgID)
		require.NoError(t, err)
		f := func(want string, alter func(h *codec.EndTransactionRequestHeader)) {
			t.Helper()
			h := half
			alter(&h)
			for _, state := range []int32{codec.SysFlagTransactionCommit, codec.SysFlagTransactionRollback} {
				answer := b.EndTransaction(h, state)
				require.Equal(t, codec.RespSystemError, answer.Code)
				require.True(t, strings.HasPrefix(answer.Remark, want), answer.Remark)
				require.EqualValues(t, protocol.InvalidTransaction, answer.Get(protocol.CauseField))
			}
		}
		all := func() {
			f("The producer group wrong", func(h *codec.EndTransactionRequestHeader) { h.ProducerGroup = "other" })
			f("The transaction state table offset wrong", func(h *codec.EndTransactionRequestHeader) {
				h.TranStateTableOffset++
			})
			f("Find prepared transaction message failed", func(h *codec.EndTransactionRequestHeader) { h.CommitLogOffset++ })
			f("Find prepared transaction message failed", func(h *codec.EndTransactionRequestHeader) { h.CommitLogOffset = at })
			f("Find prepared transaction message failed", func(h *codec.EndTransactionRequestHeader) {
				h.CommitLogOffset = -5
			})
			f("Find prepared transaction message failed", func(h *codec.EndTransactionRequestHeader) {
				h.CommitLogOffset = 1 << 50
			})
			f("The producer group wrong", func(h *codec.EndTransactionRequestHeader) {
				*h = groupless
				h.ProducerGroup = "pg"
			})
		}
		all()
		b = b.Restart()
		all()
		noGroup := codec.NewRequest(codec.ReqEndTransaction)
		noGroup.SetInt("tranStateTableOffset", int64(half.TranStateTableOffset))
		noGroup.SetInt("commitLogOffset", int64(half.CommitLogOffset))
		noGroup.SetInt("commitOrRollback", int64(codec.SysFlagTransactionCommit))
		noGroup.Set("msgId", half.MsgID)
		answer := b.Do(noGroup)
		require.Equal(t, codec.RespInvalidParameter, answer.Code)
		require.Contains(t, answer.Remark, "producerGroup")
		time.Sleep(10 * time.Second)
		require.Equal(t, []string{"normal"}, Texts(b.All("T", 1)))
		require.Equal(t, "1", b.RuntimeInfo()["transactionOpen"], "the groupless one was given up")
	})
}

func TestTransactionForbidden(t *testing.T) {
	b := StartBroker(t, "rejectTransactionMessage=true\n")
	answer := b.Send("T", 0, HalfProps("pg"), []byte("m"))
	require.Equal(t, codec.RespNoPermission, answer.Code)
	require.Contains(t, answer.Remark, "sending transaction message is forbidden")
	require.Equal(t, codec.RespNoPermission, b.Send(codec.HalfTopic, 0, "", []byte("m")).Code)
	require.Equal(t, codec.RespNoPermission, b.Send(codec.OpHalfTopic, 0, "", []byte("m")).Code)
}

// A slave ends nothing.
func TestTransactionOnASlave(t *testing.T) {
	b := StartBroker(t, "brokerRole=SLAVE\nbrokerId=1\n")
	h := codec.EndTransactionRequestHeader{ProducerGroup: "pg", MsgID: "x"}
	require.Equal(t, codec.RespSlaveNotAvailable, b.EndTransaction(h, codec.SysFlagTransactionCommit).Code)
}

// Kill -9 in the middle of many transactions on many connections: every committed one is seen once, nothing else is.
func TestTransactionKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The timeout lies between two rounds, since a restart may take a millisecond.
		b := VirtualBroker(t, strings.NewReplacer("Max=3", "Max=1000", "Out=1000", "Out=1500").Replace(QuickTransactions))
		for round := range 3 {
			done := make(chan struct{})
			for i := range 4 {
				p := b.DialWith(client.Options{})
				go func() {
					defer func() { done <- struct{}{} }()
					for n := range 25 {
						name := fmt.Sprint(round, "-", i, "-", n)
						h := p.SendHalf("T", "pg", name)
						switch n % 3 {
						case 0:
							p.MustEnd(h, codec.SysFlagTransactionCommit)
						case 1:
							p.MustEnd(h, codec.SysFlagTransactionRollback)
						}
					}
				}()
			}
			for range 4 {
				<-done
			}
			b = b.Kill()
		}
		p := b.DialWith(client.Options{MaxHandlers: 1000})
		p.Produce("c", "pg")
		time.Sleep(2500 * time.Millisecond)
		require.Equal(t, "96", b.RuntimeInfo()["transactionOpen"])
		asked := p.Checks()
		require.Len(t, asked, 96)
		for _, q := range asked {
			b.MustEnd(AnswerTo("pg", q), codec.SysFlagTransactionRollback)
		}
		synctest.Wait()
		seen := map[string]int{}
		for _, rec := range b.All("T", 1) {
			seen[string(rec.Body)]++
		}
		require.Len(t, seen, 3*4*9)
		for name, n := range seen {
			require.Equal(t, 1, n, name)
		}
	})
}

// A transaction that was given up is not committed, and a send to a retry topic needs no right to light queues.
func TestGivenUpTransactionStaysOutOfLightQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, QuickTransactions+"enableLmq=true\nenableMultiDispatch=true\n")
		b.Produce("c", "pg")
		for _, to := range []string{"T", codec.RetryTopic("g")} {
			b.MustSend(to, 0, "INNER_MULTI_DISPATCH\x01%LMQ%q\x02INNER_MULTI_QUEUE_OFFSET\x010\x02"+HalfProps("pg"), "m")
		}
		time.Sleep(20 * time.Second)
		require.Len(t, b.All(codec.TransCheckMaxTimeTopic, 0), 2)
		require.Zero(t, b.Store().MaxOffset("%LMQ%q", 0))
	})
}
