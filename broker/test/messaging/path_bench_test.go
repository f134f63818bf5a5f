package messaging_test

import (
	"bytes"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func benchmarkSend(b *testing.B, inOneTurn int, conf string) {
	br := StartBroker(b, BenchConf+conf)
	br.CreateTopic("T", 4, 6)
	data := bytes.Repeat([]byte("x"), 1024)
	p := NewLoop(b, br, Repeat(inOneTurn, func(i int) *codec.Command {
		return SendRequest("T", i%4, BenchProps, data)
	})...)
	p.Turn()
	b.SetBytes(1024)
	b.ReportAllocs()
	b.ResetTimer()
	for n := 0; n < b.N; n += inOneTurn {
		p.Turn()
	}
}

// BenchmarkSend is a send of 1 KiB from the frame to the answer's bytes, with dispatch and flush at work
// behind it: one a read, and 32 a read as busy producers cause them.
func BenchmarkSend(b *testing.B) {
	b.Run("one", func(b *testing.B) { benchmarkSend(b, 1, "") })
	b.Run("pipelined", func(b *testing.B) { benchmarkSend(b, 32, "") })
	b.Run("batch32", func(b *testing.B) {
		br := StartBroker(b, BenchConf)
		br.CreateTopic("T", 4, 6)
		var entries []byte
		for range 32 {
			entry, err := codec.AppendBatchEntry(nil, codec.BatchEntry{Body: bytes.Repeat([]byte("x"), 1024),
				Properties: []byte(BenchProps)})
			require.NoError(b, err)
			entries = append(entries, entry...)
		}
		p := NewLoop(b, br, BatchRequest("T", "", entries))
		b.SetBytes(1024)
		b.ReportAllocs()
		b.ResetTimer()
		for n := 0; n < b.N; n += 32 {
			p.Turn()
		}
	})
}

// BenchmarkPull is a pull of 32 messages of 1 KiB from the frame to header and ranges; bytes and time are of
// one pull.
func BenchmarkPull(b *testing.B) {
	f := func(conf string, alter func(h *codec.PullMessageHeader)) func(b *testing.B) {
		return func(b *testing.B) {
			br := StartBroker(b, BenchConf+conf)
			FillQueue(b, br, 64)
			p := NewLoop(b, br, PullWith("g", "T", 0, 0, alter))
			require.Len(b, Bodies(b, p.Answers(b)[0]), 32)
			b.SetBytes(32 << 10)
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				p.Turn()
			}
		}
	}
	b.Run("all", f("", func(h *codec.PullMessageHeader) {}))
	b.Run("tag", f("", func(h *codec.PullMessageHeader) { h.Subscription = []byte("TagA || TagB") }))
	b.Run("sql", f("enablePropertyFilter=true\n", func(h *codec.PullMessageHeader) {
		h.Subscription, h.ExpressionType = []byte("KEYS = 'k1' AND UNIQ_KEY IS NOT NULL"), []byte("SQL92")
	}))
	b.Run("heap", f("transferMsgByHeap=true\n", func(h *codec.PullMessageHeader) {}))
}

// BenchmarkParkAndWake is a pull that parks and the send that wakes it.
func BenchmarkParkAndWake(b *testing.B) {
	br := StartBroker(b, BenchConf)
	br.CreateTopic("T", 1, 6)
	data := bytes.Repeat([]byte("x"), 1024)
	br.CreateGroup("g", nil)
	br.Do(PullRequest("g", "T", 0, 0, 0)) // the first waits for the list of readers
	send := NewLoop(b, br, SendRequest("T", 0, BenchProps, data))
	pulls := NewLoop(b, br, Repeat(b.N, func(i int) *codec.Command {
		return PullRequest("g", "T", 0, codec.QueueOffset(i), time.Minute)
	})...)
	frames := pulls.Frames
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		pulls.Frames = frames[i : i+1]
		pulls.Turn()
		send.Turn()
		for br.Parked() > 0 {
			runtime.Gosched()
		}
	}
}

