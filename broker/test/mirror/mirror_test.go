package mirror_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
	"skylark/store"
)

// requireCopy compares all of the records but their place in the log.
func requireCopy(t *testing.T, source, target *Site, topic string, queue, count int) {
	t.Helper()
	lists := [2][]codec.Record{source.All(topic, queue), target.All(topic, queue)}
	for _, list := range lists {
		require.Len(t, list, count, "%+v", target.MirrorStatus())
		for i := range list {
			list[i].PhyOffset, list[i].StoreHost, list[i].PreparedTransactionOffset = 0, SinkAddr, 0
		}
	}
	require.Equal(t, lists[0], lists[1])
	require.Equal(t, source.Store().MaxOffset(topic, int32(queue)), target.Store().MaxOffset(topic, int32(queue)))
}

func TestMirrorCopiesExactly(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		ends := []store.QueueEnd{{Topic: "T", QueueID: 0, Next: 1000}, {Topic: "T", QueueID: 1, Next: 77}}
		require.NoError(t, source.Store().ContinueQueues(ends, 1))
		failed := LogOffset(t, source.MustSend("T", 0, "KEYS\x01k\x02", "fails"))
		source.SendN("T", 0, 99)
		source.SendN("Other", 0, 1)
		source.Commit("g", "T", 0, 1040)
		Elapse(time.Minute)
		target.Mirror(source.Creation("T*"))
		requireCopy(t, source, target, "T", 0, 100)
		requireCopy(t, source, target, "T", 1, 0)
		require.Equal(t, 1040, target.OffsetOf("T"))
		require.Nil(t, target.Topics.Get("Other"))
		require.Contains(t, target.Send("T", 0, "", []byte("m")).Remark, "read-only until the mirror m is promoted")

		source.SendN("T", 1, 3)
		synctest.Wait()
		requireCopy(t, source, target, "T", 1, 3) // without any time passing
		target.Instance = target.Kill()
		source.CreateBatchTopic("T2", 1)
		Permitted(t, source.Do(BatchRequest("T2", "UNIQ_KEY\x01b", slices.Repeat(BatchEntry(t, "m", ""), 5))))
		source.CreateTopic("T", 3, 6)
		source.SendN("T", 2, 1)
		source.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.RetryMaxTimes = 3 })
		Permitted(t, source.SendBack("g", failed, 1, nil))
		Permitted(t, source.SendBack("g", failed, -1, nil))
		source.Commit("g", "T", 0, 1010)
		source.Instance = source.Restart()
		source.SendN("T", 0, 1)
		Elapse(SettleTime)
		source.Commit("g", codec.RetryTopic("g"), 0, 1)
		Elapse(SettleTime)
		requireCopy(t, source, target, "T", 0, 101)
		requireCopy(t, source, target, "T", 2, 1)
		requireCopy(t, source, target, "T2", 0, 5)
		for _, topic := range []string{codec.RetryTopic("g"), codec.DLQTopic("g")} {
			requireCopy(t, source, target, topic, 0, 1)
		}
		require.Equal(t, 1010, target.OffsetOf("T"))
		require.Equal(t, 1, target.OffsetOf(codec.RetryTopic("g")))
		require.EqualValues(t, 3, target.Groups.Get("g").Config.RetryMaxTimes)
		require.Empty(t, target.MirrorStatus().Warnings)
	})
}

func TestMirroredOffsetPassesNoOpenPop(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 4)
		got := source.PopN("T", 4, time.Minute)
		source.MustAck(got[0])
		target.Mirror(source.Creation())
		require.Equal(t, 4, source.OffsetOf("T"))
		require.Equal(t, 1, target.OffsetOf("T"))
		source.MustAck(got[1])
		extended, _ := source.Change(got[3], time.Hour)
		target.Instance = target.Restart()
		Elapse(SettleTime)
		require.Equal(t, 2, target.OffsetOf("T"))
		Elapse(time.Minute)
		requireCopy(t, source, target, codec.PopRetryTopicV1("T", "g"), 0, 1)
		require.Equal(t, 3, target.OffsetOf("T"))
		source.MustAck(extended)
		Elapse(SettleTime)
		require.Equal(t, 4, target.OffsetOf("T"))
	})
}

