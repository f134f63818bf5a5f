package messaging_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/vfs"
)

// A message that is returned again and again comes back after 10 s, 30 s, a minute, and so on, and is dead in
// the end.
func TestRetriesAndDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: "serverChannelMaxIdleTimeSeconds=100000\n"})
		b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 3 })
		first := LogOffset(t, b.MustSend("T", 2, "TAGS\x01A\x02KEYS\x01k\x02mine\x01yes", "again"))
		at, retry := first, codec.RetryTopic("G")
		for times, delay := range []time.Duration{10 * time.Second, 30 * time.Second, time.Minute} {
			began := time.Now()
			require.Equal(t, codec.RespSuccess, b.SendBack("G", at, 0, nil).Code)
			answer, h := b.Pulled(AwaitFor(t, b.Begin(PullRequest("G", retry, 0, codec.QueueOffset(times),
				MaxSuspend)), MaxSuspend))
			require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
			require.InDelta(t, delay.Seconds(), time.Since(began).Seconds(), 0.5)
			require.EqualValues(t, times+1, h.NextBeginOffset)
			rec := Records(t, answer.Body)[0]
			at = rec.PhyOffset
			require.EqualValues(t, times+1, rec.ReconsumeTimes)
			require.Equal(t, "again", string(rec.Body))
			require.Equal(t, "T", Prop(t, rec, codec.PropRetryTopic))
			require.Equal(t, OffsetMsgID(b.Self.Addr.Host, first), Prop(t, rec, codec.PropOriginMessageID))
			require.Equal(t, []string{"A", "k", "yes"}, []string{Prop(t, rec, "TAGS"), Prop(t, rec, "KEYS"),
				Prop(t, rec, "mine")})
			require.Equal(t, fmt.Sprint(3+times), Prop(t, rec, codec.PropDelayTimeLevel))
		}
		require.Equal(t, codec.RespSuccess, b.SendBack("G", at, 16, nil).Code)
		dlq := codec.DLQTopic("G")
		synctest.Wait()
		require.EqualValues(t, 1, b.Store().MaxOffset(dlq, 0), "dead at once, whatever level was asked for")
		rec := b.All(dlq, 0)[0]
		require.EqualValues(t, 4, rec.ReconsumeTimes)
		require.Equal(t, "T", Prop(t, rec, codec.PropRetryTopic))
		_, delayed := rec.Property(codec.PropDelayTimeLevel)
		require.False(t, delayed)
		require.EqualValues(t, codec.PermRead|codec.PermWrite, b.Topics.Get(dlq).Config.Perm)
		require.EqualValues(t, 4, b.Stat("SNDBCK_PUT_NUMS", "T@G").StatsHour.Sum)
	})
}

