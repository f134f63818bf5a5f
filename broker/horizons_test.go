package broker

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

const everything = insight.Everything

func (p *peer) purge(topicName string, before int64) *codec.Command {
	return p.call(codec.ReqPurgeTopic, &insight.PurgeHeader{Topic: topicName, Before: before}, nil)
}

func (b *testBroker) loss(h insight.LossHeader) (l insight.Loss) {
	answer := b.call(codec.ReqPreviewLoss, &h, nil)
	permitted(b.t, answer)
	require.NoError(b.t, json.Unmarshal(answer.Body, &l))
	l.Before = 0
	return l
}

// pullFromZero follows the broker's offsets, as a client does.
func (b *testBroker) pullFromZero(topicName string) (all []string) {
	for at := codec.QueueOffset(0); ; {
		answer, h := b.pulled(b.do(pullRequest("puller", topicName, 0, at, 0)))
		if answer.Code == codec.RespSuccess {
			all = append(all, bodies(b.t, answer)...)
		}
		if h.NextBeginOffset <= at {
			return all
		}
		at = h.NextBeginOffset
	}
}

// sentToA are the messages m0, m1 and so on of topic A, which have their bodies as keys.
type sentToA []codec.PhyOffset

func (s *sentToA) add(b *testBroker, n int) {
	for range n {
		text := fmt.Sprint("m", len(*s))
		*s = append(*s, offsetOf(b.t.(*testing.T), b.mustSend("A", 0, "KEYS\x01"+text, text)))
		elapse(10 * time.Millisecond)
	}
}

// requireFrom checks that each way of reading finds the messages from first on, and no others.
func (s sentToA) requireFrom(b *testBroker, first int) {
	t := b.t
	t.Helper()
	elapse(10 * time.Millisecond)
	var want []string
	for i, at := range s {
		text := fmt.Sprint("m", i)
		if i >= first {
			want = append(want, text)
		}
		byID := b.call(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Offset: at}, nil)
		byKey := b.call(codec.ReqQueryMessage, &codec.QueryMessageRequestHeader{Topic: "A", Key: text, MaxNum: 8,
			EndTimestamp: math.MaxInt64}, nil)
		require.Equal(t, i >= first, byID.Code == codec.RespSuccess, "%s by id", text)
		require.Equal(t, i >= first, byKey.Code == codec.RespSuccess, "%s by key", text)
	}
	require.Equal(t, want, b.pullFromZero("A"))
	require.EqualValues(t, first, b.manage.MinOffset("A", 0))
	require.EqualValues(t, len(s), b.manage.MaxOffset("A", 0))
	for _, upper := range []bool{false, true} {
		at, err := b.manage.SearchOffset("A", 0, 1, upper)
		require.NoError(t, err)
		require.EqualValues(t, first, at)
	}
	group := fmt.Sprint("g", time.Now().UnixMilli())
	b.createGroup(group, nil)
	b.commit(group, "A", 0, 0)
	require.EqualValues(t, len(want), b.lagOf(group))
	peek := b.call(codec.ReqPeekMessage, &codec.PeekMessageRequestHeader{Topic: "A", ConsumerGroup: group, MaxMsgNums: 1}, nil)
	for _, rec := range records(t, peek.Body) {
		require.EqualValues(t, first, rec.QueueOffset)
	}
	require.Equal(t, len(want) > 0, len(peek.Body) > 0)
}

// later restarts the broker after a time.
func (b *testBroker) later(wall *clock.Stepped, d time.Duration) *testBroker {
	b.stop()
	wall.Step(d)
	return start(b.t, b.s)
}