// The paths of a message allocate nothing, in each of their forms.
func TestMessagePathsAllocateNothing(t *testing.T) {
	if RaceEnabled {
		t.Skip("the race detector allocates")
	}
	data := bytes.Repeat([]byte("x"), 1024)
	f := func(name, conf string, limit float64, prepare func(b *Instance), reqs ...*codec.Command) {
		t.Helper()
		b := Start(t, Setup{Conf: "mappedFileSizeCommitLog=16777216\nmessageIndexEnable=false\n" + conf})
		defer b.Stop() // or its periodic work would count in later cases
		prepare(b)
		p := NewLoop(t, b, reqs...)
		for _, answer := range p.Answers(t) {
			require.Equal(t, codec.RespSuccess, answer.Code, "%s: %s", name, answer.Remark)
		}
		got := testing.AllocsPerRun(300, func() {
			for !b.Store().CanAppend(64 << 10) { // pages are made ready behind us; else the send pool would serve it
				runtime.Gosched()
			}
			p.Turn()
		}) / float64(len(reqs))
		require.LessOrEqual(t, got, limit, "%s: allocations per request", name)
	}
	topic := func(b *Instance) { b.CreateTopic("T", 4, 6) }
	messages := func(b *Instance) { FillQueue(t, b, 64) }
	binary := func(req *codec.Command) *codec.Command { req.Type = codec.SerializeROCKETMQ; return req }
	sql := func(h *codec.PullMessageHeader) {
		h.Subscription, h.ExpressionType = []byte("KEYS = 'k1'"), []byte("SQL92")
	}
	// The services behind the log allocate now and then; 0.1 a request leaves room for them and for nothing
	// else.
	f("send", "", 0.1, topic, SendRequest("T", 0, BenchProps, data))
	f("send binary", "", 0.1, topic, binary(SendRequest("T", 0, BenchProps, data)))
	f("send remembered", "duplicateSuppressionEnable=true\nduplicateWindowCount=1\n", 0.1, topic,
		SendRequest("T", 0, "UNIQ_KEY\x01one", data), SendRequest("T", 0, "UNIQ_KEY\x01two", data))
	f("send without unique key", "", 0.1, topic, SendRequest("T", 0, "TAGS\x01A", data))
	f("send forged properties", "", 0.1, topic, SendRequest("T", 0, BenchProps+"\x02CLUSTER\x01x", data))
	f("sends of one turn", "", 0.1, topic, Repeat(32, func(i int) *codec.Command {
		return SendRequest("T", i%4, BenchProps, data)
	})...)
	limits := func(b *Instance) {
		messages(b)
		b.LimitTopic("T", 4, "+max.send.rate=1000000000")
		b.LimitGroup("g", 1e9)
	}
	f("send within a limit", "", 0.1, limits, SendRequest("T", 0, BenchProps, data))
	f("pull within a limit", "", 0, limits, PullRequest("g", "T", 0, 0, 0))
	f("delayed", "", 2.1, topic, SendRequest("T", 0, BenchProps+"\x02DELAY\x0118", data))
	// The wheel allocates for each batch that it takes in, and the scheduler decides how many there are.
	f("timer", "timerStopEnqueue=true\n", 4.1, topic, SendRequest("T", 0, BenchProps+"\x02TIMER_DELAY_SEC\x013600", data))
	f("pull", "", 0, messages, PullRequest("g", "T", 0, 0, 0))
	f("pull binary", "", 0, messages, binary(PullRequest("g", "T", 0, 0, 0)))
	f("pull by tag", "", 0, messages, PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) {
		h.Subscription = []byte("TagA || B")
	}))
	f("pull by SQL", "enablePropertyFilter=true\n", 0, messages, PullWith("g", "T", 0, 0, sql))
	f("pull by heap", "transferMsgByHeap=true\n", 0, messages, PullRequest("g", "T", 0, 0, 0))
	f("pull and commit", "", 0, messages, PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) {
		h.SysFlag |= codec.PullFlagCommitOffset
		h.CommitOffset = 3
	}))
	f("pull by heartbeat", "", 0, func(b *Instance) {
		messages(b)
		b.Beat("c1", Consumer(t, "g", 1, "T TagA"))
	}, PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) { h.SysFlag, h.SubVersion = 0, 1 }))
}
