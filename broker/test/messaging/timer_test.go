package messaging_test

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/timer"
)

const timerConf = "recallMessageEnable=true\nmappedFileSizeTimerLog=4096\ntimerRollWindowSlot=100\n"

// The way of a timer message through the broker: answer, counters, delivery, metrics, runtime info, restart.
func TestTimerMessages(t *testing.T) {
	for _, flush := range []string{"ASYNC_FLUSH", "SYNC_FLUSH"} {
		synctest.Test(t, func(t *testing.T) {
			b := Start(t, Setup{Virtual: true, FS: vfs.NewMem(), Conf: timerConf + "flushDiskType=" + flush + "\n"})
			time.Sleep(100 * time.Millisecond)
			sent := b.MustSend("T", 2, TimedProps("K1", 3*time.Second), "three")
			require.Equal(t, "2", sent.Get("queueId"), "the client sees its own queue")
			handle, err := base64.URLEncoding.DecodeString(RecallOf(t, sent))
			require.NoError(t, err)
			out := time.Now().Add(3*time.Second).UnixMilli() / 1000 * 1000
			require.Equal(t, fmt.Sprintf("v1 T broker-a %d K1", out+1), string(handle))
			require.Empty(t, RecallOf(t, b.MustSend("T", 2, "UNIQ_KEY\x01K2\x02", "plain")))
			require.Empty(t, RecallOf(t, b.MustSend("T", 2, TimedProps("K3", -time.Second), "past")))
			b.MustSend("T", 0, TimedProps("K4", time.Hour), "an hour") // rolls 36 times
			time.Sleep(time.Second)
			var m timer.Metrics
			b.MustCall(codec.ReqGetTimerMetrics, nil, &m)
			require.EqualValues(t, 2, m.TimingCount["T"].Count)
			info := b.RuntimeInfo()
			require.Equal(t, "2", info["timerCongestNum"])
			require.Equal(t, "0", info["timerReadBehind"])
			require.Len(t, b.All("T", 2), 2)
			time.Sleep(3 * time.Second)
			got := b.All("T", 2)
			require.Len(t, got, 3)
			require.Equal(t, "three", string(got[2].Body))
			require.Equal(t, out+1000, got[2].StoreTimestamp)
			require.Equal(t, b.Self.Addr.Host, got[2].StoreHost)
			time.Sleep(12 * time.Second) // until the CommitLog is flushed
			cp, err := timer.DecodeCheckpoint(b.MustCall(codec.ReqGetTimerCheckPoint, nil, nil).Body)
			require.NoError(t, err)
			require.EqualValues(t, 2, cp.LastTimerQueueOffset)
			require.Positive(t, cp.LastTimerLogFlushPos)
			b = b.Restart()
			time.Sleep(30 * time.Minute)
			b = b.Kill()
			require.Empty(t, b.All("T", 0))
			time.Sleep(31 * time.Minute)
			got = b.All("T", 0)
			require.Len(t, got, 1)
			late := got[0].StoreTimestamp - got[0].BornTimestamp - time.Hour.Milliseconds()
			require.True(t, late >= 0 && late < 1000, "%d ms", late)
			require.Empty(t, b.All("T", 1))
			b.Stop()
		})
	}
}

// Java's refusals, and every value of a delay.
func TestTimerRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{Virtual: true, FS: vfs.NewMem(), Conf: "timerMaxDelaySec=2592000\ntimerCongestNumEachSlot=2\n"})
		f := func(props string, code int, remark string) {
			t.Helper()
			answer := b.Send("T", 0, props, []byte("x"))
			require.Equal(t, code, answer.Code, answer.Remark)
			require.Contains(t, answer.Remark, remark)
		}
		f("TIMER_DELAY_SEC\x019223372036854775807\x02", codec.RespMessageIllegal, "out of range")
		f("TIMER_DELAY_SEC\x01abc\x02", codec.RespMessageIllegal, "timer message illegal")
		f("TIMER_DELAY_SEC\x012592001\x02", codec.RespMessageIllegal, "timerMaxDelaySec")
		f("TIMER_DELAY_SEC\x013600\x02", codec.RespSuccess, "")
		f("TIMER_DELAY_SEC\x012592000\x02", codec.RespSuccess, "")
		f("TIMER_DELIVER_MS\x011\x02", codec.RespSuccess, "")
		time.Sleep(time.Millisecond)
		require.Len(t, b.All("T", 0), 1, "past: at once")
		const at = "TIMER_DELIVER_MS\x01946684900000\x02"
		for range 3 {
			f(at, codec.RespSuccess, "")
			time.Sleep(time.Millisecond)
		}
		for b.Timer().Congestion(946684899000) < 4 { // by chance now
			b.Send("T", 0, at, []byte("x"))
			time.Sleep(time.Millisecond)
		}
		f(at, codec.RespSystemError, "flow control")
		f("DELAY\x011\x02TIMER_DELAY_SEC\x01100\x02", codec.RespSuccess, "")
		time.Sleep(2 * time.Second)
		require.Len(t, b.All("T", 0), 2, "the delay level goes first")
		b.Stop()
		b = Start(t, Setup{Virtual: true, FS: vfs.NewMem(), Conf: "timerWheelEnable=false\n"})
		answer := b.Send("T", 0, "TIMER_DELAY_SEC\x011\x02", []byte("x"))
		require.Equal(t, codec.RespSystemError, answer.Code)
		require.Contains(t, answer.Remark, "accurate timer message is not enabled")
		require.Equal(t, codec.RespSystemError, b.Call(codec.ReqGetTimerMetrics, nil, nil).Code)
		require.Equal(t, "0.0", b.RuntimeInfo()["timerEnqueueTps"])
		b.Stop()
	})
}

