package messaging_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
)

// sameResult compares what a producer is told.
func sameResult(t testing.TB, first, again *codec.Command) {
	t.Helper()
	require.Equal(t, codec.RespSuccess, again.Code, again.Remark)
	for _, field := range []string{"queueId", "queueOffset", "transactionId", "recallHandle"} {
		require.Equal(t, first.Get(field), again.Get(field), field)
	}
	ids, idsAgain := strings.Split(first.Get("msgId"), ","), strings.Split(again.Get("msgId"), ",")
	require.Len(t, idsAgain, len(ids))
	for i := range ids { // a broker of a test has another port after a restart
		require.Equal(t, ids[i][16:], idsAgain[i][16:])
	}
}

// A retried send of each kind is answered with the first result, from the other queue too, and is there once; also after a
// restart and after a kill.
func TestDuplicatesOfEachKind(t *testing.T) {
	b := Start(t, Setup{FS: vfs.NewMem(), Conf: Suppress})
	b.CreateTopic("T", 4, 6)
	kinds := map[string]string{"plain": "", "delayed": "\x02DELAY\x0118", "timer": "\x02TIMER_DELAY_SEC\x013600",
		"half": "\x02TRAN_MSG\x01true\x02PGROUP\x01pg"}
	first := map[string]*codec.Command{}
	for kind, props := range kinds {
		first[kind] = b.MustSend("T", 1, Uniq(kind)+props, kind)
	}
	batch := func() *codec.Command {
		return BatchRequest("T", "", append(BatchEntry(t, "a", Uniq("a")), BatchEntry(t, "b", Uniq("b"))...))
	}
	first["batch"] = b.Do(batch())
	require.Equal(t, 1, strings.Count(first["batch"].Get("msgId"), ","))
	require.NotEmpty(t, first["timer"].Get("recallHandle"))
	again := func() {
		t.Helper()
		for kind, props := range kinds {
			sameResult(t, first[kind], b.MustSend("T", 2, Uniq(kind)+props, kind))
		}
		sameResult(t, first["batch"], b.Do(batch()))
	}
	again()
	require.Equal(t, "6", b.RuntimeInfo()["duplicatesSuppressed"])
	require.Equal(t, "6", b.RuntimeInfo()["duplicatesSuppressed_T"])
	b = b.Restart()
	again()
	b = b.Kill()
	again()
	for q := range 4 {
		want := 0
		switch q {
		case 1:
			want = 1
		case 0:
			want = 2 // the batch
		}
		b.WaitQueue("T", q, want)
		require.Len(t, b.All("T", q), want, q)
	}
	b.WaitQueue(codec.HalfTopic, 0, 1)
	require.Len(t, b.All(codec.HalfTopic, 0), 1)

	// Another id, no id, or a batch with a message that is new: stored.
	require.NotEqual(t, first["plain"].Get("msgId"), b.MustSend("T", 1, Uniq("other"), "x").Get("msgId"))
	require.NotEqual(t, b.MustSend("T", 1, "", "x").Get("msgId"), b.MustSend("T", 1, "", "x").Get("msgId"))
	mixed := b.Do(BatchRequest("T", "", append(BatchEntry(t, "a", Uniq("a")), BatchEntry(t, "c", Uniq("c"))...)))
	require.NotEqual(t, first["batch"].Get("queueOffset"), mixed.Get("queueOffset"))
	other := b.MustSend("U", 0, Uniq("plain"), "plain")
	require.NotEqual(t, first["plain"].Get("msgId"), other.Get("msgId"), "another topic")
}

// Without the key nothing is remembered.
func TestDuplicatesAreStoredWithoutSuppression(t *testing.T) {
	b := StartBroker(t, "")
	require.NotEqual(t, b.MustSend("T", 0, Uniq("id"), "x").Get("msgId"), b.MustSend("T", 0, Uniq("id"), "x").Get("msgId"))
	require.NotContains(t, b.RuntimeInfo(), "duplicatesSuppressed")
	require.Nil(t, b.Duplicates())
}

