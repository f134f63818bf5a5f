package operations_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/ops"
)

// takeTwo has each kind of consumer take the first two messages of T or more, and finish the first.
var takeTwo = map[string]func(*fleet){
	"pull": func(f *fleet) {
		f.a.Pull("T", 0, 0)
		f.a.Commit("g", "T", 0, 1)
	},
	"pop":            func(f *fleet) { f.a.MustAck(f.a.PopN("T", 2, time.Hour)[0]) },
	"order by queue": func(f *fleet) { f.a.MustAck(f.a.PopOrdered("", 2)[0]) },
	"order by key": func(f *fleet) {
		f.a.SetOrderScope("key")
		f.a.MustAck(f.a.PopOrdered("", 2)[0])
	},
}

func TestDiagnosisNamesATopicThatTheGroupMayNotRead(t *testing.T) {
	for name, forbid := range map[string]func(*fleet){
		"topic":  func(f *fleet) { f.a.CreateTopic("T", 1, codec.PermWrite) },
		"broker": func(f *fleet) { Permitted(f, f.a.UpdateConfig("brokerPermission=2")) },
		"group":  func(f *fleet) { require.NoError(f, f.a.Groups.SetForbidden("g", "T", true)) },
	} {
		for kind, take := range takeTwo {
			if name == "group" && kind != "pull" { // that ban does not hold for pops
				continue
			}
			t.Run(name+"/"+kind, func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					f.a.SendKeyed("a:1", "b:2", "c:3")
					take(f)
					forbid(f)
					found := f.findings()
					require.Equal(f, "disabled: T on broker-a", found[0])
					require.NotRegexp(f, "slow|stuck|unowned", fmt.Sprint(found))
				})
			})
		}
	}
}

func TestDiagnosisNamesASubscribedTopicThatDoesNotExist(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.Beat("c", Consumer(f, "g", 2, "T *", "Orders *", "OnlyAtB *", "%LMQ%light *"))
		f.b.CreateTopic("OnlyAtB", 1, 6)
		args := ops.DiagnoseArgs{GroupArgs: ops.GroupArgs{Group: "g"}, Window: "1s"}
		diagnose := func() []ops.Finding {
			d, err := ops.NewSession(f.target).DiagnoseGroup(f.Context(), &args)
			require.NoError(f, err)
			require.Len(f, d.Findings, 1)
			return d.Findings
		}
		found := diagnose()[0]
		require.Equal(f, "missing-topic: Orders", fmt.Sprint(found.Cause, ": ", found.Detail))
		f.b.CreateTopic("Orders", 1, 6)
		require.Equal(f, ops.Healthy, diagnose()[0].Cause)
		f.target.Broker = "broker-a"
		require.Equal(f, ops.Healthy, diagnose()[0].Cause, "another broker has the topics")
	})
}

func TestAdviceFitsWhatHoldsTheGroupUp(t *testing.T) {
	for name, c := range map[string]struct {
		begin  func(*fleet)
		advice string
	}{
		"the only popped message stays open": {func(f *fleet) {
			f.a.SendKeyed("a:1")
			f.a.PopN("T", 1, time.Hour)
		}, "Its handler is still running"},
		"more keys are blocked than are listed": {func(f *fleet) {
			f.a.SetOrderScope("key")
			for i := range 60 {
				f.a.SendKeyed(fmt.Sprint(i%30, ":m"))
			}
			f.a.PopOrdered("", 30)
			require.Empty(f, f.a.PopOrdered("", 30))
		}, "Each holds back only its own key"},
		"no request of a member gets through": {func(f *fleet) { f.a.SendKeyed("a:1") }, "refused"},
		"nobody subscribes to a lite topic": {func(f *fleet) {
			f.a.LimitTopic("P", 1, "+message.type=LITE")
			Permitted(f, f.a.GroupAttribute("+lite.bind.topic", "P"))
			f.a.MustSend("P", 0, codec.PropLiteTopic+"\x01a", "m")
		}, "subscribes to these lite topics"},
		"a higher priority takes all the time": {func(f *fleet) {
			f.a.RemoveTopic("T")
			f.a.LimitTopic("T", 2, "+message.type=PRIORITY")
			send := func(priority string) { f.a.MustSend("T", 0, codec.PropPriority+"\x01"+priority, "m") }
			send("0")
			send("1")
			done := make(chan struct{})
			f.Cleanup(func() { <-done })
			go func() {
				defer close(done)
				for range 40 {
					<-time.After(1100 * time.Millisecond)
					send("1")
					f.a.MustAck(f.a.PopN("T", 1, time.Hour)[0])
				}
			}()
		}, "add threads, members and queues"},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "enableLmq=true\nenableMultiDispatch=true\n", func(f *fleet) {
				c.begin(f)
				Elapse(30 * time.Second)
				found := f.diagnosis().Findings
				require.Len(f, found, 1)
				require.Contains(f, found[0].Advice, c.advice)
			})
		})
	}
}

