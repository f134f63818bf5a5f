package storage_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
)

func TestArchivedMessagesAreRetried(t *testing.T) {
	f := func(conf, attributes string, want ...string) {
		synctest.Test(t, func(t *testing.T) {
			b, _ := StartWaiting(t, ExpiringConf+conf)
			require.Zero(t, b.CreateWithAttributes("A", attributes).Code)
			for _, m := range []string{"a1", "b1", "a2", "c1", "a3"} {
				b.MustSend("A", 0, "KEYS\x01"+m[:1]+"\x02TAGS\x01"+m[:1], m)
			}
			b.RollAndExpire()
			Elapse(time.Second)
			answer := b.Do(PullRequest("g", "A", 0, 0, 0))
			require.Equal(t, want, Bodies(t, answer))
			require.Equal(t, []string{"a3"}, Bodies(t, b.Call(codec.ReqSearchMessages,
				&insight.SearchHeader{Topic: "A", To: 5, Limit: 9, Contains: "3"}, nil)))
			require.Equal(t, []string{"c1"}, Bodies(t, b.Do(PullWith("g", "A", 0, 0, func(h *codec.PullMessageHeader) {
				h.Subscription = []byte("c")
			}))))
			require.Zero(t, b.SendBack("g", Records(t, answer.Body)[1].PhyOffset, 1, nil).Code)
			b.MustAck(b.PopN("A", 32, 5*time.Second)[0])
			Elapse(20 * time.Second)
			require.Equal(t, want[1:], Bodies(t, b.PopAs("g", "A")))
			require.Equal(t, want[1:2], Bodies(t, b.Do(PullRequest("g", "%RETRY%g", 0, 0, 0))))
		})
	}
	f(TieredConf, "", "a1", "b1", "a2", "c1", "a3")
	f(TieredConf, "+queue.type=BatchCQ", "a1", "b1", "a2", "c1", "a3")
	f("", "+cleanup.policy=COMPACTION", "b1", "c1", "a3")
	f(TieredConf, "+cleanup.policy=COMPACTION", "b1", "c1", "a3")
}

func TestTierRetentionPerTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := StartWaiting(t, ExpiringConf+TieredConf+"tieredStoreDeleteFileInterval=1000\ntieredStoreFileReservedTime=2\n"+
			"timerWheelEnable=false\n")
		require.Contains(t, b.CreateWithAttributes("A", "+reserve.time=1h").Remark, "want hours")
		hours := []string{"1", "-1", "876000"}
		for _, h := range hours {
			require.Zero(t, b.CreateWithAttributes("A"+h, "+reserve.time="+h).Code)
			b.MustSend("A"+h, 0, "", "m")
		}
		b.RollAndExpire()
		for expired := range hours {
			wall.Step(61 * time.Minute) // it counts after the restart only
			Elapse(3 * time.Second)
			for i, h := range hours {
				require.Equal(t, i < expired, b.Store().MinOffset("A"+h, 0) == 1, "%s after %d", h, expired)
			}
			b = b.Restart()
		}
	})
}

func TestExpiredObjectsStayInTheTierWhileDeletionIsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := StartWaiting(t, ExpiringConf+TieredConf+"tieredStoreDeleteFileInterval=1000\ntieredStoreFileReservedTime=2\n"+
			"tieredStoreDeleteFileEnable=false\ntimerWheelEnable=false\n")
		c := b.Options.Config.Broker()
		objects := func() []string {
			Elapse(3 * time.Second)
			names, _ := b.Options.FS.List(fmt.Sprintf("/tier/skylark/%s/%s/A/0", c.BrokerClusterName, c.BrokerName))
			return names
		}
		Permitted(t, b.CreateWithAttributes("A", ""))
		b.MustSend("A", 0, "", "m")
		b.RollAndExpire()
		b = later(b, wall, 3*time.Hour)
		require.Len(t, objects(), 1)
		require.Equal(t, []string{"m"}, b.PullFromZero("A"))
		Permitted(t, b.UpdateConfig("tieredStoreDeleteFileEnable=true\n"))
		require.Empty(t, objects())
	})
}

