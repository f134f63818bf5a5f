package storage_test

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

// sentToA are the messages m0, m1 and so on of topic A, which have their bodies as keys.
type sentToA []codec.PhyOffset

func (s *sentToA) add(b *Instance, n int) {
	for range n {
		text := fmt.Sprint("m", len(*s))
		*s = append(*s, LogOffset(b.T.(*testing.T), b.MustSend("A", 0, "KEYS\x01"+text, text)))
		Elapse(10 * time.Millisecond)
	}
}

// requireFrom checks that each way of reading finds the messages from first on, and no others.
func (s sentToA) requireFrom(b *Instance, first int) {
	t := b.T
	t.Helper()
	Elapse(10 * time.Millisecond)
	var want []string
	for i, at := range s {
		text := fmt.Sprint("m", i)
		if i >= first {
			want = append(want, text)
		}
		byID := b.Call(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Offset: at}, nil)
		byKey := b.Call(codec.ReqQueryMessage, &codec.QueryMessageRequestHeader{Topic: "A", Key: text, MaxNum: 8,
			EndTimestamp: math.MaxInt64}, nil)
		require.Equal(t, i >= first, byID.Code == codec.RespSuccess, "%s by id", text)
		require.Equal(t, i >= first, byKey.Code == codec.RespSuccess, "%s by key", text)
	}
	require.Equal(t, want, b.PullFromZero("A"))
	require.EqualValues(t, first, b.Manage.MinOffset("A", 0))
	require.EqualValues(t, len(s), b.Manage.MaxOffset("A", 0))
	for _, upper := range []bool{false, true} {
		at, err := b.Manage.SearchOffset("A", 0, 1, upper)
		require.NoError(t, err)
		require.EqualValues(t, first, at)
	}
	group := fmt.Sprint("g", time.Now().UnixMilli())
	b.CreateGroup(group, nil)
	b.Commit(group, "A", 0, 0)
	require.EqualValues(t, len(want), b.LagOf(group))
	peek := b.Call(codec.ReqPeekMessage, &codec.PeekMessageRequestHeader{Topic: "A", ConsumerGroup: group, MaxMsgNums: 1}, nil)
	for _, rec := range Records(t, peek.Body) {
		require.EqualValues(t, first, rec.QueueOffset)
	}
	require.Equal(t, len(want) > 0, len(peek.Body) > 0)
}

// later restarts the broker after a time.
func later(b *Instance, wall *clock.Stepped, d time.Duration) *Instance {
	b.Stop()
	wall.Step(d)
	return Start(b.T, b.Setup)
}

func TestPurge(t *testing.T) {
	f := func(name, conf, attributes string, archived bool) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, wall := StartWaiting(t, ExpiringConf+conf+"compactionScheduleInternal=1000\n")
				Permitted(t, b.CreateWithAttributes("A", attributes))
				var sent sentToA
				sent.add(b, 3)
				between := wall.Millis()
				if sent.add(b, 2); archived {
					b.RollAndExpire()
				}
				b.CreateGroup("g", nil)
				b.Commit("g", "A", 0, 1)
				require.Equal(t, insight.Loss{Messages: 3, Unread: map[string]int64{"g": 2}},
					b.Loss(insight.LossHeader{Topic: "A", Before: between}))
				Permitted(t, b.Purge("A", between))
				Permitted(t, b.Purge("A", 1))
				sent.requireFrom(b, 3)
				require.Equal(t, codec.RespPullRetryImmediately, b.Do(PullRequest("g", "A", 0, 1, 0)).Code)
				require.Equal(t, float64(between)/1000, b.Metric("skylark_topic_purged_before_timestamp_seconds"))
				b = b.PowerCut(1)
				sent.requireFrom(b, 3)
				require.Equal(t, []string{"m3", "m4"}, Bodies(t, b.PopAs("g", "A")))

				sent.add(b, 1)
				Permitted(t, b.Purge("A", Everything))
				sent.requireFrom(b, 6)
				Elapse(3 * time.Second)
				segments, _ := b.Options.FS.List(b.Setup.Dir + "/compacted/A/0")
				require.Empty(t, segments)
				b = later(b, wall, -time.Hour)
				sent.add(b, 1)
				sent.requireFrom(b, 6)

				b.RemoveTopic("A")
				Permitted(t, b.CreateWithAttributes("A", attributes))
				sent = nil
				sent.add(b, 2)
				sent.requireFrom(b.Kill(), 0)
			})
		})
	}
	f("files", "", "", false)
	f("key-value", "storeType=defaultRocksDB\n", "", false)
	f("batch", "", "+queue.type=BatchCQ", false)
	f("compacted", "", "+cleanup.policy=COMPACTION", true)
	f("retained", "", "+reserve.time=100", true)
	f("retained batch", "", "+reserve.time=100,+queue.type=BatchCQ", true)
	f("tiered", TieredConf, "", true)
}

func TestPurgeSurvivesLostFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := StartWaiting(t, "")
		Permitted(t, b.CreateWithAttributes("A", ""))
		var sent sentToA
		sent.add(b, 2)
		require.NoError(t, b.Store().Flush())
		disk, file := b.Setup.FS.(*vfs.MemFS), b.Setup.Dir+"/config/topicHorizons"
		shorter := disk.KillClone()
		sent.add(b, 8)
		Permitted(t, b.Purge("A", Everything))
		b.Stop()
		marks, err := vfs.ReadFile(disk, file)
		require.NoError(t, err)
		require.NoError(t, disk.Rename(b.Setup.Dir+"/consumequeue", "/lost"))
		require.NoError(t, disk.Corrupt(file, 20, 1, func(b []byte) { b[0] ^= 1 }))
		b = Start(t, b.Setup)
		sent.requireFrom(b, 10)

		// The mark now lies beyond the log, in time and in place.
		require.NoError(t, vfs.WriteFileAtomic(shorter, file, marks, false))
		b.Setup.FS, sent = shorter, sent[:2]
		b = later(b, wall, -time.Hour)
		sent.add(b, 3)
		sent.requireFrom(b.Restart(), 2)
	})
}

func TestPurgeReachesMessagesInFlight(t *testing.T) {
	for _, topicName := range []string{"A", "a_b"} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := StartWaiting(t, "")
			Permitted(t, b.CreateWithAttributes(topicName, ""))
			retried := LogOffset(t, b.MustSend(topicName, 0, "", "retried"))
			other := LogOffset(t, b.MustSend("T", 0, "", "other"))
			Elapse(time.Second)
			require.Len(t, b.PopN(topicName, 1, 5*time.Second), 1)
			b.SendN(topicName, 0, 2)
			held := b.PopN(topicName, 2, 30*time.Second)
			Permitted(t, b.SendBack("puller", retried, 1, nil))
			Elapse(15 * time.Second)
			require.EqualValues(t, 1, b.Store().MaxOffset(codec.PopRetryTopicV1(topicName, "g"), 0))
			require.Len(t, b.PullFromZero("%RETRY%puller"), 1)
			Permitted(t, b.SendBack("puller", retried, 1, nil))
			Permitted(t, b.SendBack("puller", other, 1, nil))
			require.EqualValues(t, 2, b.Loss(insight.LossHeader{Topic: topicName, Before: Everything}).Unread["g"])

			Permitted(t, b.Purge(topicName, Everything))
			require.Empty(t, b.PopN(topicName, 32, time.Minute))
			require.Zero(t, b.LagOf("g"))
			b.MustAck(held[0])
			Permitted(t, b.SendBack("puller", retried, 1, nil))
			Elapse(30 * time.Second)
			require.Empty(t, b.PopN(topicName, 32, time.Minute))
			require.Equal(t, []string{"other"}, b.PullFromZero("%RETRY%puller"))
		})
	}
}

