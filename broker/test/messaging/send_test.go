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
	"skylark/internal/vfs"
)

// All three codes store the same record, as do both header encodings.
func TestSendForms(t *testing.T) {
	b := StartBroker(t, "")
	binary := b.DialWith(client.Options{Serialize: codec.SerializeROCKETMQ})
	n := 0
	f := func(p *Peer, code int) {
		t.Helper()
		req := SendWith("T", []byte("body"), func(h *codec.SendMessageHeader) {
			h.QueueID, h.Flag, h.SysFlag, h.BornTimestamp = 1, 77, codec.SysFlagCompressed|codec.SysFlagCompressionZlib, 1600000000123
			h.Properties = codec.Field{Value: []byte("KEYS\x01k1 k2\x02TAGS\x01A\x02UNIQ_KEY\x01U1\x02mine\x01täg")}
			h.ReconsumeTimes, h.UnitMode = 2, false
		})
		req.Code = code
		if code == codec.ReqSendMessage { // long field names
			req = Request(codec.ReqSendMessage, nil, []byte("body"))
			for k, v := range map[string]string{"producerGroup": "pg", "topic": "T", "defaultTopic": "TBW102",
				"defaultTopicQueueNums": "4", "queueId": "1", "sysFlag": fmt.Sprint(codec.SysFlagCompressed |
					codec.SysFlagCompressionZlib), "bornTimestamp": "1600000000123", "flag": "77",
				"properties": "KEYS\x01k1 k2\x02TAGS\x01A\x02UNIQ_KEY\x01U1\x02mine\x01täg", "reconsumeTimes": "2"} {
				req.Set(k, v)
			}
		}
		answer := p.Do(req)
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		require.Equal(t, []string{"1", fmt.Sprint(n), "U1", "DefaultRegion", "true"},
			[]string{answer.Get("queueId"), answer.Get("queueOffset"), answer.Get("transactionId"),
				answer.Get("MSG_REGION"), answer.Get("TRACE_ON")})
		n++
		b.WaitQueue("T", 1, n)
		rec := b.All("T", 1)[n-1]
		require.Equal(t, LogOffset(t, answer), rec.PhyOffset)
		require.Equal(t, "body", string(rec.Body))
		require.EqualValues(t, 77, rec.Flag)
		require.EqualValues(t, codec.SysFlagCompressed|codec.SysFlagCompressionZlib, rec.SysFlag)
		require.EqualValues(t, 1600000000123, rec.BornTimestamp)
		require.EqualValues(t, 2, rec.ReconsumeTimes)
		require.Equal(t, p.LocalAddr().String(), rec.BornHost.String())
		require.Equal(t, b.AdvertisedAddr(), rec.StoreHost.String())
		require.Equal(t, "KEYS\x01k1 k2\x02TAGS\x01A\x02UNIQ_KEY\x01U1\x02mine\x01täg\x02MSG_REGION\x01DefaultRegion\x02"+
			"TRACE_ON\x01true\x02CLUSTER\x01DefaultCluster\x02", string(rec.Properties))
	}
	for _, p := range []*Peer{b.Peer, binary} {
		f(p, codec.ReqSendMessageV2)
		f(p, codec.ReqSendMessage)
	}
	answer := b.Do(BatchRequest("T", "", append(BatchEntry(t, "one", "KEYS\x01k\x02UNIQ_KEY\x01U2"),
		BatchEntry(t, "two", "UNIQ_KEY\x01U3")...)))
	require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
	require.Len(t, strings.Split(answer.Get("msgId"), ","), 2)
	b.WaitQueue("T", 0, 2)
	for i, rec := range b.All("T", 0) {
		require.Equal(t, []string{"one", "two"}[i], string(rec.Body))
		require.Equal(t, []string{"U2", "U3"}[i], Prop(t, rec, "UNIQ_KEY"))
		require.Equal(t, "DefaultCluster", Prop(t, rec, "CLUSTER"))
	}
}