func TestNewSlaveGetsCompactedTopics(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	m := StartReplica(t, conf+ExpiringConf)
	require.Zero(t, m.CreateWithAttributes("A", "+cleanup.policy=COMPACTION").Code)
	m.MustSend("A", 0, "KEYS\x01a", "a")
	m.MustSend("A", 0, "KEYS\x01b", "b")
	m.RollAndExpire()
	s := StartSlaveOf(t, m, conf)
	m.AwaitCopy(s)
	s.WaitQueue("A", 0, 2)
	s.Eventually(func() bool { return s.Cluster.Ready() == nil })
	s.Stop()
	promoted := Start(t, Setup{Conf: conf, Dir: s.Setup.Dir})
	promoted.WaitQueue("A", 0, 2)
	promoted.MustSend("A", 0, "KEYS\x01c", "c")
	promoted = promoted.Restart()
	promoted.Eventually(func() bool { return len(Bodies(t, promoted.Do(PullRequest("g", "A", 0, 0, 0)))) == 2 })
	require.Equal(t, []string{"c"}, Bodies(t, promoted.Do(PullRequest("g", "A", 0, 2, 0))))
}

func TestFailingTierShowsInMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, ExpiringConf+TieredConf)
		b.RollAndExpire()
		b.RollAndExpire()
		require.Zero(t, b.Metric("skylark_archive_failing"))
		require.Positive(t, b.Metric("skylark_archive_bytes"))
		b.Setup.Conf = strings.Replace(b.Setup.Conf, "=/tier", "=/not-mounted", 1)
		require.EqualValues(t, 1, b.Restart().Metric("skylark_archive_failing"))
	})
}

func TestSlaveImportsWhatLiesBeforeTheLogOfAnOldMaster(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	old := &OldMaster{Java: true}
	old.Refusal.Store(codec.RespRequestCodeNotSupported)
	m := Start(t, old.Setup(conf+ExpiringConf+"timerWheelEnable=false\n"))
	for name, attributes := range map[string]string{"A": "+cleanup.policy=COMPACTION", "B": "+reserve.time=100", "C": ""} {
		Permitted(t, m.CreateWithAttributes(name, attributes))
		m.MustSend(name, 0, "KEYS\x01a", "a")
		m.MustSend(name, 0, "KEYS\x01b", "b")
	}
	m.RollAndExpire()
	s := StartSlaveOf(t, m, conf)
	m.AwaitCopy(s)
	s.Eventually(func() bool { return s.Cluster.Ready() == nil })
	require.EqualValues(t, 1, s.Metric("skylark_replica_complete"))
	s.Stop()
	promoted := Start(t, Setup{Conf: conf, Dir: s.Setup.Dir})
	require.Equal(t, []string{"a", "b"}, promoted.PullFromZero("A"))
	require.Equal(t, []string{"a", "b"}, promoted.PullFromZero("B"))
	require.EqualValues(t, 2, promoted.Store().NextOffset("C", 0))
}

func TestSlaveFillsItsHolesFromAnOldMasterBeforeItIsReady(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	for _, refusal := range []int32{codec.RespRequestCodeNotSupported, codec.RespNoPermission} {
		old := &OldMaster{Java: true}
		old.Refusal.Store(refusal)
		m := Start(t, old.Setup(conf+ExpiringConf))
		Permitted(t, m.CreateWithAttributes("A", "+reserve.time=100"))
		m.MustSend("A", 0, "", "a")
		m.RollAndExpire()
		s := StartSlaveOf(t, m, conf+"archiveCopyBytesPerSecond=500\n")
		m.AwaitCopy(s)
		s.Eventually(func() bool { return s.Cluster.Ready() == nil })
		require.NoError(t, s.Options.FS.Remove(s.SegmentFiles()[0]))
		require.NoError(t, m.Topics.Update(body.TopicConfig{TopicName: "WriteOnly", Perm: codec.PermWrite, ReadQueueNums: 1,
			WriteQueueNums: 1, Attributes: map[string]string{"reserve.time": "100"}}))
		require.NoError(t, s.Cluster.CopyTables())
		s = s.Restart()
		s.Cluster.MasterFound(m.Addr().String(), m.HAAddr().String())
		s.Eventually(func() bool { return s.Cluster.Ready() == nil })
		require.Len(t, s.SegmentFiles(), 1)
	}
}