func TestMirrorPauseAndRate(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(source.Creation())
		target.Tell(insight.PauseMirror)
		Elapse(time.Second)
		source.SendN("T", 0, 200)
		source.Commit("g", "T", 0, 200)
		Elapse(SettleTime)
		target.RequireMetrics(map[string]float64{"skylark_mirror_lag_messages mirror=m topic=T": 200, "skylark_mirror_up": 1,
			"skylark_mirror_paused": 1, "skylark_mirror_failing_queues": 0})
		require.InDelta(t, SettleTime.Milliseconds(), target.MirrorStatus().LagMillis, 1500)
		target.Mirror(insight.MirrorChange{Action: insight.ResumeMirror, Rate: new(int64(10))})
		copied := len(target.All("T", 0))
		require.InDelta(t, 80, copied, 10)
		require.InDelta(t, copied-10, target.OffsetOf("T"), 10)
	})
}

func TestMirrorStopsAQueueThatTheSourceHasChanged(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 5)
		target.Mirror(source.Creation())
		source.RemoveTopic("T")
		source.CreateTopic("T", 2, 6)
		for _, want := range []string{"has lost messages", "has replaced messages"} {
			source.SendN("T", 0, 3)
			Elapse(SettleTime)
			require.True(t, target.Mirrored("T").Queues[0].Stopped)
			require.Contains(t, target.TryMirror(insight.MirrorChange{Action: insight.PromoteMirror}).Remark, want)
			require.Len(t, target.All("T", 0), 5)
			target.Instance = target.Restart()
		}
		target.RemoveTopic("T")
		Elapse(SettleTime)
		requireCopy(t, source, target, "T", 0, 6)
	})
}

// A mirror that goes on with a complete topic writes nothing, so the deletion has the log offset of the admission.
func TestMirrorCopiesAnewATopicDeletedBeforeTheLogHasGrown(t *testing.T) {
	for name, hideDeletion := range map[string]func(target *Site){
		"restart":   func(target *Site) { target.Instance = target.Kill() },
		"recreated": func(target *Site) { target.CreateTopic("T", 2, 4) },
	} {
		t.Run(name, func(t *testing.T) {
			TwoSites(t, "", func(t *testing.T, source, target *Site) {
				source.SendN("T", 0, 5)
				target.Mirror(source.Creation())
				target.Tell(insight.DeleteMirror)
				target.Mirror(source.Creation())
				target.RemoveTopic("T")
				hideDeletion(target)
				Elapse(SettleTime)
				requireCopy(t, source, target, "T", 0, 5)
				Elapse(SettleTime)
				require.EqualValues(t, 5, target.MirrorStatus().Copied, "it is copied only once")
			})
		})
	}
}

func TestMirrorPromotionAndTheWayBack(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 1, 3)
		source.SendN("U", 0, 3)
		source.MustSend("T", 1, TimedProps("late", time.Minute), "timer")
		half := source.SendHalf("T", "p", "committed")
		target.Mirror(source.Creation())
		source.Commit("g", "T", 1, 2)
		target.Tell(insight.PromoteMirror, "T")
		require.NoError(t, source.Mirrors.Fence(false, "T")) // RocketMQ has no fence
		source.MustSend("T", 1, "", "stale route")
		Elapse(1500 * time.Millisecond)
		require.EqualValues(t, codec.PermRead, source.Topics.Get("T").Config.Perm)
		require.Equal(t, 2, target.OffsetIn("T", 1))
		target.MustSend("T", 1, "", "new")
		Forbidden(t, target.Send("U", 0, "", []byte("m")))
		target.Tell(insight.PromoteMirror)
		Elapse(SettleTime)
		require.EqualValues(t, 2, target.MirrorStatus().Waiting)
		require.False(t, target.MirrorStatus().SourceIdle)

		source.MustEnd(half, codec.SysFlagTransactionCommit)
		synctest.Wait()
		target.MustSend("T", 1, "", "newer")
		target.Instance = target.Kill()
		Elapse(time.Minute)
		want := []string{"m0", "m1", "m2", "stale route", "new", "committed", "newer", "timer"}
		require.Equal(t, want, Texts(target.All("T", 1)))
		require.True(t, target.MirrorStatus().SourceIdle, "%+v", target.MirrorStatus())

		back := target.Creation()
		require.Contains(t, source.TryMirror(back).Remark, "cycle")
		target.Tell(insight.DeleteMirror)
		require.Contains(t, source.TryMirror(back).Remark, "topic T: it already has other messages")
		back.Spec.AcceptDiverged = true
		require.Contains(t, source.TryMirror(back).Remark, "must have passed it")
		require.Empty(t, source.Mirrors.List(&insight.MirrorHeader{}).Mirrors)
		target.Commit("g", "T", 1, 7)
		target.SendN("U", 0, 1)
		source.Mirror(back)
		requireCopy(t, target, source, "U", 0, 4)
		require.Equal(t, want[6:], Texts(source.All("T", 1))[6:])
		require.EqualValues(t, 3, source.MirrorStatus().Copied)
		require.Equal(t, 7, source.OffsetIn("T", 1))
	})
}

