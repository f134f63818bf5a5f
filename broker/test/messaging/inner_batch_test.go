package messaging_test

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
)

// unwrap takes a pull answer apart as a 5.x client does: "offset body" of every message.
func unwrap(t testing.TB, answer *codec.Command) (out []string) {
	t.Helper()
	for _, rec := range Records(t, answer.Body) {
		if rec.SysFlag&codec.SysFlagInnerBatch == 0 || rec.SysFlag&codec.SysFlagNeedUnwrap == 0 {
			out = append(out, fmt.Sprint(rec.QueueOffset, " ", string(rec.Body)))
			continue
		}
		require.NoError(t, codec.EachBatchEntry(rec.Body, func(i int, e codec.BatchEntry) error {
			out = append(out, fmt.Sprint(int(rec.QueueOffset)+i, " ", string(e.Body)))
			return nil
		}))
	}
	return out
}

// A batch with an id becomes one record in a topic with queue.type=BatchCQ, without one a record for each message; single
// messages and delayed ones are records of their own (Java SendMessageProcessor.sendBatchMessage).
func TestInnerBatch(t *testing.T) {
	t.Parallel()
	b := Start(t, Setup{FS: vfs.NewMem(), Conf: "messageDelayLevel=1s 5s\n"})
	b.CreateBatchTopic("B", 2)
	entries := func(bodies ...string) (data []byte) {
		for _, s := range bodies {
			data = append(data, BatchEntry(t, s, "TAGS\x01"+s[:1])...)
		}
		return data
	}
	f := func(req *codec.Command, msgIDs int, offset, batchID string) *codec.Command {
		t.Helper()
		answer := b.Do(req)
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		require.Equal(t, offset, answer.Get("queueOffset"))
		if batchID == "made" {
			batchID = answer.Get("transactionId")
			require.Len(t, batchID, 32)
		}
		require.Equal(t, batchID, answer.Get("batchUniqId"))
		require.Len(t, answer.Get("msgId"), 33*msgIDs-1)
		return answer
	}
	f(BatchRequest("B", "UNIQ_KEY\x01U1\x02KEYS\x01k1", entries("a1", "a2", "a3")), 1, "0", "U1")
	f(SendRequest("B", 0, "", []byte("single")), 1, "3", "")
	f(BatchRequest("B", "", entries("b1", "b2")), 2, "4", "") // of an older client
	f(BatchRequest("B", "UNIQ_KEY\x01U2\x02TAGS\x01x\x02INNER_NUM\x0199", entries("c1", "c2")), 1, "6", "U2")
	wrapped := SendWith("B", entries("d1", "d2"), func(h *codec.SendMessageHeader) { h.SysFlag = codec.SysFlagInnerBatch })
	f(wrapped, 1, "8", "made")
	b.MustSend("B", 0, "DELAY\x011", "late")
	b.WaitQueue("B", 0, 11)

	want := []string{"0 a1", "1 a2", "2 a3", "3 single", "4 b1", "5 b2", "6 c1", "7 c2", "8 d1", "9 d2", "10 late"}
	check := func() {
		t.Helper()
		answer, h := b.Pull("B", 0, 0)
		require.Equal(t, want, unwrap(t, answer))
		require.EqualValues(t, 11, h.NextBeginOffset)
		answer, _ = b.Pull("B", 0, 1) // in the middle of a batch: the whole batch
		require.Equal(t, want, unwrap(t, answer))
		answer, _ = b.Pull("B", 0, 10)
		require.Equal(t, want[10:], unwrap(t, answer))
	}
	check()
	rec := b.All("B", 0)[0]
	require.Equal(t, "3", Prop(t, rec, codec.PropInnerNum))
	require.Equal(t, "0", Prop(t, rec, codec.PropInnerBase))
	require.Equal(t, "DefaultCluster", Prop(t, rec, codec.PropCluster))
	require.EqualValues(t, codec.SysFlagInnerBatch|codec.SysFlagNeedUnwrap, rec.SysFlag)
	require.Equal(t, "2", Prop(t, b.All("B", 0)[6], codec.PropInnerNum))
	b = b.Restart()
	check()
	b = b.Kill()
	check()

	names, err := b.Setup.FS.List(path.Join(b.Setup.Dir, "batchconsumequeue"))
	require.NoError(t, err)
	require.Equal(t, []string{"B"}, names)
	names, err = b.Setup.FS.List(path.Join(b.Setup.Dir, "consumequeue"))
	require.NoError(t, err)
	require.NotContains(t, names, "B")
}