func TestSlaveStopsAtAHoleThatAnOldMasterDoesNotLetItFill(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	old := &OldMaster{Java: true}
	old.Refusal.Store(codec.RespRequestCodeNotSupported)
	m := Start(t, old.Setup(conf+ExpiringConf))
	Permitted(t, m.CreateWithAttributes("A", "+reserve.time=100"))
	m.MustSend("A", 0, "", "a")
	m.RollAndExpire()
	s := StartSlaveOf(t, m, conf)
	m.AwaitCopy(s)
	s.Eventually(func() bool { return s.Cluster.Ready() == nil })
	require.NoError(t, s.Options.FS.Remove(s.SegmentFiles()[0]))
	writeOnly := m.Topics.Get("A").Config
	writeOnly.Perm = codec.PermWrite
	require.NoError(t, m.Topics.Update(writeOnly))
	s = s.Restart()
	s.Cluster.MasterFound(m.Addr().String(), m.HAAddr().String())
	s.Eventually(func() bool { return s.Cluster.Ready() == nil })
	require.Zero(t, s.Store().MinOffset("A", 0), "no consumer is sent past the message")
}

func TestSlaveImportsWhatAnOldMasterArchivedBeforeItHadATier(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	m := Start(t, Setup{Conf: conf + ExpiringConf})
	Permitted(t, m.CreateWithAttributes("A", "+reserve.time=100"))
	m.MustSend("A", 0, "", "local")
	m.RollAndExpire()
	m.Stop()
	old, withTier := &OldMaster{Java: true}, conf+strings.Replace(TieredConf, "=/tier", "="+t.TempDir(), 1)
	old.Refusal.Store(codec.RespRequestCodeNotSupported)
	later := old.Setup(withTier + ExpiringConf)
	later.Dir = m.Setup.Dir
	m = Start(t, later)
	m.MustSend("A", 0, "", "tiered")
	m.RollAndExpire()
	s := StartSlaveOf(t, m, withTier)
	m.AwaitCopy(s)
	s.Eventually(func() bool { return s.Cluster.Ready() == nil })
	s.Stop()
	require.Len(t, s.SegmentFiles(), 1)
	require.Contains(t, s.SegmentFiles()[0], fmt.Sprintf("/%020d-%020d-", 0, 1), "what the tier has is not copied")
	require.Equal(t, []string{"local", "tiered"}, Start(t, Setup{Conf: withTier, Dir: s.Setup.Dir}).PullFromZero("A"))
}

func TestExpiredMessageIsNoDenial(t *testing.T) {
	b := StartBroker(t, ACLConf+ExpiringConf+"mappedFileSizeCommitLog=65536\n")
	at, user := LogOffset(t, b.MustSend("T", 0, "", "m")), b.AddUser("reader", "Topic:T Sub", "Group:g Sub")
	b.RollAndExpire()
	denials := func() int {
		return strings.Count(string(b.Call(codec.ReqGetAuditLog, nil, nil).Body), "CONSUMER_SEND_MSG_BACK")
	}
	require.Equal(t, protocol.Expired, protocol.CauseOf(user.SendBack("g", at, -1, nil)))
	require.Zero(t, denials())
	Forbidden(t, user.SendBack("other", at, -1, nil))
	require.Equal(t, 1, denials())
}