// What decides over a returned message: the request, the group, the queues of its retry topic.
func TestSendBackRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: "autoCreateSubscriptionGroup=false\n"})
		at := LogOffset(t, b.MustSend("T", 0, "", "m"))
		dead := func(g string) codec.QueueOffset { return b.Store().MaxOffset(codec.DLQTopic(g), 0) }
		retried := func(g string) codec.QueueOffset { return b.Store().MaxOffset(codec.RetryTopic(g), 0) }

		require.Equal(t, codec.RespSubscriptionGroupNotExist, b.SendBack("unknown", at, 0, nil).Code)
		require.Nil(t, b.Topics.Get(codec.RetryTopic("unknown")))

		b.CreateGroup("G", nil)
		for bad, want := range map[codec.PhyOffset]protocol.Cause{-1: protocol.Expired, 1 << 40: protocol.Unreadable,
			at + 1: protocol.Unreadable} {
			answer := b.SendBack("G", bad, 0, nil)
			require.Equal(t, codec.RespSystemError, answer.Code)
			require.Contains(t, answer.Remark, fmt.Sprintf("look message by offset failed, %d", bad))
			require.EqualValues(t, want, answer.Get(protocol.CauseField))
		}
		require.Equal(t, codec.RespSuccess, b.SendBack("G", at, -1, nil).Code)
		synctest.Wait()
		require.EqualValues(t, 1, dead("G"), "a negative level is the dead letter queue")
		zero, many := int32(0), int32(1<<31-1)
		limit := func(n *int32) func(h *codec.ConsumerSendMsgBackRequestHeader) {
			return func(h *codec.ConsumerSendMsgBackRequestHeader) { h.MaxReconsumeTimes = n }
		}
		require.Equal(t, codec.RespSuccess, b.SendBack("G", at, 1, limit(&zero)).Code)
		synctest.Wait()
		require.EqualValues(t, 2, dead("G"), "the client's limit counts")
		old := Request(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "G",
			DelayLevel: 1, MaxReconsumeTimes: &zero}, nil)
		old.Version = codec.Version349 - 1
		require.Equal(t, codec.RespSuccess, b.Do(old).Code)
		require.Equal(t, codec.RespSuccess, b.SendBack("G", at, 99, limit(&many)).Code,
			"the highest level is meant")
		time.Sleep(2 * time.Second)
		require.EqualValues(t, 2, dead("G"), "not the limit of an old client")
		require.EqualValues(t, 1, retried("G"))
		time.Sleep(2*time.Hour + time.Second)
		require.EqualValues(t, 2, retried("G"))

		b = b.Restart()
		b.CreateGroup("none", func(g *body.SubscriptionGroupConfig) { g.RetryQueueNums = 0 })
		require.Equal(t, codec.RespSuccess, b.SendBack("none", at, 1, nil).Code)
		require.Nil(t, b.Topics.Get(codec.RetryTopic("none")), "a group without retries")
		b.CreateGroup("wide", func(g *body.SubscriptionGroupConfig) { g.RetryQueueNums = 5 })
		require.Equal(t, codec.RespSuccess, b.SendBack("wide", at, 1, nil).Code)
		require.EqualValues(t, 5, b.Topics.Get(codec.RetryTopic("wide")).Config.ReadQueueNums)
		b.CreateTopic(codec.RetryTopic("G"), 1, codec.PermRead)
		require.Equal(t, codec.RespNoPermission, b.SendBack("G", at, 1, nil).Code)
	})
}

// A consumer whose send-back failed sends to the retry topic itself, with its counts in the header.
func TestSendToRetryTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
		b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 2 })
		retry, dlq := codec.RetryTopic("G"), codec.DLQTopic("G")
		send := func(times int32, limit int32, version int) *codec.Command {
			t.Helper()
			req := SendWith(retry, []byte("m"), func(h *codec.SendMessageHeader) {
				h.ReconsumeTimes, h.MaxReconsumeTimes, h.HasMax = times, limit, true
				h.Properties = codec.Field{Value: []byte("DELAY\x011\x02RETRY_TOPIC\x01T")}
			})
			req.Version = version
			answer := b.Do(req)
			require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
			return answer
		}
		send(3, 3, codec.AnnouncedVersion)
		time.Sleep(1100 * time.Millisecond)
		require.EqualValues(t, 1, b.Store().MaxOffset(retry, 0))
		require.Zero(t, b.Store().MaxOffset(dlq, 0))
		send(4, 3, codec.AnnouncedVersion)
		synctest.Wait()
		require.EqualValues(t, 1, b.Store().MaxOffset(dlq, 0))
		send(2, 0, codec.Version349-1)
		send(3, 9, codec.Version349-1)
		synctest.Wait()
		require.EqualValues(t, 2, b.Store().MaxOffset(dlq, 0), "the group's limit for old clients")
		// A group that holds locks consumes in order: its retries go to the dead letters.
		b.Lock("G", "c1", b.Self.Queue("T", 0))
		send(1, 16, codec.AnnouncedVersion)
		synctest.Wait()
		require.EqualValues(t, 3, b.Store().MaxOffset(dlq, 0))
		for _, rec := range b.All(dlq, 0) {
			_, delayed := rec.Property(codec.PropDelayTimeLevel)
			require.False(t, delayed)
			require.EqualValues(t, 0, rec.QueueID)
		}
		answer := b.Do(BatchRequest(retry, "", BatchEntry(t, "m", "")))
		require.Equal(t, codec.RespMessageIllegal, answer.Code)
	})
}