// A batch with a delay inside is refused as a whole, also as an inner batch; so are others that cannot be.
func TestInnerBatchRefused(t *testing.T) {
	b := StartBroker(t, "")
	b.CreateBatchTopic("B", 1)
	b.CreateTopic("T", 1, 6)
	f := func(remark string, req *codec.Command) {
		t.Helper()
		answer := b.Do(req)
		require.Equal(t, codec.RespMessageIllegal, answer.Code, answer.Remark)
		require.Contains(t, answer.Remark, remark)
	}
	const id = "UNIQ_KEY\x01U"
	two := append(BatchEntry(t, "m", ""), BatchEntry(t, "m", "DELAY\x013")...)
	f("entry 1: a message of a batch can be neither delayed", BatchRequest("B", id, two))
	f("neither delayed", BatchRequest("B", id+"\x02DELAY\x013", BatchEntry(t, "m", "")))
	f("neither delayed", BatchRequest("B", id, BatchEntry(t, "m", "TIMER_DELAY_SEC\x015")))
	f("neither delayed", BatchRequest("B", id, BatchEntry(t, "m", "TRAN_MSG\x01true")))
	f("", BatchRequest("B", id, []byte("rubbish")))
	inner := func(topicName string, data []byte) *codec.Command {
		return SendWith(topicName, data, func(h *codec.SendMessageHeader) { h.SysFlag = codec.SysFlagInnerBatch })
	}
	f("", inner("B", []byte("rubbish")))
	f("queue type of topic T is not BatchCQ", inner("T", BatchEntry(t, "m", "")))
	f("INNER_NUM", SendRequest("B", 0, "INNER_NUM\x015", []byte("m")))
	var many []byte
	for range 32768 {
		many = append(many, BatchEntry(t, "m", "")...)
	}
	f("at most 32767", BatchRequest("B", id, many))
	require.Zero(t, b.Store().MaxOffset("B", 0))
}

// A consumer that waits with a tag gets an inner batch without a tag of its own that has one of its messages, and the
// group's retries of single messages work (a send-back that names no message of a batch is refused, as in Java).
func TestInnerBatchConsumers(t *testing.T) {
	t.Parallel()
	b := StartBroker(t, "")
	b.CreateBatchTopic("B", 1)
	wait := func(at codec.QueueOffset) <-chan *codec.Command {
		waiting := b.Begin(PullWith("g", "B", 0, at, func(h *codec.PullMessageHeader) {
			h.Subscription = []byte("b")
			h.SysFlag |= codec.PullFlagSuspend
			h.SuspendTimeoutMillis = time.Minute.Milliseconds()
		}))
		b.Eventually(func() bool { return b.Parked() == 1 })
		return waiting
	}
	waiting := wait(0)
	data := append(BatchEntry(t, "x", "TAGS\x01a"), BatchEntry(t, "y", "TAGS\x01c")...)
	require.Equal(t, codec.RespSuccess, b.Do(BatchRequest("B", "UNIQ_KEY\x01U1", data)).Code)
	answer, h := b.Pulled(Await(t, waiting)) // nothing for it
	require.Equal(t, codec.RespPullRetryImmediately, answer.Code)
	require.EqualValues(t, 2, h.NextBeginOffset)
	waiting = wait(2)
	data = append(BatchEntry(t, "x", "TAGS\x01a"), BatchEntry(t, "y", "TAGS\x01b")...)
	require.Equal(t, codec.RespSuccess, b.Do(BatchRequest("B", "UNIQ_KEY\x01U2", data)).Code)
	answer = Await(t, waiting)
	require.Equal(t, codec.RespSuccess, answer.Code)
	require.Equal(t, []string{"2 x", "3 y"}, unwrap(t, answer))

	recs := Records(t, answer.Body)
	back := b.Call(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: recs[0].PhyOffset,
		Group: "g", DelayLevel: 1}, nil)
	require.Equal(t, codec.RespSystemError, back.Code)
	require.Contains(t, back.Remark, "MESSAGE_ILLEGAL")
	b.MustSend("B", 0, "", "single")
	b.WaitQueue("B", 0, 5)
	answer, _ = b.Pull("B", 0, 4)
	rec := Records(t, answer.Body)[0]
	back = b.Call(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: rec.PhyOffset, Group: "g",
		DelayLevel: 1}, nil)
	require.Equal(t, codec.RespSuccess, back.Code, back.Remark)
	b.WaitQueue(codec.RetryTopic("g"), 0, 1)
	found := b.MustCall(codec.ReqSearchOffsetByTimestamp, &codec.SearchOffsetRequestHeader{Topic: "B", QueueID: 0,
		Timestamp: recs[0].StoreTimestamp}, nil)
	require.Contains(t, []string{"0", "2"}, found.Get("offset")) // both batches may be of one millisecond
}