func TestForcedPromotionTakesOverWhatWaits(t *testing.T) {
	TwoSites(t, "recallMessageEnable=true\n", func(t *testing.T, source, target *Site) {
		failed := LogOffset(t, source.MustSend("T", 1, "", "fails"))
		source.Commit("g", "T", 1, 1)
		source.MustSend("T", 1, TimedProps("a", 2*time.Minute), "timer")
		source.MustSend("T", 1, "DELAY\x015\x02", "delay")
		target.Mirror(source.Creation())
		source.MustSend("T", 1, TimedProps("b", 2*time.Second), "early timer")
		source.MustSend("T", 1, "DELAY\x011\x02", "early delay")
		handle := RecallOf(t, source.MustSend("T", 1, TimedProps("c", time.Minute), "recalled"))
		source.MustCall(codec.ReqRecallMessage, &codec.RecallMessageRequestHeader{Topic: "T", RecallHandle: handle}, nil)
		Permitted(t, source.SendBack("g", failed, 5, nil))
		source.SendHalf("T", "p", "open")
		Elapse(3100 * time.Millisecond)
		source.MustEnd(source.SendHalf("T", "p", "committed"), codec.SysFlagTransactionCommit)
		synctest.Wait()
		source.Stop()
		target.Instance = target.Kill()
		Elapse(SettleTime)
		require.False(t, target.MirrorStatus().Connected)
		require.Contains(t, target.TryMirror(insight.MirrorChange{Action: insight.PromoteMirror}).Remark, "--force")
		target.Tell(insight.ForceMirror)
		Elapse(SettleTime)
		require.Equal(t, insight.Detached, target.Mirrored("T").State)
		require.EqualValues(t, 4, target.Mirrored("T").Queues[1].Next)
		target.MustSend("T", 1, "", "new")
		Elapse(100 * time.Second)
		require.Equal(t, []string{"fails", "early delay", "early timer", "committed", "new", "delay", "timer"},
			Texts(target.All("T", 1)))
		require.Equal(t, []string{"fails"}, Texts(target.All(codec.RetryTopic("g"), 0)))
		target.Peer.Produce("producer", "p")
		Elapse(30 * time.Second)
		checks := target.Checks()
		require.Len(t, checks, 1)
		target.MustEnd(AnswerTo("p", checks[0]), codec.SysFlagTransactionCommit)
		synctest.Wait()
		require.Equal(t, []string{"open"}, Texts(target.All("T", 1))[7:])
	})
}

func TestMirrorWithAConsumersRights(t *testing.T) {
	TwoSites(t, ACLConf, func(t *testing.T, source, target *Site) {
		source.AddUser("copier", "Topic:T Sub,Get", "Group:g Sub,Get")
		source.SendN("T", 0, 3)
		source.Commit("g", "T", 0, 2)
		c := source.Creation("T")
		c.Login = &insight.MirrorLogin{AccessKey: "copier", SecretKey: "hush-copier"}
		require.Contains(t, target.TryMirror(c).Remark, "a right is missing")
		c.Spec.Groups, c.Spec.PullGroup, c.Spec.PopHoldMillis = []string{"g"}, "g", 30_000
		resp := target.TryMirror(c)
		require.Contains(t, string(resp.Body), "promote --force would lose them", resp.Remark)
		target.Instance = target.Restart()
		Elapse(SettleTime)
		requireCopy(t, source, target, "T", 0, 3)
		require.Zero(t, target.OffsetOf("T"))
		Elapse(30 * time.Second)
		require.Equal(t, 2, target.OffsetOf("T"))

		c.Action = insight.ResumeMirror
		target.Mirror(c)
		file, err := vfs.ReadFile(target.Options.FS, "/data/config/mirrors.json")
		require.NoError(t, err)
		require.NotContains(t, fmt.Sprint(string(file), target.Log, target.MirrorStatus(), target.Access.Audit.Recent()), "hush")
		Forbidden(t, target.AddUser("operator", "Cluster:* All").Call(codec.ReqChangeMirror, nil, []byte("{}")))
	})
}