// Java RecallMessageProcessorTest: what is refused, and that a recalled message does not come.
func TestRecall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{Virtual: true, FS: vfs.NewMem(), Conf: timerConf})
		b.MustSend("Other", 0, "", "x")
		handle := RecallOf(t, b.MustSend("T", 1, TimedProps("K1", 5*time.Second), "recalled"))
		b.MustSend("T", 1, TimedProps("K2", 5*time.Second), "stays")
		f := func(code int, topicName, handle, remark string) *codec.Command {
			t.Helper()
			answer := b.Call(codec.ReqRecallMessage, &codec.RecallMessageRequestHeader{ProducerGroup: "pg", Topic: topicName,
				RecallHandle: handle}, nil)
			require.Equal(t, code, answer.Code, answer.Remark)
			require.Contains(t, answer.Remark, remark)
			require.Equal(t, "DefaultRegion", answer.Get("MSG_REGION"))
			return answer
		}
		enc := func(s string) string { return base64.URLEncoding.EncodeToString([]byte(s)) }
		soon := strconv.FormatInt(time.Now().Add(time.Minute).UnixMilli(), 10)
		f(codec.RespTopicNotExist, "Unknown", handle, "not exist")
		f(codec.RespIllegalOperation, "T", "%%%", "recall handle is invalid")
		f(codec.RespIllegalOperation, "T", enc("v2 T broker-a "+soon+" K1"), "recall handle is invalid")
		f(codec.RespIllegalOperation, "T", enc("v1 T broker-a"), "recall handle is invalid")
		f(codec.RespIllegalOperation, "Other", handle, "topic not match")
		f(codec.RespIllegalOperation, "T", enc("v1 T broker-b "+soon+" K1"), "broker service not available")
		f(codec.RespIllegalOperation, "T", enc("v1 T broker-a 1 K1"), "timestamp invalid")
		f(codec.RespIllegalOperation, "T", enc("v1 T broker-a x K1"), "timestamp invalid")
		f(codec.RespIllegalOperation, "T", enc("v1 T broker-a 9223372036854775807 K1"), "timestamp invalid")
		require.Equal(t, "K1", f(codec.RespSuccess, "T", handle, "").Get("msgId"))
		b = b.Restart()
		time.Sleep(6 * time.Second)
		got := b.All("T", 1)
		require.Len(t, got, 1)
		require.Equal(t, "stays", string(got[0].Body))
		f(codec.RespIllegalOperation, "T", handle, "timestamp invalid")
		b.Stop()
		b = Start(t, Setup{Virtual: true, FS: vfs.NewMem()})
		f(codec.RespNoPermission, "T", handle, "operation is forbidden: the broker has recallMessageEnable=false")
		b.Stop()
	})
}

// With SYNC_FLUSH the answers of one turn wait together; each keeps its own handle.
func TestRecallHandlesOfOneTurn(t *testing.T) {
	b := StartBroker(t, timerConf+"flushDiskType=SYNC_FLUSH\n")
	b.MustSend("T", 0, "", "x")
	var answers []<-chan *codec.Command
	for i := range 20 {
		props := fmt.Sprintf("UNIQ_KEY\x01K%d\x02", i)
		if i%2 == 0 {
			props = TimedProps(fmt.Sprint("K", i), time.Hour)
		}
		answers = append(answers, b.Begin(SendRequest("T", 0, props, []byte("x"))))
	}
	for i, ch := range answers {
		handle, err := base64.URLEncoding.DecodeString(RecallOf(t, Await(t, ch)))
		require.NoError(t, err)
		if i%2 == 0 {
			require.Regexp(t, fmt.Sprintf(`^v1 T broker-a \d+ K%d$`, i), string(handle))
		} else {
			require.Empty(t, handle)
		}
	}
}

// A topic that is deleted is not counted any more.
func TestDeletedTopicIsNotCounted(t *testing.T) {
	b := StartBroker(t, timerConf)
	b.MustSend("T", 0, TimedProps("K", time.Hour), "x")
	b.Eventually(func() bool { return b.Timer().Metrics().TimingCount["T"].Count == 1 })
	b.RemoveTopic("T")
	require.NotContains(t, b.Timer().Metrics().TimingCount, "T")
}