// The retry topic keeps the queues that it was made with.
func TestSendBackAfterRetryQueuesWereRaised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
		b.CreateGroup("G", nil)
		at := LogOffset(t, b.MustSend("T", 0, "", "again"))
		require.Equal(t, codec.RespSuccess, b.SendBack("G", at, 1, nil).Code)
		b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryQueueNums = 4 })
		for range 40 {
			require.Equal(t, codec.RespSuccess, b.SendBack("G", at, 1, nil).Code)
		}
		time.Sleep(2 * time.Second)
		require.Len(t, b.All(codec.RetryTopic("G"), 0), 41)
	})
}

func TestGroupWithoutRetryQueuesKeepsDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
		b.CreateGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryQueueNums = 0 })
		at := LogOffset(t, b.MustSend("T", 0, "", "dead"))
		require.Equal(t, codec.RespSuccess, b.SendBack("G", at, -1, nil).Code)
		require.Equal(t, codec.RespSuccess, b.SendBack("G", at, 0,
			func(h *codec.ConsumerSendMsgBackRequestHeader) { h.MaxReconsumeTimes = new(int32) }).Code)
		synctest.Wait()
		b.RequireQueue(codec.DLQTopic("G"), 0, "dead", "dead")
	})
}

// The Go client commits a message at any response. It has the only good copy of one that is damaged or cut from the log.
func TestGoClientLetsGoOnlyOfExpiredMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem()
		b := Start(t, Setup{FS: fsys, Virtual: true, Conf: ExpiringConf + "mappedFileSizeCommitLog=65536\n"})
		answered := func(at codec.PhyOffset) bool {
			req := Request(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "G"}, nil)
			req.Language, req.Version = codec.LanguageGo, 317
			response := b.Begin(req)
			synctest.Wait()
			return len(response) > 0
		}
		expired := LogOffset(t, b.MustSend("T", 0, "", "expired"))
		b.RollAndExpire()
		sound, damaged := LogOffset(t, b.MustSend("T", 0, "", "sound")), LogOffset(t, b.MustSend("T", 0, "", "damaged"))
		synctest.Wait()
		const fileBytes = 65536
		name := fmt.Sprintf("%s/commitlog/%020d", b.Setup.Dir, damaged/fileBytes*fileBytes)
		require.NoError(t, fsys.Corrupt(name, int64(damaged%fileBytes), 8, func(head []byte) { clear(head) }))

		require.True(t, answered(expired))
		require.True(t, answered(sound))
		require.False(t, answered(damaged))
		require.False(t, answered(b.Store().MaxPhyOffset()+100))
	})
}

// After a failover that cut the log, the offset of a message that a consumer holds may belong to another one.
func TestSendBackRetriesNoOtherMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
		sent := b.MustSend("T", 0, "UNIQ_KEY\x01new", "m")
		back := func(id string) *codec.Command {
			return b.SendBack("G", LogOffset(t, sent), -1, func(h *codec.ConsumerSendMsgBackRequestHeader) { h.OriginMsgID = id })
		}
		for _, cutOff := range []string{"7F00000100002A9F000000000000002A", "0102030405060708090A0B0C0D0E0F1011",
			OffsetMsgID(SinkAddr, LogOffset(t, sent))} {
			answer := back(cutOff)
			require.Equal(t, codec.RespSystemError, answer.Code, "only an error makes the client use its own copy")
			require.Equal(t, protocol.Unreadable, protocol.CauseOf(answer))
		}
		Permitted(t, back("new"))
		Permitted(t, back(sent.Get("msgId")))
		Permitted(t, back("no id at all"))
		synctest.Wait()
		b.RequireQueue(codec.DLQTopic("G"), 0, "m", "m", "m")
	})
}