// What a client may not set, and what the broker adds.
func TestSendProperties(t *testing.T) {
	b := StartBroker(t, "regionId=R\ntraceOn=false\n")
	b.MustCall(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: "multi",
		DefaultTopic: "TBW102", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6, TopicFilterType: "MULTI_TAG"}, nil)
	n := map[string]int{}
	f := func(topicName, props, want string) {
		t.Helper()
		b.MustSend(topicName, 0, props, "m")
		n[topicName]++
		b.WaitQueue(topicName, 0, n[topicName])
		rec := b.All(topicName, 0)[n[topicName]-1]
		require.Equal(t, want, string(rec.Properties))
		require.Equal(t, topicName == "multi", rec.SysFlag&codec.SysFlagMultiTags != 0)
	}
	const own = "MSG_REGION\x01R\x02TRACE_ON\x01false\x02CLUSTER\x01DefaultCluster\x02"
	f("T", "UNIQ_KEY\x01U", "UNIQ_KEY\x01U\x02"+own)
	f("T", "UNIQ_KEY\x01U\x02", "UNIQ_KEY\x01U\x02"+own)
	f("T", "CLUSTER\x01other\x02UNIQ_KEY\x01U\x02MSG_REGION\x01x\x02TRACE_ON\x01y\x02a\x01b",
		"UNIQ_KEY\x01U\x02a\x01b\x02"+own)
	f("T", "POP_CK\x01forged\x02UNIQ_KEY\x01U", "UNIQ_KEY\x01U\x02"+own)
	f("multi", "UNIQ_KEY\x01U\x02TAGS\x01A||B", "UNIQ_KEY\x01U\x02TAGS\x01A||B\x02"+own)
	answer := b.Send("T", 0, "UNIQ_KEY\x01first\x02UNIQ_KEY\x01last", []byte("m"))
	require.Equal(t, "last", answer.Get("transactionId"))
	require.Equal(t, "false", answer.Get("TRACE_ON"))
}

// Every value of a delay, and delays where none may be.
func TestDelayLevels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: "serverChannelMaxIdleTimeSeconds=1000000\n"})
		b.CreateTopic("T", 4, 6)
		f := func(queueID int, level string, after time.Duration) {
			t.Helper()
			began := time.Now()
			answer := b.MustSend("T", queueID, "DELAY\x01"+level, level)
			require.Equal(t, fmt.Sprint(queueID), answer.Get("queueId"), "the queue that was asked for")
			at := b.Store().MaxOffset("T", int32(queueID))
			pulled := AwaitFor(t, b.Begin(PullRequest("g", "T", queueID, at, 3*time.Hour)), 3*time.Hour)
			require.Equal(t, []string{level}, Bodies(t, pulled))
			require.InDelta(t, after.Seconds(), time.Since(began).Seconds(), 0.2, "level %s", level)
		}
		f(0, "1", time.Second)
		f(1, "18", 2*time.Hour)
		f(2, "19", 2*time.Hour)
		f(3, "99", 2*time.Hour)
		refused := func(code int, req *codec.Command) {
			t.Helper()
			answer := b.Do(req)
			require.Equal(t, code, answer.Code, answer.Remark)
			require.NotEmpty(t, answer.Remark)
		}
		for _, none := range []string{"0", "-1"} {
			at := b.Store().MaxOffset("T", 0)
			b.MustSend("T", 0, "DELAY\x01"+none, none)
			answer := Await(t, b.Begin(PullRequest("g", "T", 0, at, time.Minute)))
			require.Equal(t, []string{none}, Bodies(t, answer))
		}
		refused(codec.RespMessageIllegal, SendRequest("T", 0, "DELAY\x01abc", []byte("m")))
		refused(codec.RespMessageIllegal, SendRequest("T", 0, "DELAY\x0199999999999999999999", []byte("m")))
		refused(codec.RespMessageIllegal, BatchRequest("T", "", append(BatchEntry(t, "m", ""),
			BatchEntry(t, "m", "DELAY\x013")...)))
		refused(codec.RespMessageIllegal, BatchRequest("T", "DELAY\x013", BatchEntry(t, "m", "")))
		refused(codec.RespMessageIllegal, SendRequest("T", 0, "TIMER_DELAY_SEC\x019223372036854775807", []byte("m")))
		for _, timer := range []string{"TIMER_DELAY_SEC\x015", "TIMER_DELAY_MS\x015", "TIMER_DELIVER_MS\x011"} {
			refused(codec.RespMessageIllegal, BatchRequest("T", timer, BatchEntry(t, "m", "")))
			refused(codec.RespMessageIllegal, BatchRequest("T", "", BatchEntry(t, "m", timer)))
		}
		hi := b.Store().MaxOffset("T", 0)
		time.Sleep(3 * time.Hour)
		require.Equal(t, hi, b.Store().MaxOffset("T", 0), "what was refused is never delivered")
	})
}