func TestPurge(t *testing.T) {
	f := func(name, conf, attributes string, archived bool) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, wall := startWaiting(t, expiringConf+conf+"compactionScheduleInternal=1000\n")
				permitted(t, b.createWithAttributes("A", attributes))
				var sent sentToA
				sent.add(b, 3)
				between := wall.Millis()
				if sent.add(b, 2); archived {
					b.rollAndExpire()
				}
				b.createGroup("g", nil)
				b.commit("g", "A", 0, 1)
				require.Equal(t, insight.Loss{Messages: 3, Unread: map[string]int64{"g": 2}},
					b.loss(insight.LossHeader{Topic: "A", Before: between}))
				permitted(t, b.purge("A", between))
				permitted(t, b.purge("A", 1))
				sent.requireFrom(b, 3)
				require.Equal(t, codec.RespPullRetryImmediately, b.do(pullRequest("g", "A", 0, 1, 0)).Code)
				require.Equal(t, float64(between)/1000, b.metric("skylark_topic_purged_before_timestamp_seconds"))
				b = b.powerCut(1)
				sent.requireFrom(b, 3)
				require.Equal(t, []string{"m3", "m4"}, bodies(t, b.popAs("g", "A")))

				sent.add(b, 1)
				permitted(t, b.purge("A", everything))
				sent.requireFrom(b, 6)
				elapse(3 * time.Second)
				segments, _ := b.o.FS.List(b.s.dir + "/compacted/A/0")
				require.Empty(t, segments)
				b = b.later(wall, -time.Hour)
				sent.add(b, 1)
				sent.requireFrom(b, 6)

				b.removeTopic("A")
				permitted(t, b.createWithAttributes("A", attributes))
				sent = nil
				sent.add(b, 2)
				sent.requireFrom(b.kill(), 0)
			})
		})
	}
	f("files", "", "", false)
	f("key-value", "storeType=defaultRocksDB\n", "", false)
	f("batch", "", "+queue.type=BatchCQ", false)
	f("compacted", "", "+cleanup.policy=COMPACTION", true)
	f("retained", "", "+reserve.time=100", true)
	f("retained batch", "", "+reserve.time=100,+queue.type=BatchCQ", true)
	f("tiered", tieredConf, "", true)
}

func TestPurgeSurvivesLostFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := startWaiting(t, "")
		permitted(t, b.createWithAttributes("A", ""))
		var sent sentToA
		sent.add(b, 2)
		require.NoError(t, b.store.Flush())
		disk, file := b.s.fs.(*vfs.MemFS), b.s.dir+"/config/topicHorizons"
		shorter := disk.KillClone()
		sent.add(b, 8)
		permitted(t, b.purge("A", everything))
		b.stop()
		marks, err := vfs.ReadFile(disk, file)
		require.NoError(t, err)
		require.NoError(t, disk.Rename(b.s.dir+"/consumequeue", "/lost"))
		require.NoError(t, disk.Corrupt(file, 20, 1, func(b []byte) { b[0] ^= 1 }))
		b = start(t, b.s)
		sent.requireFrom(b, 10)

		// The mark now lies beyond the log, in time and in place.
		require.NoError(t, vfs.WriteFileAtomic(shorter, file, marks, false))
		b.s.fs, sent = shorter, sent[:2]
		b = b.later(wall, -time.Hour)
		sent.add(b, 3)
		sent.requireFrom(b.restart(), 2)
	})
}

func TestPurgeReachesMessagesInFlight(t *testing.T) {
	for _, topicName := range []string{"A", "a_b"} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := startWaiting(t, "")
			permitted(t, b.createWithAttributes(topicName, ""))
			retried := offsetOf(t, b.mustSend(topicName, 0, "", "retried"))
			other := offsetOf(t, b.mustSend("T", 0, "", "other"))
			elapse(time.Second)
			require.Len(t, b.popN(topicName, 1, 5*time.Second), 1)
			b.sendN(topicName, 0, 2)
			held := b.popN(topicName, 2, 30*time.Second)
			permitted(t, b.sendBack("puller", retried, 1, nil))
			elapse(15 * time.Second)
			require.EqualValues(t, 1, b.store.MaxOffset(codec.PopRetryTopicV1(topicName, "g"), 0))
			require.Len(t, b.pullFromZero("%RETRY%puller"), 1)
			permitted(t, b.sendBack("puller", retried, 1, nil))
			permitted(t, b.sendBack("puller", other, 1, nil))
			require.EqualValues(t, 2, b.loss(insight.LossHeader{Topic: topicName, Before: everything}).Unread["g"])

			permitted(t, b.purge(topicName, everything))
			require.Empty(t, b.popN(topicName, 32, time.Minute))
			require.Zero(t, b.lagOf("g"))
			b.mustAck(held[0])
			permitted(t, b.sendBack("puller", retried, 1, nil))
			elapse(30 * time.Second)
			require.Empty(t, b.popN(topicName, 32, time.Minute))
			require.Equal(t, []string{"other"}, b.pullFromZero("%RETRY%puller"))
		})
	}
}

