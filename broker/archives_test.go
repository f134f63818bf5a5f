package broker

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/shared/insight"
)

const (
	expiringConf = "deleteCommitLogFilesInterval=1\n"
	tieredConf   = "messageStorePlugIn=" + config.TieredPlugIn + "\ntieredStoreFilePath=/tier\n"
)

func (b *testBroker) createWithAttributes(topicName, attributes string) *codec.Command {
	return b.call(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: topicName, DefaultTopic: "TBW102",
		ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6, TopicFilterType: "SINGLE_TAG", Attributes: attributes}, nil)
}

// rollAndExpire deletes the log files that hold what was sent.
func (b *testBroker) rollAndExpire() {
	end := b.store.MaxPhyOffset()
	for range 2 {
		b.mustSend("T", 0, "", strings.Repeat("x", 40000))
	}
	require.NoError(b.t, b.store.Flush())
	for at := b.store.MinPhyOffset(); at < end; at += 65536 {
		require.NoError(b.t, b.o.FS.Chtimes(fmt.Sprintf("%s/commitlog/%020d", b.s.dir, at), time.Unix(1, 0)))
	}
	b.eventually(func() bool {
		b.store.DeleteExpiredFiles()
		return b.store.MinPhyOffset() >= end
	})
}

func TestArchivedMessagesAreRetried(t *testing.T) {
	f := func(conf, attributes string, want ...string) {
		synctest.Test(t, func(t *testing.T) {
			b, _ := startWaiting(t, expiringConf+conf)
			require.Zero(t, b.createWithAttributes("A", attributes).Code)
			for _, m := range []string{"a1", "b1", "a2", "c1", "a3"} {
				b.mustSend("A", 0, "KEYS\x01"+m[:1]+"\x02TAGS\x01"+m[:1], m)
			}
			b.rollAndExpire()
			elapse(time.Second)
			answer := b.do(pullRequest("g", "A", 0, 0, 0))
			require.Equal(t, want, bodies(t, answer))
			require.Equal(t, []string{"a3"}, bodies(t, b.call(codec.ReqSearchMessages,
				&insight.SearchHeader{Topic: "A", To: 5, Limit: 9, Contains: "3"}, nil)))
			require.Equal(t, []string{"c1"}, bodies(t, b.do(pullWith("g", "A", 0, 0, func(h *codec.PullMessageHeader) {
				h.Subscription = []byte("c")
			}))))
			require.Zero(t, b.sendBack("g", records(t, answer.Body)[1].PhyOffset, 1, nil).Code)
			b.mustAck(b.popN("A", 32, 5*time.Second)[0])
			elapse(20 * time.Second)
			require.Equal(t, want[1:], bodies(t, b.popAs("g", "A")))
			require.Equal(t, want[1:2], bodies(t, b.do(pullRequest("g", "%RETRY%g", 0, 0, 0))))
		})
	}
	f(tieredConf, "", "a1", "b1", "a2", "c1", "a3")
	f(tieredConf, "+queue.type=BatchCQ", "a1", "b1", "a2", "c1", "a3")
	f("", "+cleanup.policy=COMPACTION", "b1", "c1", "a3")
	f(tieredConf, "+cleanup.policy=COMPACTION", "b1", "c1", "a3")
}

func TestTierRetentionPerTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, wall := startWaiting(t, expiringConf+tieredConf+"tieredStoreDeleteFileInterval=1000\ntieredStoreFileReservedTime=2\n"+
			"timerWheelEnable=false\n")
		require.Contains(t, b.createWithAttributes("A", "+reserve.time=1h").Remark, "want hours")
		hours := []string{"1", "-1", "876000"}
		for _, h := range hours {
			require.Zero(t, b.createWithAttributes("A"+h, "+reserve.time="+h).Code)
			b.mustSend("A"+h, 0, "", "m")
		}
		b.rollAndExpire()
		for expired := range hours {
			wall.Step(61 * time.Minute) // it counts after the restart only
			elapse(3 * time.Second)
			for i, h := range hours {
				require.Equal(t, i < expired, b.store.MinOffset("A"+h, 0) == 1, "%s after %d", h, expired)
			}
			b = b.restart()
		}
	})
}

func TestNewSlaveGetsCompactedTopics(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	m := startReplica(t, conf+expiringConf)
	require.Zero(t, m.createWithAttributes("A", "+cleanup.policy=COMPACTION").Code)
	m.mustSend("A", 0, "KEYS\x01a", "a")
	m.mustSend("A", 0, "KEYS\x01b", "b")
	m.rollAndExpire()
	s := startSlaveOf(t, m, conf)
	m.awaitCopy(s)
	s.waitQueue("A", 0, 2)
	s.eventually(func() bool { return s.cluster.Ready() == nil })
	s.stop()
	promoted := start(t, setup{conf: conf, dir: s.s.dir})
	promoted.waitQueue("A", 0, 2)
	promoted.mustSend("A", 0, "KEYS\x01c", "c")
	promoted = promoted.restart()
	promoted.eventually(func() bool { return len(bodies(t, promoted.do(pullRequest("g", "A", 0, 0, 0)))) == 2 })
	require.Equal(t, []string{"c"}, bodies(t, promoted.do(pullRequest("g", "A", 0, 2, 0))))
}

func TestFailingTierShowsInMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := startWaiting(t, expiringConf+tieredConf)
		b.rollAndExpire()
		b.rollAndExpire()
		require.Zero(t, b.metric("skylark_archive_failing"))
		require.Positive(t, b.metric("skylark_archive_bytes"))
		b.s.conf = strings.Replace(b.s.conf, "=/tier", "=/not-mounted", 1)
		require.EqualValues(t, 1, b.restart().metric("skylark_archive_failing"))
	})
}

func TestSlaveImportsWhatLiesBeforeTheLogOfAnOldMaster(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	old := &oldMaster{java: true}
	old.refusal.Store(codec.RespRequestCodeNotSupported)
	m := start(t, old.setup(conf+expiringConf+"timerWheelEnable=false\n"))
	for name, attributes := range map[string]string{"A": "+cleanup.policy=COMPACTION", "B": "+reserve.time=100", "C": ""} {
		permitted(t, m.createWithAttributes(name, attributes))
		m.mustSend(name, 0, "KEYS\x01a", "a")
		m.mustSend(name, 0, "KEYS\x01b", "b")
	}
	m.rollAndExpire()
	s := startSlaveOf(t, m, conf)
	m.awaitCopy(s)
	s.eventually(func() bool { return s.cluster.Ready() == nil })
	require.EqualValues(t, 1, s.metric("skylark_replica_complete"))
	s.stop()
	promoted := start(t, setup{conf: conf, dir: s.s.dir})
	require.Equal(t, []string{"a", "b"}, promoted.pullFromZero("A"))
	require.Equal(t, []string{"a", "b"}, promoted.pullFromZero("B"))
	require.EqualValues(t, 2, promoted.store.NextOffset("C", 0))
}

func TestSlaveFillsItsHolesFromAnOldMasterBeforeItIsReady(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	for _, refusal := range []int32{codec.RespRequestCodeNotSupported, codec.RespNoPermission} {
		old := &oldMaster{java: true}
		old.refusal.Store(refusal)
		m := start(t, old.setup(conf+expiringConf))
		permitted(t, m.createWithAttributes("A", "+reserve.time=100"))
		m.mustSend("A", 0, "", "a")
		m.rollAndExpire()
		s := startSlaveOf(t, m, conf+"archiveCopyBytesPerSecond=500\n")
		m.awaitCopy(s)
		s.eventually(func() bool { return s.cluster.Ready() == nil })
		require.NoError(t, s.o.FS.Remove(s.segmentFiles()[0]))
		require.NoError(t, m.topics.Update(body.TopicConfig{TopicName: "WriteOnly", Perm: codec.PermWrite, ReadQueueNums: 1,
			WriteQueueNums: 1, Attributes: map[string]string{"reserve.time": "100"}}))
		require.NoError(t, s.cluster.CopyTables())
		s = s.restart()
		s.cluster.MasterFound(m.Addr().String(), m.HAAddr().String())
		s.eventually(func() bool { return s.cluster.Ready() == nil })
		require.Len(t, s.segmentFiles(), 1)
	}
}

func TestSlaveStopsAtAHoleThatAnOldMasterDoesNotLetItFill(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	old := &oldMaster{java: true}
	old.refusal.Store(codec.RespRequestCodeNotSupported)
	m := start(t, old.setup(conf+expiringConf))
	permitted(t, m.createWithAttributes("A", "+reserve.time=100"))
	m.mustSend("A", 0, "", "a")
	m.rollAndExpire()
	s := startSlaveOf(t, m, conf)
	m.awaitCopy(s)
	s.eventually(func() bool { return s.cluster.Ready() == nil })
	require.NoError(t, s.o.FS.Remove(s.segmentFiles()[0]))
	writeOnly := m.topics.Get("A").Config
	writeOnly.Perm = codec.PermWrite
	require.NoError(t, m.topics.Update(writeOnly))
	s = s.restart()
	s.cluster.MasterFound(m.Addr().String(), m.HAAddr().String())
	s.eventually(func() bool { return s.cluster.Ready() == nil })
	require.Zero(t, s.store.MinOffset("A", 0), "no consumer is sent past the message")
}

func TestSlaveImportsWhatAnOldMasterArchivedBeforeItHadATier(t *testing.T) {
	t.Parallel()
	const conf = "mappedFileSizeCommitLog=65536\n"
	m := start(t, setup{conf: conf + expiringConf})
	permitted(t, m.createWithAttributes("A", "+reserve.time=100"))
	m.mustSend("A", 0, "", "local")
	m.rollAndExpire()
	m.stop()
	old, withTier := &oldMaster{java: true}, conf+strings.Replace(tieredConf, "=/tier", "="+t.TempDir(), 1)
	old.refusal.Store(codec.RespRequestCodeNotSupported)
	later := old.setup(withTier + expiringConf)
	later.dir = m.s.dir
	m = start(t, later)
	m.mustSend("A", 0, "", "tiered")
	m.rollAndExpire()
	s := startSlaveOf(t, m, withTier)
	m.awaitCopy(s)
	s.eventually(func() bool { return s.cluster.Ready() == nil })
	s.stop()
	require.Len(t, s.segmentFiles(), 1)
	require.Contains(t, s.segmentFiles()[0], fmt.Sprintf("/%020d-%020d-", 0, 1), "what the tier has is not copied")
	require.Equal(t, []string{"local", "tiered"}, start(t, setup{conf: withTier, dir: s.s.dir}).pullFromZero("A"))
}