// The retries of both messages are younger than the cut-off, and lie in the opposite order.
func TestRetryIsAsOldAsItsMessage(t *testing.T) {
	for _, byAge := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b, wall := StartWaiting(t, "")
			b = later(b, wall, -2*time.Hour)
			Permitted(t, b.CreateWithAttributes("A", ""))
			old := LogOffset(t, b.MustSend("A", 0, "", "old"))
			b = later(b, wall, 2*time.Hour)
			between, young := wall.Millis(), LogOffset(t, b.MustSend("A", 0, "", "young"))
			Permitted(t, b.SendBack("puller", young, 1, nil))
			Permitted(t, b.SendBack("puller", old, 1, nil))
			for Elapse(time.Second); b.Store().MaxOffset(codec.PopRetryTopicV1("A", "g"), 0) < 4; Elapse(10 * time.Second) {
				require.Len(t, b.PopN("A", 2, 5*time.Second), 2)
			}
			for _, retry := range Records(t, b.Do(PullRequest("puller", "%RETRY%puller", 0, 0, 0)).Body) {
				Permitted(t, b.SendBack("puller", retry.PhyOffset, 1, nil))
			}
			if byAge {
				Permitted(t, b.CreateWithAttributes("A", "+reserve.time=1"))
			} else {
				Permitted(t, b.Purge("A", between))
			}
			Elapse(3 * time.Second)
			require.Equal(t, []string{"young", "young"}, b.PullFromZero("%RETRY%puller"))
			require.Equal(t, []string{"young"}, PopTexts(b.PopN("A", 32, time.Minute)))
		})
	}
}

func TestPurgeSparesOtherRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := StartWaiting(t, "timerWheelEnable=false\n")
		Permitted(t, b.CreateWithAttributes("A", ""))
		first := func(name string) codec.Record {
			Elapse(3 * time.Second)
			return Records(t, b.Do(PullRequest("puller", name, 0, 0, 0)).Body)[0]
		}
		Permitted(t, b.SendBack("puller", LogOffset(t, b.MustSend("A", 0, "", "dead")), 1, nil))
		retry := first("%RETRY%puller")
		Permitted(t, b.SendBack("puller", retry.PhyOffset, -1, nil))
		Permitted(t, b.Purge("A", Everything))
		Permitted(t, b.SendBack("puller", first("%DLQ%puller").PhyOffset, 1,
			func(h *codec.ConsumerSendMsgBackRequestHeader) { h.MaxReconsumeTimes = new(int32(math.MaxInt32)) }))
		b.MustSend("%RETRY%puller", 0, string(retry.Properties), "with copied properties")
		Elapse(3 * time.Second)
		b = later(b, wall, -1000*time.Hour)
		Permitted(t, b.SendBack("puller", LogOffset(t, b.MustSend("A", 0, "", "earlier by the clock")), 1, nil))
		Elapse(3 * time.Second)
		require.ElementsMatch(t, []string{"dead", "with copied properties", "earlier by the clock"},
			b.PullFromZero("%RETRY%puller"))
	})
}

func TestPurgeReachesLightQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "enableLmq=true\nenableMultiDispatch=true\n")
		Permitted(t, b.CreateWithAttributes("A", ""))
		Permitted(t, b.CreateWithAttributes("L", "+message.type=LITE"))
		for i, name := range strings.Split("ATATA", "") {
			b.MustSend(name, 0, "INNER_MULTI_DISPATCH\x01%LMQ%x", fmt.Sprint(name, i))
			b.MustSend("L", 0, codec.PropLiteTopic+"\x01room", "old")
		}
		Elapse(time.Second)
		Permitted(t, b.Purge("A", Everything))
		Permitted(t, b.Purge("L", Everything))
		b.MustSend("L", 0, codec.PropLiteTopic+"\x01room", "new")
		Elapse(time.Second)
		require.Equal(t, []string{"T1", "T3"}, b.PullFromZero("%LMQ%x"))
		require.Equal(t, []string{"new"}, b.PullFromZero(codec.LiteQueue("L", "room")))
		require.EqualValues(t, 5, b.Store().MinOffset(codec.LiteQueue("L", "room"), 0))
		for name, why := range map[string]string{"%LMQ%x": "light queue", codec.ScheduleTopic: "belongs to the broker",
			codec.StateTopic: "belongs to the broker", "missing": "not exist"} {
			require.Contains(t, b.Purge(name, Everything).Remark, why)
		}
		require.Contains(t, b.Purge("A", -1).Remark, "before is -1")
	})
}

func TestShortRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := StartWaiting(t, "")
		Permitted(t, b.CreateWithAttributes("A", "+reserve.time=3"))
		require.EqualValues(t, 3*3600, b.Metric("skylark_topic_retention_seconds"))
		var sent sentToA
		for range 3 {
			sent.add(b, 2)
			b = later(b, wall, time.Hour-2*time.Second)
		}
		sent.requireFrom(b, 0)
		Elapse(11 * time.Second)
		sent.requireFrom(b, 2)

		wall.Step(100 * time.Hour)
		Elapse(6 * time.Second)
		sent.requireFrom(b, 2)
		wall.Step(-100 * time.Hour)

		loss := b.Loss(insight.LossHeader{Topic: "A", ReserveHours: new(int64(2))})
		require.True(t, loss.Shorter)
		require.EqualValues(t, 2, loss.Messages)
		Permitted(t, b.CreateWithAttributes("A", "+reserve.time=2"))
		sent.requireFrom(b, 4)
		require.Zero(t, b.Loss(insight.LossHeader{Topic: "A", ReserveHours: new(int64(0))}))
		Permitted(t, b.CreateWithAttributes("A", "-reserve.time"))
		sent.requireFrom(b, 4)
		sent.requireFrom(later(b, wall, 10*time.Hour), 4)
	})
}

func TestLongRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := StartWaiting(t, ExpiringConf+"compactionScheduleInternal=1000\nfileReservedTime=10\nenableCompaction=false\n")
		Permitted(t, b.CreateWithAttributes("A", "+reserve.time=20"))
		var sent sentToA
		requireFrom := func(first int) {
			Elapse(3 * time.Second)
			sent.requireFrom(b, first)
			segments, _ := b.Options.FS.List(b.Setup.Dir + "/compacted/A/0")
			require.Len(t, segments, (len(sent)-first)/2)
		}
		for range 3 {
			sent.add(b, 2)
			b.RollAndExpire()
			requireFrom(0)
			b = later(b, wall, 8*time.Hour)
		}
		requireFrom(2)
		require.EqualValues(t, 2, b.Loss(insight.LossHeader{Topic: "A", ReserveHours: new(int64(0))}).Messages)
		Permitted(t, b.CreateWithAttributes("A", "-reserve.time"))
		requireFrom(4)
		b = later(b, wall, 3*time.Hour)
		requireFrom(6)
	})
}

func TestInheritedReserveTimeHidesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := StartWaiting(t, TieredConf)
		c := b.Topics.Get("T").Config
		c.TopicName, c.Attributes = "A", map[string]string{"reserve.time": "1"}
		require.NoError(t, b.Topics.Update(c))
		var sent sentToA
		sent.add(b, 2)
		b = later(b, wall, 5*time.Hour)
		Permitted(t, b.CreateWithAttributes("A", "+reserve.time=1"))
		c.Perm = 99
		require.Error(t, b.Manage.UpdateTopic(c, "+reserve.time=2"))
		Elapse(6 * time.Second)
		sent.requireFrom(b, 0)
		require.EqualValues(t, 2, b.Loss(insight.LossHeader{Topic: "A", ReserveHours: new(int64(2))}).Messages)
		Permitted(t, b.CreateWithAttributes("A", "+reserve.time=2"))
		sent.requireFrom(b, 2)
	})
}

func TestPurgeNeedsTheRightToDelete(t *testing.T) {
	b := StartBroker(t, ACLConf)
	Permitted(t, b.CreateWithAttributes("A", "+reserve.time=5"))
	user, owner := b.AddUser("reader", "Topic:A Pub,Sub,Get,Update", "Topic:B Delete"), b.AddUser("keeper", "Topic:A Delete")
	Permitted(t, user.Call(codec.ReqPreviewLoss, &insight.LossHeader{Topic: "A"}, nil))
	Forbidden(t, owner.Call(codec.ReqPreviewLoss, &insight.LossHeader{Topic: "A"}, nil))
	Forbidden(t, user.Purge("A", 7))
	Permitted(t, owner.Purge("A", 7))
	audit := string(b.Call(codec.ReqGetAuditLog, nil, nil).Body)
	require.Regexp(t, `keeper[^}]*SKYLARK_PURGE_TOPIC[^}]*Topic:A before=7`, audit)
	require.Contains(t, audit, "Topic:A +reserve.time=5")
}

func TestPurgeOverGRPC(t *testing.T) {
	b := StartGRPC(t, "")
	c := b.SDK(InGroupG)
	c.Send("in flight", nil)
	held := c.Receive(1, nil)[0]
	c.Send("unread", nil)
	Permitted(t, b.Purge("T", Everything))
	c.Hide(held, time.Minute)
	c.Send("new", nil)
	require.Equal(t, "new", string(c.Receive(1, nil)[0].Body))
}