// Only the topics that are named, and no retries.
func TestDuplicatesByTopic(t *testing.T) {
	b := StartBroker(t, Suppress+"duplicateSuppressionTopics=A,B\n")
	b.CreateGroup("G", nil)
	differ := func(topicName string, want bool) {
		t.Helper()
		one, two := b.MustSend(topicName, 0, Uniq("id"), "x"), b.MustSend(topicName, 0, Uniq("id"), "x")
		require.Equal(t, want, one.Get("msgId") != two.Get("msgId"), topicName)
	}
	differ("A", false)
	differ("B", false)
	differ("C", true)
	differ("%RETRY%G", true)
}

// The retries that come in the turn of the first are answered with it, in their order.
func TestDuplicatesOfOneTurn(t *testing.T) {
	b := StartBroker(t, Suppress)
	b.CreateTopic("T", 4, 6)
	p := NewLoop(t, b, Repeat(6, func(i int) *codec.Command {
		return SendRequest("T", i%4, Uniq(fmt.Sprint("id", i/3)), []byte("x"))
	})...)
	b.Eventually(func() bool { return b.Store().CanAppend(64 << 10) }) // else the send pool would serve it
	answers := p.Answers(t)
	require.Len(t, answers, 6)
	byOpaque := map[int32]*codec.Command{}
	for _, a := range answers {
		byOpaque[a.Opaque] = a
	}
	for i := range int32(6) {
		sameResult(t, byOpaque[i/3*3], byOpaque[i])
	}
	require.NotEqual(t, byOpaque[0].Get("msgId"), byOpaque[3].Get("msgId"))
}

// No duplicate is answered before the first is on the disk, and the answer is not a success when the disk fails.
func TestDuplicatesWaitForTheFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDisk(errorfs.OpMsync)
		b := Start(t, Setup{FS: d, Virtual: true, Conf: Suppress + "flushDiskType=SYNC_FLUSH\n"})
		b.CreateTopic("T", 4, 6)
		release := d.Stall(t)
		first := b.Begin(SendRequest("T", 0, Uniq("id"), []byte("x")))
		synctest.Wait()
		other := b.Dial()
		again := other.Begin(SendRequest("T", 1, Uniq("id"), []byte("x")))
		time.Sleep(4 * time.Second)
		require.Empty(t, first)
		require.Empty(t, again, "answered before the flush")
		release()
		sameResult(t, Await(t, first), Await(t, again))
		d.Fails.Store(true)
		first = b.Begin(SendRequest("T", 0, Uniq("lost"), []byte("x")))
		again = other.Begin(SendRequest("T", 0, Uniq("lost"), []byte("x")))
		require.NotEqual(t, codec.RespSuccess, Await(t, first).Code)
		require.NotEqual(t, codec.RespSuccess, Await(t, again).Code)
		require.NotEqual(t, codec.RespSuccess, other.Send("T", 0, Uniq("lost"), []byte("x")).Code)
	})
}

// A send that another one of the same id holds up waits for it in a pool, gets its result, or SYSTEM_BUSY in the end.
func TestDuplicateWaitsForTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: Suppress})
		b.CreateTopic("T", 4, 6)
		w := b.Duplicates().Of("T")
		ticket, _, _ := w.Claim([]byte("id"), b.Options.Clock.Millis())
		again := b.Begin(SendRequest("T", 0, Uniq("id"), []byte("x")))
		time.Sleep(time.Second)
		require.Empty(t, again)
		ticket.Drop() // the first failed: the second is stored
		answer := Await(t, again)
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		sameResult(t, answer, b.MustSend("T", 3, Uniq("id"), "x"))

		_, _, _ = w.Claim([]byte("stuck"), b.Options.Clock.Millis())
		again = b.Begin(SendRequest("T", 0, Uniq("stuck"), []byte("x")))
		answer = Await(t, again)
		require.Equal(t, codec.RespSystemBusy, answer.Code)
		require.Contains(t, answer.Remark, "stuck")
	})
}