// The retries of both messages are younger than the cut-off, and lie in the opposite order.
func TestRetryIsAsOldAsItsMessage(t *testing.T) {
	for _, byAge := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b, wall := startWaiting(t, "")
			b = b.later(wall, -2*time.Hour)
			permitted(t, b.createWithAttributes("A", ""))
			old := offsetOf(t, b.mustSend("A", 0, "", "old"))
			b = b.later(wall, 2*time.Hour)
			between, young := wall.Millis(), offsetOf(t, b.mustSend("A", 0, "", "young"))
			permitted(t, b.sendBack("puller", young, 1, nil))
			permitted(t, b.sendBack("puller", old, 1, nil))
			for elapse(time.Second); b.store.MaxOffset(codec.PopRetryTopicV1("A", "g"), 0) < 4; elapse(10 * time.Second) {
				require.Len(t, b.popN("A", 2, 5*time.Second), 2)
			}
			for _, retry := range records(t, b.do(pullRequest("puller", "%RETRY%puller", 0, 0, 0)).Body) {
				permitted(t, b.sendBack("puller", retry.PhyOffset, 1, nil))
			}
			if byAge {
				permitted(t, b.createWithAttributes("A", "+reserve.time=1"))
			} else {
				permitted(t, b.purge("A", between))
			}
			elapse(3 * time.Second)
			require.Equal(t, []string{"young", "young"}, b.pullFromZero("%RETRY%puller"))
			require.Equal(t, []string{"young"}, popTexts(b.popN("A", 32, time.Minute)))
		})
	}
}

func TestPurgeSparesOtherRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := startWaiting(t, "timerWheelEnable=false\n")
		permitted(t, b.createWithAttributes("A", ""))
		first := func(name string) codec.Record {
			elapse(3 * time.Second)
			return records(t, b.do(pullRequest("puller", name, 0, 0, 0)).Body)[0]
		}
		permitted(t, b.sendBack("puller", offsetOf(t, b.mustSend("A", 0, "", "dead")), 1, nil))
		retry := first("%RETRY%puller")
		permitted(t, b.sendBack("puller", retry.PhyOffset, -1, nil))
		permitted(t, b.purge("A", everything))
		permitted(t, b.sendBack("puller", first("%DLQ%puller").PhyOffset, 1,
			func(h *codec.ConsumerSendMsgBackRequestHeader) { h.MaxReconsumeTimes = new(int32(math.MaxInt32)) }))
		b.mustSend("%RETRY%puller", 0, string(retry.Properties), "with copied properties")
		elapse(3 * time.Second)
		b = b.later(wall, -1000*time.Hour)
		permitted(t, b.sendBack("puller", offsetOf(t, b.mustSend("A", 0, "", "earlier by the clock")), 1, nil))
		elapse(3 * time.Second)
		require.ElementsMatch(t, []string{"dead", "with copied properties", "earlier by the clock"},
			b.pullFromZero("%RETRY%puller"))
	})
}

func TestPurgeReachesLightQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := startWaiting(t, "enableLmq=true\nenableMultiDispatch=true\n")
		permitted(t, b.createWithAttributes("A", ""))
		permitted(t, b.createWithAttributes("L", "+message.type=LITE"))
		for i, name := range strings.Split("ATATA", "") {
			b.mustSend(name, 0, "INNER_MULTI_DISPATCH\x01%LMQ%x", fmt.Sprint(name, i))
			b.mustSend("L", 0, codec.PropLiteTopic+"\x01room", "old")
		}
		elapse(time.Second)
		permitted(t, b.purge("A", everything))
		permitted(t, b.purge("L", everything))
		b.mustSend("L", 0, codec.PropLiteTopic+"\x01room", "new")
		elapse(time.Second)
		require.Equal(t, []string{"T1", "T3"}, b.pullFromZero("%LMQ%x"))
		require.Equal(t, []string{"new"}, b.pullFromZero(codec.LiteQueue("L", "room")))
		require.EqualValues(t, 5, b.store.MinOffset(codec.LiteQueue("L", "room"), 0))
		for name, why := range map[string]string{"%LMQ%x": "light queue", codec.ScheduleTopic: "belongs to the broker",
			codec.StateTopic: "belongs to the broker", "missing": "not exist"} {
			require.Contains(t, b.purge(name, everything).Remark, why)
		}
		require.Contains(t, b.purge("A", -1).Remark, "before is -1")
	})
}

func TestShortRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := startWaiting(t, "")
		permitted(t, b.createWithAttributes("A", "+reserve.time=3"))
		require.EqualValues(t, 3*3600, b.metric("skylark_topic_retention_seconds"))
		var sent sentToA
		for range 3 {
			sent.add(b, 2)
			b = b.later(wall, time.Hour-2*time.Second)
		}
		sent.requireFrom(b, 0)
		elapse(11 * time.Second)
		sent.requireFrom(b, 2)

		wall.Step(100 * time.Hour)
		elapse(6 * time.Second)
		sent.requireFrom(b, 2)
		wall.Step(-100 * time.Hour)

		loss := b.loss(insight.LossHeader{Topic: "A", ReserveHours: new(int64(2))})
		require.True(t, loss.Shorter)
		require.EqualValues(t, 2, loss.Messages)
		permitted(t, b.createWithAttributes("A", "+reserve.time=2"))
		sent.requireFrom(b, 4)
		require.Zero(t, b.loss(insight.LossHeader{Topic: "A", ReserveHours: new(int64(0))}))
		permitted(t, b.createWithAttributes("A", "-reserve.time"))
		sent.requireFrom(b, 4)
		sent.requireFrom(b.later(wall, 10*time.Hour), 4)
	})
}

func TestLongRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := startWaiting(t, expiringConf+"compactionScheduleInternal=1000\nfileReservedTime=10\nenableCompaction=false\n")
		permitted(t, b.createWithAttributes("A", "+reserve.time=20"))
		var sent sentToA
		requireFrom := func(first int) {
			elapse(3 * time.Second)
			sent.requireFrom(b, first)
			segments, _ := b.o.FS.List(b.s.dir + "/compacted/A/0")
			require.Len(t, segments, (len(sent)-first)/2)
		}
		for range 3 {
			sent.add(b, 2)
			b.rollAndExpire()
			requireFrom(0)
			b = b.later(wall, 8*time.Hour)
		}
		requireFrom(2)
		require.EqualValues(t, 2, b.loss(insight.LossHeader{Topic: "A", ReserveHours: new(int64(0))}).Messages)
		permitted(t, b.createWithAttributes("A", "-reserve.time"))
		requireFrom(4)
		b = b.later(wall, 3*time.Hour)
		requireFrom(6)
	})
}

func TestInheritedReserveTimeHidesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := startWaiting(t, tieredConf)
		c := b.topics.Get("T").Config
		c.TopicName, c.Attributes = "A", map[string]string{"reserve.time": "1"}
		require.NoError(t, b.topics.Update(c))
		var sent sentToA
		sent.add(b, 2)
		b = b.later(wall, 5*time.Hour)
		permitted(t, b.createWithAttributes("A", "+reserve.time=1"))
		c.Perm = 99
		require.Error(t, b.manage.UpdateTopic(c, "+reserve.time=2"))
		elapse(6 * time.Second)
		sent.requireFrom(b, 0)
		require.EqualValues(t, 2, b.loss(insight.LossHeader{Topic: "A", ReserveHours: new(int64(2))}).Messages)
		permitted(t, b.createWithAttributes("A", "+reserve.time=2"))
		sent.requireFrom(b, 2)
	})
}

func TestPurgeNeedsTheRightToDelete(t *testing.T) {
	b := startBroker(t, aclConf)
	permitted(t, b.createWithAttributes("A", "+reserve.time=5"))
	user, owner := b.addUser("reader", "Topic:A Pub,Sub,Get,Update", "Topic:B Delete"), b.addUser("keeper", "Topic:A Delete")
	permitted(t, user.call(codec.ReqPreviewLoss, &insight.LossHeader{Topic: "A"}, nil))
	forbidden(t, owner.call(codec.ReqPreviewLoss, &insight.LossHeader{Topic: "A"}, nil))
	forbidden(t, user.purge("A", 7))
	permitted(t, owner.purge("A", 7))
	audit := string(b.call(codec.ReqGetAuditLog, nil, nil).Body)
	require.Regexp(t, `keeper[^}]*SKYLARK_PURGE_TOPIC[^}]*Topic:A before=7`, audit)
	require.Contains(t, audit, "Topic:A +reserve.time=5")
}