// What a send is refused for, in Java's order and words.
func TestSendRefusals(t *testing.T) {
	b := StartBroker(t, "autoCreateTopicEnable=false\nautoCreateSubscriptionGroup=false\n")
	b.CreateTopic("T", 4, 6)
	f := func(code int, remark string, req *codec.Command) {
		t.Helper()
		answer := b.Do(req)
		require.Equal(t, code, answer.Code, answer.Remark)
		require.Contains(t, answer.Remark, remark)
		require.Equal(t, "DefaultRegion", answer.Get("MSG_REGION"))
		require.Equal(t, "true", answer.Get("TRACE_ON"))
	}
	with := func(alter func(h *codec.SendMessageHeader)) *codec.Command {
		return SendWith("T", []byte("m"), alter)
	}
	f(codec.RespTopicNotExist, "topic[unknown] not exist, apply first please!",
		SendRequest("unknown", 0, "", []byte("m")))
	f(codec.RespInvalidParameter, "request queueId[4] is illegal, T", SendRequest("T", 4, "", []byte("m")))
	f(codec.RespMessageIllegal, "rolled back", with(func(h *codec.SendMessageHeader) {
		h.SysFlag = codec.SysFlagTransactionRollback
	}))
	f(codec.RespMessageIllegal, "inner batch",
		with(func(h *codec.SendMessageHeader) { h.SysFlag = codec.SysFlagInnerBatch }))
	f(codec.RespMessageIllegal, "INNER_NUM", SendRequest("T", 0, "INNER_NUM\x015", []byte("m")))
	f(codec.RespSubscriptionGroupNotExist, "subscription group not exist, G",
		SendRequest(codec.RetryTopic("G"), 0, "", []byte("m")))
	f(codec.RespMessageIllegal, "no body", SendRequest("T", 0, "", nil))

	b.MustSend("T", 0, "TRAN_MSG\x01false", "m")
	b.MustSend("T", 0, "TRAN_MSG\x01yes", "m")
	for range 20 {
		answer := b.MustSend("T", -1, "", "m")
		require.Contains(t, []string{"0", "1", "2", "3"}, answer.Get("queueId"), "any queue")
	}
	// A client learns from the route that it may not write; until then what it sends is taken, as with Java.
	b.CreateTopic("T", 4, 4)
	b.MustSend("T", 0, "", "m")
	require.Nil(t, b.Topics.Get("unknown"))
	require.Nil(t, b.Topics.Get(codec.RetryTopic("G")))
}

// A topic of cleanup.policy COMPACTION wants keys.
func TestCompactionTopicWantsKeys(t *testing.T) {
	b := StartBroker(t, "")
	Permitted(t, b.Do(TopicRequest("C", 1, 6, "+cleanup.policy=COMPACTION")))
	answer := b.Send("C", 0, "", []byte("m"))
	require.Equal(t, codec.RespMessageIllegal, answer.Code)
	require.Equal(t, "Required message key is missing", answer.Remark)
	b.MustSend("C", 0, "KEYS\x01k", "m")
}