func TestSlaveKeepsAPurge(t *testing.T) {
	m := StartReplica(t, "")
	Permitted(t, m.CreateWithAttributes("A", ""))
	m.MustSend("A", 0, "", "old")
	Permitted(t, m.Purge("A", Everything)) // before the master writes state records
	m.MustSend("A", 0, "", "new")
	s := StartSlaveOf(t, m, "")
	m.AwaitCopy(s)
	s.Eventually(func() bool { return s.Store().MinOffset("A", 0) == 1 })
	s.Stop()
	require.Equal(t, []string{"new"}, Start(t, Setup{Dir: s.Setup.Dir}).PullFromZero("A"))
}

// A start lets store times go back with the clock.
func TestPurgeWithWrongClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := StartWaiting(t, "timerWheelEnable=false\n")
		Permitted(t, b.CreateWithAttributes("A", ""))
		var sent sentToA
		sent.add(b, 2)
		b = later(b, wall, -1000*time.Hour)
		sent.add(b, 1)
		require.EqualValues(t, 3, b.Loss(insight.LossHeader{Topic: "A", Before: Everything}).Messages)
		Permitted(t, b.Purge("A", Everything))
		b = later(b, wall, -1000*time.Hour)
		require.Empty(t, b.PullFromZero("A"))
		sent.add(b, 1)
		between := wall.Millis()
		sent.add(b, 1)
		require.Equal(t, []string{"m3", "m4"}, b.PullFromZero("A"))
		Permitted(t, b.Purge("A", between))
		require.Equal(t, []string{"m4"}, b.PullFromZero("A"))
	})
}

func TestCutOfTheLogLowersAPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		Permitted(t, b.CreateWithAttributes("A", ""))
		var sent sentToA
		sent.add(b, 6)
		Permitted(t, b.Purge("A", Everything))
		b.Store().Follow()
		require.NoError(t, b.Store().TruncateLog(sent[2]))
		require.NoError(t, b.Store().Lead())
		sent = sent[:2]
		sent.add(b, 6)
		require.Len(t, b.PullFromZero("A"), 6)
		sent.requireFrom(b.Kill(), 2)
	})
}

// Store times stand still after a step back, so they cannot tell these messages apart.
func TestPurgeKeepsWhatCameAfterItsPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := StartWaiting(t, "")
		Permitted(t, b.CreateWithAttributes("A", ""))
		var sent sentToA
		sent.add(b, 2)
		wall.Step(-time.Minute)
		plan, err := b.Manage.PreviewLoss(&insight.LossHeader{Topic: "A", Before: Everything})
		require.NoError(t, err)
		sent.add(b, 2)
		require.NoError(t, b.Manage.PurgeTopic(&insight.PurgeHeader{Topic: "A", Before: plan.Before, All: plan.All}))
		sent.requireFrom(b, 2)
	})
}

func TestOrderlyPopGoesOnAfterAPurge(t *testing.T) {
	for _, ack := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := StartWaiting(t, "")
			b.SendN("T", 0, 4)
			held, _ := PopAnswer(t, b.Do(PopRequest("T", 0, 2, 10*time.Second, 0,
				func(h *codec.PopMessageRequestHeader) { h.Order = true })))
			require.Len(t, held, 2)
			Permitted(t, b.Purge("T", Everything))
			b.MustSend("T", 0, "", "new")
			if ack {
				b.MustAck(held[0])
				b.MustAck(held[1])
			} else {
				b = b.Restart()
				Elapse(10 * time.Second)
			}
			Elapse(time.Second)
			got := b.PopOrdered("second", 8)
			require.Equal(t, []string{"new"}, PopTexts(got))
			b.MustAck(got[0])
			require.Zero(t, b.LagOf("g"))
		})
	}
}

func TestPurgeOfAStaticTopic(t *testing.T) {
	c := NewStaticCluster(t, "")
	c.Send(c.A, "a")
	c.BeginMove(c.A, c.B)
	c.Place(c.B, 100)
	c.Send(c.B, "b")
	c.B.WaitQueue("T", 2, 1)
	Permitted(t, c.A.Purge("T", Everything))
	require.Equal(t, []string{"100:b"}, c.Read(c.B, 0))
	Permitted(t, c.B.Purge("T", Everything))
	c.Send(c.B, "c")
	c.B.WaitQueue("T", 2, 2)
	require.Equal(t, []string{"101:c"}, c.Read(c.B, 0))
}