func TestPurgeOverGRPC(t *testing.T) {
	b := startGRPC(t, "")
	c := b.sdk(inGroupG)
	c.send("in flight", nil)
	held := c.receive(1, nil)[0]
	c.send("unread", nil)
	permitted(t, b.purge("T", everything))
	c.hide(held, time.Minute)
	c.send("new", nil)
	require.Equal(t, "new", string(c.receive(1, nil)[0].Body))
}

func TestSlaveKeepsAPurge(t *testing.T) {
	m := startReplica(t, "")
	permitted(t, m.createWithAttributes("A", ""))
	m.mustSend("A", 0, "", "old")
	permitted(t, m.purge("A", everything)) // before the master writes state records
	m.mustSend("A", 0, "", "new")
	s := startSlaveOf(t, m, "")
	m.awaitCopy(s)
	s.eventually(func() bool { return s.store.MinOffset("A", 0) == 1 })
	s.stop()
	require.Equal(t, []string{"new"}, start(t, setup{dir: s.s.dir}).pullFromZero("A"))
}

// A start lets store times go back with the clock.
func TestPurgeWithWrongClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := startWaiting(t, "timerWheelEnable=false\n")
		permitted(t, b.createWithAttributes("A", ""))
		var sent sentToA
		sent.add(b, 2)
		b = b.later(wall, -1000*time.Hour)
		sent.add(b, 1)
		require.EqualValues(t, 3, b.loss(insight.LossHeader{Topic: "A", Before: everything}).Messages)
		permitted(t, b.purge("A", everything))
		b = b.later(wall, -1000*time.Hour)
		require.Empty(t, b.pullFromZero("A"))
		sent.add(b, 1)
		between := wall.Millis()
		sent.add(b, 1)
		require.Equal(t, []string{"m3", "m4"}, b.pullFromZero("A"))
		permitted(t, b.purge("A", between))
		require.Equal(t, []string{"m4"}, b.pullFromZero("A"))
	})
}

func TestCutOfTheLogLowersAPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := startWaiting(t, "")
		permitted(t, b.createWithAttributes("A", ""))
		var sent sentToA
		sent.add(b, 6)
		permitted(t, b.purge("A", everything))
		b.store.Follow()
		require.NoError(t, b.store.TruncateLog(sent[2]))
		require.NoError(t, b.store.Lead())
		sent = sent[:2]
		sent.add(b, 6)
		require.Len(t, b.pullFromZero("A"), 6)
		sent.requireFrom(b.kill(), 2)
	})
}

// Store times stand still after a step back, so they cannot tell these messages apart.
func TestPurgeKeepsWhatCameAfterItsPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := startWaiting(t, "")
		permitted(t, b.createWithAttributes("A", ""))
		var sent sentToA
		sent.add(b, 2)
		wall.Step(-time.Minute)
		plan, err := b.manage.PreviewLoss(&insight.LossHeader{Topic: "A", Before: everything})
		require.NoError(t, err)
		sent.add(b, 2)
		require.NoError(t, b.manage.PurgeTopic(&insight.PurgeHeader{Topic: "A", Before: plan.Before, All: plan.All}))
		sent.requireFrom(b, 2)
	})
}

func TestOrderlyPopGoesOnAfterAPurge(t *testing.T) {
	for _, ack := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := startWaiting(t, "")
			b.sendN("T", 0, 4)
			held, _ := popAnswer(t, b.do(popRequest("T", 0, 2, 10*time.Second, 0,
				func(h *codec.PopMessageRequestHeader) { h.Order = true })))
			require.Len(t, held, 2)
			permitted(t, b.purge("T", everything))
			b.mustSend("T", 0, "", "new")
			if ack {
				b.mustAck(held[0])
				b.mustAck(held[1])
			} else {
				b = b.restart()
				elapse(10 * time.Second)
			}
			elapse(time.Second)
			got := b.popOrdered("second", 8)
			require.Equal(t, []string{"new"}, popTexts(got))
			b.mustAck(got[0])
			require.Zero(t, b.lagOf("g"))
		})
	}
}