// A broker without write permission refuses order topics only (Java); others are told by the route.
func TestSendWithoutBrokerPermission(t *testing.T) {
	b := StartBroker(t, "brokerPermission=4\n")
	order := codec.CreateTopicRequestHeader{Topic: "O", DefaultTopic: "TBW102", ReadQueueNums: 1,
		WriteQueueNums: 1, Perm: 6, TopicFilterType: "SINGLE_TAG", Order: true}
	b.MustCall(codec.ReqUpdateAndCreateTopic, &order, nil)
	require.NoError(t, b.Topics.SetOrder("O"))
	answer := b.Send("O", 0, "", []byte("m"))
	require.Equal(t, codec.RespNoPermission, answer.Code)
	require.Equal(t, fmt.Sprintf("the broker[%s] sending message is forbidden", b.AdvertisedAddr()),
		answer.Remark)
	b.MustSend("T", 0, "", "m")
	b.CreateGroup("G", nil)
	require.Equal(t, codec.RespNoPermission, b.SendBack("G", 0, 1, nil).Code)
}

// startAcceptSendRequestTimeStamp keeps producers out until then.
func TestNotBeforeItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		at := time.Now().Add(time.Minute)
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true,
			Conf: fmt.Sprintf("startAcceptSendRequestTimeStamp=%d\n", at.UnixMilli())})
		answer := b.Send("T", 0, "", []byte("m"))
		require.Equal(t, codec.RespSystemError, answer.Code)
		require.Equal(t, "broker unable to service, until "+at.Format("2006-01-02 15:04:05,000"), answer.Remark)
		require.Nil(t, b.Topics.Get("T"))
		time.Sleep(time.Minute)
		b.MustSend("T", 0, "", "m")
	})
}

// Topics are made by their template, and by nothing else.
func TestTopicCreationDoors(t *testing.T) {
	b := StartBroker(t, "defaultTopicQueueNums=8\n")
	send := func(name, template string, queues int) *codec.Command {
		t.Helper()
		return b.Do(SendWith(name, []byte("m"), func(h *codec.SendMessageHeader) {
			h.DefaultTopic, h.DefaultTopicQueueNums = []byte(template), int32(queues)
		}))
	}
	made := func(name string) [3]int32 {
		c := b.Topics.Get(name).Config
		return [3]int32{c.ReadQueueNums, c.WriteQueueNums, c.Perm}
	}
	require.Equal(t, codec.RespSuccess, send("A", "TBW102", 4).Code)
	require.Equal(t, [3]int32{4, 4, 6}, made("A"))
	require.Equal(t, codec.RespSuccess, send("B", "TBW102", 100).Code)
	require.Equal(t, [3]int32{8, 8, 6}, made("B"), "no more than the template has")
	require.Equal(t, codec.RespSuccess, send("C", "TBW102", 0).Code)
	require.Equal(t, int32(1), made("C")[0])
	require.Equal(t, codec.RespSuccess, send("N", "TBW102", -5).Code)
	require.Equal(t, int32(1), made("N")[0])
	require.Equal(t, codec.RespTopicNotExist, send("D", "A", 4).Code, "a topic that is no template")
	require.Equal(t, codec.RespTopicNotExist, send("D", "unknown", 4).Code)
	require.Equal(t, codec.RespTopicNotExist, send("D", "", 4).Code)
	// What will be refused makes no topic: too long, no body, a bad name, a transaction.
	for name, req := range map[string]*codec.Command{
		"E1": SendRequest("E1", 0, "", make([]byte, 4<<20+1)),
		"E2": SendRequest("E2", 0, "", nil),
	} {
		require.NotEqual(t, codec.RespSuccess, b.Do(req).Code)
		require.Nil(t, b.Topics.Get(name))
	}
	// Other doors: pulls, queries, heartbeats, offsets, locks, send-back of an unknown group.
	b.Pull("F", 0, 0)
	b.Call(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "F"}, nil)
	b.Call(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: "F"}, nil)
	b.Call(codec.ReqSearchOffsetByTimestamp, &codec.SearchOffsetRequestHeader{Topic: "F", Timestamp: 1}, nil)
	b.Call(codec.ReqGetEarliestMsgStoreTime, &codec.TopicQueueRequestHeader{Topic: "F"}, nil)
	b.Call(codec.ReqQueryMessage, &codec.QueryMessageRequestHeader{Topic: "F", Key: "k", MaxNum: 32}, nil)
	b.Call(codec.ReqGetTopicStatsInfo, &codec.TopicRequestHeader{Topic: "F"}, nil)
	b.Call(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "F"},
		nil)
	b.Call(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g",
		Topic: "F"}, nil)
	b.Beat("c1", Consumer(t, "g", 1, "F *"))
	b.Lock("g", "c1", b.Self.Queue("F", 0))
	require.Nil(t, b.Topics.Get("F"))
	require.Empty(t, b.Store().Queues("F"))
	_, found := b.Offsets.Query("g", "F", 0)
	require.False(t, found)
	require.NotNil(t, b.Topics.Get(codec.RetryTopic("g")), "a heartbeat makes the retry topic")
}