// POP takes an inner batch apart. Each message is filtered, acknowledged and retried by itself.
func TestPopOfInnerBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.CreateBatchTopic("B", 1)
		var data []byte
		for i := range 50 {
			data = append(data, BatchEntry(t, fmt.Sprint(i), "TAGS\x01"+[]string{"A", "A", "A", "A", "B"}[i%5])...)
		}
		Permitted(t, b.Do(BatchRequest("B", "UNIQ_KEY\x01U", data)))
		synctest.Wait()
		take := func(most int) []Popped {
			got, _ := PopAnswer(t, b.Do(PopRequest("B", -1, most, 5*time.Second, 0,
				func(h *codec.PopMessageRequestHeader) { h.ExpType, h.Exp = "TAG", "A" })))
			return got
		}
		got := take(5)
		require.Equal(t, []string{"0", "1", "2", "3", "5"}, PopTexts(got))
		got = append(append(got, take(32)...), take(32)...)
		require.Len(t, got, 40)
		for _, m := range got[1:39] {
			b.MustAck(m)
		}
		b = b.Restart()
		time.Sleep(15 * time.Second)
		require.ElementsMatch(t, []string{"0", "48"}, PopTexts(take(32)))
		b.Stop()
	})
}

func TestPopFiltersTheMessagesOfAnInnerBatchBySQL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "enablePropertyFilter=true\n")
		b.CreateBatchTopic("B", 1)
		data := append(BatchEntry(t, "red", "c\x01red"), BatchEntry(t, "blue", "c\x01blue")...)
		Permitted(t, b.Do(BatchRequest("B", "UNIQ_KEY\x01U\x02of\x01batch", data)))
		synctest.Wait()
		f := func(group, expression string, want ...string) {
			t.Helper()
			got, _ := PopAnswer(t, b.Do(PopRequest("B", -1, 32, time.Minute, 0,
				func(h *codec.PopMessageRequestHeader) { h.ConsumerGroup, h.ExpType, h.Exp = group, "SQL92", expression })))
			require.Equal(t, want, PopTexts(got))
		}
		f("a", "c = 'red'", "red")
		f("b", "c IS NULL")
		f("c", "of = 'batch'", "red", "blue")
		b.Stop()
	})
}

// A consumer names a message of a batch by its id. One that cannot unpack the batch knows only the id of the whole.
func TestSendBackFromInnerBatch(t *testing.T) {
	for id, want := range map[string][]string{"second": {"y"}, "U0002": {"z"}, "U": {"x", "y", "z"}} {
		synctest.Test(t, func(t *testing.T) {
			b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
			b.CreateBatchTopic("B", 1)
			data := slices.Concat(BatchEntry(t, "x", "UNIQ_KEY\x01first"), BatchEntry(t, "y", "UNIQ_KEY\x01second"),
				BatchEntry(t, "z", ""))
			at := LogOffset(t, b.Do(BatchRequest("B", "UNIQ_KEY\x01U", data)))
			for level, to := range map[int32]string{1: codec.RetryTopic("g"), -1: codec.DLQTopic("g")} {
				Permitted(t, b.SendBack("g", at, level, func(h *codec.ConsumerSendMsgBackRequestHeader) { h.OriginMsgID = id }))
				time.Sleep(2 * time.Second)
				b.RequireQueue(to, 0, want...)
				require.Equal(t, "B", Prop(t, b.All(to, 0)[0], codec.PropRetryTopic))
			}
		})
	}
}