func TestMirrorRefusesBadInput(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		f := func(want string, alter func(c *insight.MirrorChange)) {
			t.Helper()
			c := source.Creation()
			alter(&c)
			require.Contains(t, target.TryMirror(c).Remark, want)
			require.Empty(t, target.Mirrors.List(&insight.MirrorHeader{}).Mirrors)
			require.Nil(t, target.Topics.Get("T"))
		}
		f("name servers are missing", func(c *insight.MirrorChange) { c.Spec = nil })
		f("its source is this broker", func(c *insight.MirrorChange) { *c = target.Creation() })
		f("no master of other", func(c *insight.MirrorChange) { c.Spec.Broker = "other" })
		f("the source's name servers", func(c *insight.MirrorChange) { c.Spec.From = []string{"127.0.0.1:1"} })
		f("not the name of a topic", func(c *insight.MirrorChange) { c.Spec.Topics = []string{"a["} })
		f("the rate is -1", func(c *insight.MirrorChange) { c.Spec.Rate = -1 })
		f("no certificate", func(c *insight.MirrorChange) { c.Login = &insight.MirrorLogin{CA: "junk"} })
		source.SendN("U", 0, 2)
		target.MustSend("U", 0, "", "ours")
		f("topic U: it already has other messages", func(*insight.MirrorChange) {})
	})
}

const alterSystemTopics = "validateSystemTopicWhenUpdateTopic=false\n"

func alterTopic(s *Site, name string, f func(c *body.TopicConfig)) {
	c := s.Topics.Get(name).Config
	f(&c)
	require.NoError(s.T, s.Topics.Update(c))
}

func TestMirroredOffsetPassesNoRetryThatIsNotCopied(t *testing.T) {
	retries := codec.RetryTopic("g")
	for name, spoil := range map[string]func(source *Site){
		"unreadable": func(source *Site) { source.CreateTopic(retries, 1, codec.PermWrite) },
		"made anew": func(source *Site) {
			source.CreateTopic(retries, 1, 6)
			source.SendN(retries, 0, 3)
			Elapse(SettleTime)
			source.RemoveTopic(retries)
		},
	} {
		t.Run(name, func(t *testing.T) {
			TwoSites(t, "", func(t *testing.T, source, target *Site) {
				failed := LogOffset(t, source.MustSend("T", 0, "", "fails"))
				source.Commit("g", "T", 0, 0)
				target.Mirror(source.Creation())
				spoil(source)
				for range 5 { // until the queue is longer than its copy
					Permitted(t, source.SendBack("g", failed, 1, nil))
					source.Commit("g", "T", 0, 1)
					Elapse(SettleTime)
					require.Zero(t, target.OffsetOf("T"))
				}
				source.CreateGroup("other", nil)
				source.Commit("other", "T", 0, 1)
				Elapse(SettleTime)
				at, _ := target.Offsets.Query("other", "T", 0)
				require.EqualValues(t, 1, at, "other groups go on")
			})
		})
	}
}

func TestMirroredOffsetPassesNoMessageThatTheSourceHasLost(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 5)
		source.Commit("g", "T", 0, 1)
		target.Mirror(source.Creation())
		source.RemoveTopic("T")
		source.CreateTopic("T", 2, 6)
		source.SendN("T", 0, 3)
		source.Commit("g", "T", 0, 3)
		Elapse(SettleTime)
		require.Equal(t, 1, target.OffsetOf("T"))
	})
}

func TestMirrorWarnsOfWhatStaysAtTheSource(t *testing.T) {
	TwoSites(t, alterSystemTopics, func(t *testing.T, source, target *Site) {
		target.Mirror(source.Creation())
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		assert.False(t, target.MirrorStatus().SourceIdle, "a producer that seldom sends may still have the route")
		Permitted(t, source.UpdateConfig("defaultMessageRequestMode=POP\n"))
		source.SendN("Late", 0, 1)
		alterTopic(source, "T", func(c *body.TopicConfig) { c.WriteQueueNums = 3 })
		alterTopic(source, codec.ScheduleTopic, func(c *body.TopicConfig) { c.ReadQueueNums = 2 }) // Java's are always 18
		Elapse(time.Minute)
		for _, want := range []string{"topic Late is not mirrored", "topic T has 3 write queues", "delay levels above 2",
			"defaultMessageRequestMode"} {
			assert.Contains(t, fmt.Sprint(target.MirrorStatus().Warnings), want)
		}
	})
}