// One-way requests are never answered, whatever becomes of them; what follows on the connection is.
func TestOnewayIsNeverAnswered(t *testing.T) {
	b := StartBroker(t, "autoCreateSubscriptionGroup=false\n")
	b.MustSend("T", 0, "", "m")
	b.WaitQueue("T", 0, 1)
	reqs := []*codec.Command{SendRequest("T", 0, "", []byte("one way")), SendRequest("T", 99, "", []byte("m")),
		SendRequest("", 0, "", []byte("m")), SendRequest("N", 0, "", []byte("new topic")),
		SendRequest("T", 0, "", nil),
		SendRequest(codec.RetryTopic("G"), 0, "", []byte("m")), BatchRequest("T", "", []byte("rubbish")),
		PullRequest("g", "T", 0, 0, 0), PullRequest("g", "T", 0, 1, time.Minute),
		PullRequest("g", "unknown", 0, 0, 0),
		Request(codec.ReqHeartBeat, nil, []byte("rubbish")), Request(codec.ReqGetMaxOffset, nil, nil),
		Request(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g",
			Topic: "T"}, nil),
		Request(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Group: "G"}, nil),
		Request(31999, nil, nil), Request(codec.ReqGetBrokerRuntimeInfo, nil, nil)}
	nc := rawConn(t, b)
	var frames []byte
	for i, req := range reqs {
		req.Opaque, req.Flag = int32(1000+i), codec.FlagOneway
		frames = req.AppendTo(frames)
	}
	_, err := nc.Write(frames)
	require.NoError(t, err)
	// Answers of pools may come in any order, so every pool is asked once afterwards.
	last := []*codec.Command{SendRequest("T", 0, "", []byte("answered")), PullRequest("g", "T", 0, 0, 0),
		Request(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T"}, nil),
		Request(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g",
			Topic: "T"}, nil),
		Request(codec.ReqHeartBeat, nil, []byte("rubbish"))}
	frames = nil
	for i, req := range last {
		req.Opaque = int32(i)
		frames = req.AppendTo(frames)
	}
	_, err = nc.Write(frames)
	require.NoError(t, err)
	for range last {
		answer := readCommand(t, nc)
		require.Less(t, int(answer.Opaque), len(last), "%d %s", answer.Opaque, answer.Remark)
	}
	b.WaitQueue("T", 0, 3)
	b.WaitQueue("N", 0, 1)
	require.Zero(t, b.Parked())
}

// pipeline writes n sends at once, in both header encodings, and gives the answers by opaque, and the order
// they came in.
func pipeline(t *testing.T, b *Instance, n int,
	topicOf func(i int) string) (answers map[int32]*codec.Command, order []int32) {
	t.Helper()
	nc := rawConn(t, b)
	var frames []byte
	for i := range n {
		req := SendRequest(topicOf(i), 0, "", []byte(fmt.Sprintf("%04d%s", i, strings.Repeat("x", 400))))
		req.Opaque = int32(i)
		if i%3 == 0 {
			req.Type = codec.SerializeROCKETMQ
		}
		frames = req.AppendTo(frames)
	}
	go func() { _, _ = nc.Write(frames) }()
	answers = map[int32]*codec.Command{}
	for range n {
		answer := readCommand(t, nc)
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		require.Equal(t, answer.Opaque%3 == 0, answer.Type == codec.SerializeROCKETMQ)
		require.NotContains(t, answers, answer.Opaque)
		answers[answer.Opaque] = answer
		order = append(order, answer.Opaque)
	}
	return answers, order
}