// A half message whose transaction was rolled back does not stand in the way of the next one; a committed one does.
func TestDuplicateHalfMessages(t *testing.T) {
	b := StartBroker(t, Suppress)
	b.CreateTopic("T", 4, 6)
	first := b.SendHalf("T", "pg", "x", "UNIQ_KEY", "id")
	again := b.SendHalf("T", "pg", "x", "UNIQ_KEY", "id")
	require.Equal(t, first, again)
	b.MustEnd(first, codec.SysFlagTransactionCommit)
	b.MustEnd(again, codec.SysFlagTransactionCommit) // both producers' threads say so
	require.Equal(t, first, b.SendHalf("T", "pg", "x", "UNIQ_KEY", "id"))
	b.WaitQueue("T", 1, 1)
	require.Len(t, b.All("T", 1), 1)

	first = b.SendHalf("T", "pg", "x", "UNIQ_KEY", "undone")
	b.MustEnd(first, codec.SysFlagTransactionRollback)
	again = b.SendHalf("T", "pg", "x", "UNIQ_KEY", "undone")
	require.NotEqual(t, first.CommitLogOffset, again.CommitLogOffset)
	require.Equal(t, again, b.SendHalf("T", "pg", "x", "UNIQ_KEY", "undone"))
	b.MustEnd(again, codec.SysFlagTransactionCommit)
	b.WaitQueue("T", 1, 2)
}

// A producer rolls back a send that is not confirmed, waits for no response, and sends the message again. A new master that
// still reads its transactions serves the two in either order.
func TestRepeatedHalfMessageOutlivesTheRollbackOfTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: Suppress})
		b.CreateTopic("T", 4, 6)
		sendTwice := func(id string) codec.EndTransactionRequestHeader {
			b.SendHalf("T", "pg", id, "UNIQ_KEY", id)
			return b.SendHalf("T", "pg", id, "UNIQ_KEY", id)
		}
		rollBackOneway := func(h codec.EndTransactionRequestHeader) (open int) {
			h.CommitOrRollback = codec.SysFlagTransactionRollback
			require.NoError(t, b.Oneway(Request(codec.ReqEndTransaction, &h, nil)))
			synctest.Wait()
			return b.Delivery.Engines().Transactions.Stats().Open
		}
		h := sendTwice("kept")
		rollBackOneway(h)
		b.MustEnd(h, codec.SysFlagTransactionCommit)
		b.RequireQueue("T", 1, "kept")

		h = sendTwice("both undone")
		require.Equal(t, 1, rollBackOneway(h))
		require.Zero(t, rollBackOneway(h))

		h = sendTwice("checked")
		h.FromTransactionCheck = true
		require.Zero(t, rollBackOneway(h))

		h = sendTwice("two-way")
		b.MustEnd(h, codec.SysFlagTransactionRollback)
		require.Zero(t, b.Delivery.Engines().Transactions.Stats().Open)
	})
}

// A window that a restart rebuilds knows no more than its time.
func TestDuplicatesAreForgottenAfterTheirTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: Suppress + "duplicateWindowMillis=10000\n"})
		old := b.MustSend("T", 0, Uniq("old"), "x")
		time.Sleep(8 * time.Second)
		young := b.MustSend("T", 0, Uniq("young"), "x")
		time.Sleep(4 * time.Second)
		b = b.Kill()
		sameResult(t, young, b.MustSend("T", 0, Uniq("young"), "x"))
		require.NotEqual(t, old.Get("msgId"), b.MustSend("T", 0, Uniq("old"), "x").Get("msgId"))
	})
}

// BenchmarkSendRemembered is a send with suppression on; compare with BenchmarkSend.
func BenchmarkSendRemembered(b *testing.B) {
	for _, conf := range []string{"", Suppress + "duplicateWindowCount=4096\n"} {
		name := "off"
		if conf != "" {
			name = "on"
		}
		b.Run(name, func(b *testing.B) {
			br := StartBroker(b, BenchConf+conf)
			br.CreateTopic("T", 4, 6)
			p := NewLoop(b, br, Repeat(1<<15, func(i int) *codec.Command {
				return SendRequest("T", i%4, fmt.Sprintf("TAGS\x01A\x02UNIQ_KEY\x017F0000010007251438A3%012X", i), make([]byte, 1024))
			})...)
			all := p.Frames
			b.ReportAllocs()
			b.ResetTimer()
			for i := 0; i < b.N; i += 32 {
				at := i % len(all)
				p.Frames = all[at : at+32]
				p.Turn()
			}
		})
	}
}