func TestMessagesAreReadyAgainAfterAReset(t *testing.T) {
	for kind, take := range takeTwo {
		t.Run(kind, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.Beat("c", Consumer(f, "g", 1, "T *"))
				f.a.MustSend("T", 0, Uniq(wanted), "m")
				f.a.SendKeyed("b:2", "c:3")
				take(f)
				f.must("group reset", "group=g topic=T queue=0 toOffset=0")
				f.a.RequireMetrics(map[string]float64{"consumer_ready_messages consumer_group=g": 3})
				require.Equal(f, ops.Waiting, f.delivery(wanted).State)
			})
		})
	}
}

func TestQueueingLatencyCoversMessagesThatWaitForTheirKey(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.SendKeyed("a:1", "a:2")
		Elapse(time.Second)
		f.a.SendKeyed("a:3")
		takeTwo["order by key"](f)
		require.Empty(f, f.a.PopOrdered("", 1))
		Elapse(time.Second)
		f.a.RequireMetrics(map[string]float64{"consumer_ready_messages consumer_group=g": 1,
			"consumer_queueing_latency_milliseconds consumer_group=g": 1000})
	})
}

func TestStoryCountsOnlyUnfinishedMessagesAhead(t *testing.T) {
	send := func(f *fleet, keys, props string) {
		for _, key := range keys {
			f.a.MustSend("T", 0, fmt.Sprintf("KEYS\x01%c\x02%s\x01%[1]c\x02%[3]s", key, codec.PropShardingKey, props), "m")
		}
		Elapse(time.Second)
	}
	for _, attributes := range []string{"", "+cleanup.policy=COMPACTION"} {
		twoBrokers(t, ExpiringConf+"compactionScheduleInternal=1000\nmappedFileSizeCommitLog=65536\n", func(f *fleet) {
			f.a.RemoveTopic("T")
			Permitted(f, f.a.CreateWithAttributes("T", attributes))
			f.a.SetOrderScope("key")
			f.a.Beat("c", Consumer(f, "g", 1, "T *"))
			if send(f, "aabbb", ""); attributes == "" {
				for _, m := range f.a.PopOrdered("", 5)[2:] {
					f.a.MustAck(m)
				}
			}
			send(f, "w", Uniq(wanted))
			if send(f, "ccc", ""); attributes != "" {
				f.a.FinishLogFile()
				f.a.ExpireFirstLogFile()
				Elapse(10 * time.Second)
				require.Positive(f, f.a.FirstLogFile())
			}
			require.Equal(f, "2 messages are ahead of it", f.delivery(wanted).Detail, attributes)
		})
	}
}

// Such a group reads neither the queues of the parent topic nor a retry topic.
func TestChangesThatCannotReachALiteGroupAreRefused(t *testing.T) {
	twoBrokers(t, "enableLmq=true\nenableMultiDispatch=true\n", func(f *fleet) {
		f.a.LimitTopic("P", 1, "+message.type=LITE")
		Permitted(f, f.a.GroupAttribute("+lite.bind.topic", "P"))
		queue, at := codec.LiteQueue("P", "a"), LogOffset(f.T, f.a.MustSend("P", 0, codec.PropLiteTopic+"\x01a", "m"))
		Permitted(f, f.a.SendBack("g", at, -1, nil))
		Elapse(time.Second)
		f.a.Commit("g", queue, 0, 1)
		f.fails("group reset", "group=g topic=P queue=0 to=earliest", "%LMQ%$P$NAME")
		f.must("group reset", "group=g topic="+queue+" to=earliest")
		require.Zero(f, f.a.OffsetOfGroup("g", queue, 0))
		f.fails("dlq resend", "group=g", "resend to the topic instead")
		f.must("dlq resend", "group=g toTopic=true")
		Elapse(time.Second)
		require.EqualValues(f, 2, f.a.LagOf("g"))
		f.a.Beat("push", Consumer(f, "g", 1, "P *", codec.RetryTopic("g")+" *")) // it reads the parent as an ordinary topic
		f.a.Commit("g", "P", 0, 1)
		Permitted(f, f.a.SendBack("g", LogOffset(f.T, f.a.MustSend("P", 0, codec.PropLiteTopic+"\x01a", "n")), -1, nil))
		Elapse(time.Second)
		f.must("dlq resend", "group=g")
		f.must("group reset", "group=g topic=P to=earliest")
		require.Zero(f, f.a.OffsetOfGroup("g", "P", 0))
	})
}