// Sends of one connection are stored and answered in the order they came.
func TestPipelinedOrder(t *testing.T) {
	b := StartBroker(t, "")
	b.CreateTopic("T", 1, 6)
	const n = 500
	b.Eventually(func() bool { return b.Store().CanAppend(n << 10) }) // else the send pool would serve some
	answers, order := pipeline(t, b, n, func(int) string { return "T" })
	for i := range n {
		require.EqualValues(t, i, order[i])
		require.Equal(t, fmt.Sprint(i), answers[int32(i)].Get("queueOffset"))
	}
}

// Among them may be some that the loop hands to the pool: they make a topic, or a log file begins. Each is
// stored once.
func TestPipelinedWithWaits(t *testing.T) {
	b := StartBroker(t, "mappedFileSizeCommitLog=65536\nbrokerFastFailureEnable=false\n")
	const n = 500
	answers, _ := pipeline(t, b, n, func(i int) string {
		if i%50 == 25 {
			return fmt.Sprint("new-", i)
		}
		return "T"
	})
	require.Len(t, answers, n)
	b.WaitQueue("T", 0, n-n/50)
	seen := map[string]bool{}
	for i, rec := range b.All("T", 0) {
		require.EqualValues(t, i, rec.QueueOffset)
		seen[string(rec.Body[:4])] = true
	}
	require.Len(t, seen, n-n/50)
}

// The VIP port serves everything but pulls (Java's fast server).
func TestVIPPort(t *testing.T) {
	b := StartBroker(t, "")
	vip := b.DialTo(b.Broker.Engine().Addrs()[1].String(), client.Options{})
	vip.MustSend("T", 0, "", "m")
	b.WaitQueue("T", 0, 1)
	for _, code := range []int{codec.ReqPullMessage, codec.ReqLitePullMessage} {
		req := PullRequest("g", "T", 0, 0, 0)
		req.Code = code
		answer := vip.Do(req)
		require.Equal(t, codec.RespRequestCodeNotSupported, answer.Code)
		require.Equal(t, fmt.Sprintf(" request type %d not supported", code), answer.Remark)
	}
	vip.Beat("c1", Consumer(t, "g", 1, "T *"))
	vip.MustCall(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T"}, nil)
	answer, _ := b.Pull("T", 0, 0)
	require.Equal(t, codec.RespSuccess, answer.Code)
}

// Delayed messages are delivered after a stop and after a kill, at their time or at once when it has passed.
func TestDelayedMessagesSurvive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
		b.CreateTopic("T", 1, 6)
		for i, level := range []string{"3", "4", "5"} { // 10 s, 30 s, 1 m
			b.MustSend("T", 0, "DELAY\x01"+level, fmt.Sprint(i))
		}
		synctest.Wait()
		began := time.Now()
		delivered := func() int {
			seen := map[string]bool{} // after a kill some come twice
			for _, rec := range b.All("T", 0) {
				seen[string(rec.Body)] = true
			}
			return len(seen)
		}
		b = b.Restart()
		b.Eventually(func() bool { return delivered() == 1 })
		require.InDelta(t, 10, time.Since(began).Seconds(), 1)
		b = b.Kill()
		b.Eventually(func() bool { return delivered() == 2 })
		require.InDelta(t, 30, time.Since(began).Seconds(), 1)
		b.HangUpAndStop()
		time.Sleep(time.Hour)
		b = Start(t, b.Setup)
		b.WaitQueue("T", 0, 3)
		b.Eventually(func() bool { return delivered() == 3 })
		require.InDelta(t, 3630, time.Since(began).Seconds(), 2, "at once")
	})
}