// The copy that a consumer sends has the properties of the original. Not all clients remove the mark of a transaction.
func TestDeadLetterThatAConsumerSendsIsNotHeldBack(t *testing.T) {
	for _, left := range []string{"TRAN_MSG\x01true\x02PGROUP\x01p", "TIMER_DELAY_SEC\x013600"} {
		synctest.Test(t, func(t *testing.T) {
			b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
			Permitted(t, b.Do(SendWith(codec.RetryTopic("G"), []byte("m"), func(h *codec.SendMessageHeader) {
				h.ReconsumeTimes, h.MaxReconsumeTimes, h.HasMax = 3, 2, true
				h.Properties = codec.Field{Value: []byte("DELAY\x015\x02RETRY_TOPIC\x01T\x02" + left)}
			})))
			synctest.Wait()
			require.Len(t, b.All(codec.DLQTopic("G"), 0), 1, left)
		})
	}
}

// ownCopy is what a Java consumer sends to its retry topic after a message's first failure, or its second and last.
func ownCopy(rec codec.Record, failures int32) *codec.Command {
	return SendWith(codec.RetryTopic("G"), rec.Body, func(h *codec.SendMessageHeader) {
		h.ReconsumeTimes, h.MaxReconsumeTimes, h.HasMax = failures, 1, true
		h.Properties.Value = append(slices.Clone(rec.Properties), "MIN_OFFSET\x010\x02MAX_OFFSET\x011\x02DELAY\x011\x02"+
			"CONSUME_START_TIME\x011700000000000\x02ORIGIN_MESSAGE_ID\x017F00000100002A9F000000000000002A\x02"+
			"RETRY_TOPIC\x01"+string(rec.Topic)...)
	})
}

// Java 4.9 does not unpack an inner batch, so its copy has the batch's properties.
func TestConsumersCopyOfAnInnerBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
		b.CreateBatchTopic("T", 1)
		data := slices.Concat(BatchEntry(t, "x", ""), BatchEntry(t, "y", ""))
		Permitted(t, b.Do(BatchRequest("T", "UNIQ_KEY\x01U", data)))
		synctest.Wait()
		for i, to := range []string{codec.RetryTopic("G"), codec.DLQTopic("G")} {
			Permitted(t, b.Do(ownCopy(b.All("T", 0)[0], int32(i+1))))
			time.Sleep(2 * time.Second)
			b.RequireQueue(to, 0, string(data))
			require.EqualValues(t, 1, b.Store().MaxOffset(to, 0))
		}
	})
}

// Whatever the broker has accepted from a producer, it accepts again with what a consumer adds.
func TestConsumersCopyWithLongProperties(t *testing.T) {
	for _, delay := range []string{"", "DELAY\x011\x02"} {
		synctest.Test(t, func(t *testing.T) {
			b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
			name := strings.Repeat("T", 100)
			b.CreateTopic(name, 1, 6)
			for n := codec.MaxPropertiesBytes - 500; n < codec.MaxPropertiesBytes; n += 10 {
				b.Send(name, 0, delay+"k\x01"+strings.Repeat("v", n), []byte("m"))
			}
			time.Sleep(2 * time.Second)
			accepted := b.All(name, 0)
			require.NotEmpty(t, accepted)
			for i, to := range []string{codec.RetryTopic("G"), codec.DLQTopic("G")} {
				var want, got []int
				for _, rec := range accepted {
					Permitted(t, b.Do(ownCopy(rec, int32(i+1))))
					want = append(want, len(Prop(t, rec, "k")))
				}
				time.Sleep(2 * time.Second)
				for _, rec := range b.All(to, 0) {
					require.Equal(t, name, Prop(t, rec, codec.PropRetryTopic))
					got = append(got, len(Prop(t, rec, "k")))
				}
				require.ElementsMatch(t, want, got)
			}
		})
	}
}