// Each topic has three unread messages that are 5 hours old, in three log files. The log keeps them for 72 hours.
func TestForecastsFollowReserveTime(t *testing.T) {
	f := func(hours string, inherited bool, cause string, lostBySize, lostByAge int64) {
		t.Run(fmt.Sprint(hours, " inherited=", inherited), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, wall := StartWaiting(t, "cleanResourceInterval=1000\ncompactionScheduleInternal=1000\n")
				c := b.Topics.Get("T").Config
				if c.TopicName, c.Attributes = "A", map[string]string{"reserve.time": hours}; inherited {
					require.NoError(t, b.Topics.Update(c))
				} else {
					Permitted(t, b.CreateWithAttributes("A", "+reserve.time="+hours))
				}
				b.FillFiles("A", 3)
				b.FillFiles("T", 2)
				b.PlaceGroup("g", "A", 0)
				b = later(b, wall, 5*time.Hour)
				expiry := func() (e insight.Expiry) {
					b.Manage.EachQueue("g", nil, func(q insight.Queue) { e = cmp.Or(e, b.Manage.Expiries()(q)) })
					return e
				}
				require.Equal(t, cause, expiry().Cause)
				require.Equal(t, hours == "6" && !inherited, expiry().Soon)
				require.Equal(t, lostBySize, b.PreviewLimit(2<<16).Unread)
				p, err := b.Manage.PreviewRetention(&insight.RetentionHeader{Hours: 2, MaxBytes: 2 << 16})
				require.NoError(t, err)
				require.Equal(t, lostByAge, p.Unread)

				Permitted(t, b.UpdateConfig("fileReservedTime=2\n"+TwoFilesConf))
				Elapse(5 * time.Second)
				require.Equal(t, 3, b.FirstLogFile())
				if require.Len(t, b.PullFromZero("A"), int(3-lostByAge)); lostByAge == 0 {
					require.Equal(t, "reserve.time", expiry().Cause)
					require.Greater(t, b.Metric("skylark_topic_archive_bytes topic=A"), float64(0))
				}
				b.FillFiles("A", 2)
				Permitted(t, b.Purge("A", Everything))
				require.Zero(t, expiry())
				require.Zero(t, b.PreviewLimit(1).Unread)
				Elapse(5 * time.Second)
				use, err := b.Manage.TopicUsage([]string{"A"})
				require.NoError(t, err)
				require.Zero(t, use.Topics["A"].ArchiveBytes)
				require.InDelta(t, 80<<10, use.Topics["A"].LogBytes, 1<<10)
			})
		})
	}
	f("6", false, "reserve.time", 3, 0)
	f("200", false, "reserve.time", 0, 0)
	f("1", true, "age", 3, 3)
	f("4", true, "age", 3, 3)
	f("6", true, "age", 3, 0)
	f("200", true, "reserve.time", 0, 0)
}

func TestNewSlaveGetsWhatAShorterLogArchived(t *testing.T) {
	const conf = "mappedFileSizeCommitLog=65536\n"
	m := StartReplica(t, conf+ExpiringConf)
	Permitted(t, m.CreateWithAttributes("A", "+reserve.time=100"))
	Permitted(t, m.CreateWithAttributes("B", "+reserve.time=100"))
	m.MustSend("A", 0, "", "archived")
	m.RollAndExpire()
	Permitted(t, m.UpdateConfig("fileReservedTime=200"))
	m.MustSend("A", 0, "", "logged")
	m.MustSend("B", 0, "", "logged")
	s := StartSlaveOf(t, m, conf+"fileReservedTime=200\n")
	m.AwaitCopy(s)
	s.WaitQueue("A", 0, 2)
	s.Eventually(func() bool { return s.Cluster.Ready() == nil })
	s.Stop()
	promoted := Start(t, Setup{Conf: conf, Dir: s.Setup.Dir})
	require.DirExists(t, s.Setup.Dir+"/compacted/A")
	require.NoDirExists(t, s.Setup.Dir+"/compacted/B")
	promoted.Eventually(func() bool { return strings.Join(promoted.PullFromZero("A"), " ") == "archived logged" })
}