func TestPurgeOfAStaticTopic(t *testing.T) {
	c := newStaticCluster(t, "")
	c.send(c.a, "a")
	c.beginMove(c.a, c.b)
	c.place(c.b, 100)
	c.send(c.b, "b")
	c.b.waitQueue("T", 2, 1)
	permitted(t, c.a.purge("T", everything))
	require.Equal(t, []string{"100:b"}, c.read(c.b, 0))
	permitted(t, c.b.purge("T", everything))
	c.send(c.b, "c")
	c.b.waitQueue("T", 2, 2)
	require.Equal(t, []string{"101:c"}, c.read(c.b, 0))
}

// Each topic has three unread messages that are 5 hours old, in three log files. The log keeps them for 72 hours.
func TestForecastsFollowReserveTime(t *testing.T) {
	f := func(hours string, inherited bool, cause string, lostBySize, lostByAge int64) {
		t.Run(fmt.Sprint(hours, " inherited=", inherited), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, wall := startWaiting(t, "cleanResourceInterval=1000\ncompactionScheduleInternal=1000\n")
				c := b.topics.Get("T").Config
				if c.TopicName, c.Attributes = "A", map[string]string{"reserve.time": hours}; inherited {
					require.NoError(t, b.topics.Update(c))
				} else {
					permitted(t, b.createWithAttributes("A", "+reserve.time="+hours))
				}
				b.fillFiles("A", 3)
				b.fillFiles("T", 2)
				b.placeGroup("g", "A", 0)
				b = b.later(wall, 5*time.Hour)
				expiry := func() (e insight.Expiry) {
					b.manage.EachQueue("g", nil, func(q insight.Queue) { e = cmp.Or(e, b.manage.Expiries()(q)) })
					return e
				}
				require.Equal(t, cause, expiry().Cause)
				require.Equal(t, hours == "6" && !inherited, expiry().Soon)
				require.Equal(t, lostBySize, b.previewLimit(2<<16).Unread)
				p, err := b.manage.PreviewRetention(&insight.RetentionHeader{Hours: 2, MaxBytes: 2 << 16})
				require.NoError(t, err)
				require.Equal(t, lostByAge, p.Unread)

				permitted(t, b.updateConfig("fileReservedTime=2\n"+twoFilesConf))
				elapse(5 * time.Second)
				require.Equal(t, 3, b.firstLogFile())
				if require.Len(t, b.pullFromZero("A"), int(3-lostByAge)); lostByAge == 0 {
					require.Equal(t, "reserve.time", expiry().Cause)
					require.Greater(t, b.metric("skylark_topic_archive_bytes topic=A"), float64(0))
				}
				b.fillFiles("A", 2)
				permitted(t, b.purge("A", everything))
				require.Zero(t, expiry())
				require.Zero(t, b.previewLimit(1).Unread)
				elapse(5 * time.Second)
				use, err := b.manage.TopicUsage([]string{"A"})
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
	m := startReplica(t, conf+expiringConf)
	permitted(t, m.createWithAttributes("A", "+reserve.time=100"))
	permitted(t, m.createWithAttributes("B", "+reserve.time=100"))
	m.mustSend("A", 0, "", "archived")
	m.rollAndExpire()
	permitted(t, m.updateConfig("fileReservedTime=200"))
	m.mustSend("A", 0, "", "logged")
	m.mustSend("B", 0, "", "logged")
	s := startSlaveOf(t, m, conf+"fileReservedTime=200\n")
	m.awaitCopy(s)
	s.waitQueue("A", 0, 2)
	s.eventually(func() bool { return s.cluster.Ready() == nil })
	s.stop()
	promoted := start(t, setup{conf: conf, dir: s.s.dir})
	require.DirExists(t, s.s.dir+"/compacted/A")
	require.NoDirExists(t, s.s.dir+"/compacted/B")
	promoted.eventually(func() bool { return strings.Join(promoted.pullFromZero("A"), " ") == "archived logged" })
}