func TestMirrorWarnsOfKindsThatItCannotCopy(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.Reconfigure("enableLmq=true\nenableMultiDispatch=true\n")
		Permitted(t, source.CreateWithAttributes("Lite", "+message.type=LITE"))
		Permitted(t, source.Do(StaticRequest(t, "Static", 1, 2, nil)))
		source.CreateTopic("Other", 1, 6)
		Elapse(time.Second)
		require.Regexp(t, "(?s)Lite: a lite topic needs enableLmq.*Static: a static topic cannot",
			target.TryMirror(source.Creation()).Remark)
		hosted := source.Creation("Static")
		hosted.Spec.Groups = []string{"g"}
		require.Contains(t, target.TryMirror(hosted).Remark, "a static topic cannot")

		const want = "static topics at the source .1.: Static.*light queues"
		require.Regexp(t, want, string(target.TryMirror(source.Creation("T*")).Body))
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		for i := range 30 { // more than the warnings that are shown
			source.CreateTopic(fmt.Sprint("T", i), 1, 6)
		}
		Elapse(time.Minute)
		status := target.MirrorStatus()
		require.True(t, status.SourceIdle)
		require.Regexp(t, want, fmt.Sprint(status.Warnings))
		require.Contains(t, status.Warnings, "this mirror leaves the topics outside --topics at the source (2): Lite, Other")
	})
}

func TestMirrorPromotionWaitsForOffsetsThatAreHeldBack(t *testing.T) {
	f := func(permLater int32, want int) {
		TwoSites(t, "", func(t *testing.T, source, target *Site) {
			retries := codec.RetryTopic("g")
			source.CreateTopic(retries, 1, 6)
			source.SendN("T", 0, 5)
			source.Commit("g", "T", 0, 1)
			target.Mirror(source.Creation())
			source.CreateTopic(retries, 1, codec.PermWrite)
			Elapse(time.Minute)
			source.Commit("g", "T", 0, 4)
			target.Tell(insight.PromoteMirror)
			Elapse(3 * time.Second)
			require.Equal(t, insight.Promoting, target.Mirrored("T").State)
			source.CreateTopic(retries, 1, permLater)
			Elapse(SettleTime)
			require.Equal(t, insight.Promoted, target.Mirrored("T").State)
			require.Equal(t, want, target.OffsetOf("T"))
		})
	}
	f(codec.PermRead|codec.PermWrite, 4)
	f(codec.PermWrite, 1)
}

func TestMirrorMovesNoGroupBackThatConsumedDuringABreak(t *testing.T) {
	for name, during := range map[string]func(source, target *Site, consume func()){
		"pause": func(_, target *Site, consume func()) {
			target.Mirror(insight.MirrorChange{Action: insight.PauseMirror})
			consume()
			target.Tell(insight.ResumeMirror)
		},
		"restart": func(_, target *Site, consume func()) {
			consume()
			target.Instance = target.Restart()
		},
		"commit while the broker stops": func(_, target *Site, consume func()) {
			target.Mirrors.Close()
			consume()
			target.Instance = target.Restart()
		},
		"outage and restarts": func(source, target *Site, consume func()) {
			source.Stop()
			target.Instance = target.Kill()
			Elapse(SettleTime)
			consume()
			Elapse(SettleTime)
			target.Instance = target.Restart()
			source.Instance = Start(source.T, source.Setup)
		},
	} {
		t.Run(name, func(t *testing.T) {
			TwoSites(t, "", func(t *testing.T, source, target *Site) {
				source.SendN("T", 0, 10)
				source.CreateGroup("other", nil)
				source.Commit("g", "T", 0, 2)
				source.Commit("other", "T", 0, 5)
				target.Mirror(source.Creation())
				during(source, target, func() { target.Commit("g", "T", 0, 7) })
				source.Commit("other", "T", 0, 1)
				Elapse(SettleTime)
				require.Equal(t, 7, target.OffsetOf("T"))
				at, _ := target.Offsets.Query("other", "T", 0)
				require.EqualValues(t, 1, at)
			})
		})
	}
}

func TestMirrorWarnsOfATargetWithoutTheTimer(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Stop()
		s := target.Setup
		s.Conf += "timerWheelEnable=false\n"
		target.Instance = Start(t, s)
		require.Contains(t, string(target.TryMirror(source.Creation()).Body), "timerWheelEnable")
		Elapse(SettleTime)
		require.Contains(t, fmt.Sprint(target.MirrorStatus().Warnings), "timerWheelEnable")
	})
}

func TestMirrorCopiesBans(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		requireBan := func(at *Site, banned, want bool) {
			t.Helper()
			at.MustCall(codec.ReqUpdateAndGetGroupForbidden,
				&codec.UpdateGroupForbiddenRequestHeader{Group: "g", Topic: "T", Readable: new(!banned)}, nil)
			Elapse(SettleTime)
			require.Equal(t, want, target.Groups.Forbidden("g", "T"))
		}
		requireBan(source, true, false)
		target.Mirror(source.Creation())
		require.True(t, target.Groups.Forbidden("g", "T"))
		requireBan(source, false, false)
		requireBan(target, true, false)
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		requireBan(source, true, false)
		requireBan(source, false, false)
		requireBan(target, true, true)
	})
}

// A group that pulled here would never read the retries of its pops.
func TestMirrorCopiesRequestModes(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		mode := &body.SetMessageRequestModeRequestBody{Topic: "T", ConsumerGroup: "g", Mode: body.ModePop, PopShareQueueNum: 2}
		require.NoError(t, source.Modes.Set(mode))
		target.Mirror(source.Creation())
		require.Equal(t, mode, target.Modes.Get("T", "g"))
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		later := *mode
		later.Mode = body.ModePull
		require.NoError(t, source.Modes.Set(&later))
		Elapse(SettleTime)
		require.Equal(t, mode, target.Modes.Get("T", "g"))
	})
}

// RocketMQ 4 does not let the outcomes be read, and its checks may be minutes behind.
func TestForcedPromotionRepeatsNoCommittedTransaction(t *testing.T) {
	const conf = alterSystemTopics + "transactionCheckInterval=600000\ntransactionTimeOut=600000\n"
	TwoSites(t, conf, func(t *testing.T, source, target *Site) {
		alterTopic(source, codec.OpHalfTopic, func(c *body.TopicConfig) { c.Perm = codec.PermWrite })
		target.Mirror(source.Creation())
		source.SendHalf("T", "p", "open")
		source.MustEnd(source.SendHalf("T", "p", "committed"), codec.SysFlagTransactionCommit)
		Elapse(90 * time.Second)
		source.SendN("T", 1, 1)
		Elapse(time.Second)
		target.Mirror(insight.MirrorChange{Action: insight.ForceMirror})
		require.Equal(t, []string{"open"}, Texts(target.All(codec.HalfTopic, 0)))
	})
}

func TestMirroredOffsetsFollowADistantSource(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 5)
		target.Mirror(source.Creation())
		target.MoveAway()
		Elapse(time.Minute)
		for _, at := range []codec.QueueOffset{1, 2, 3, 4} {
			require.NoError(t, source.Offsets.Commit(SinkAddr, "g", "T", 0, at))
			Elapse(SettleTime)
			require.EqualValues(t, at, target.OffsetOf("T"))
		}
	})
}

// Without the mark, a bulk resend after a move would repeat every dead letter that was ever resent.
func TestMirrorCopiesTheMarkOfResentDeadLetters(t *testing.T) {
	for perm, want := range map[int32]int{codec.PermRead | codec.PermWrite: 2, codec.PermWrite: 0} {
		TwoSites(t, "", func(t *testing.T, source, target *Site) {
			failed, dead := LogOffset(t, source.MustSend("T", 0, "", "fails")), codec.DLQTopic("g")
			source.Commit("g", "T", 0, 1)
			for range 3 {
				Permitted(t, source.SendBack("g", failed, -1, nil))
			}
			target.Mirror(source.Creation())
			source.CreateTopic(codec.RetryTopic("g"), 1, perm)
			Elapse(time.Minute)
			source.Commit(codec.ToolsConsumerGroup, dead, 0, 2)
			Elapse(SettleTime)
			at, _ := target.Offsets.Query(codec.ToolsConsumerGroup, dead, 0)
			require.EqualValues(t, want, at)
		})
	}
}
