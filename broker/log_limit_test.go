package broker

import (
	"encoding/binary"
	"encoding/json"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

const twoFilesConf = "commitLogMaxBytes=131072\ncleanResourceInterval=1000\n"

// fillFiles sends n messages, of which a log file of 64 KiB takes one.
func (b *testBroker) fillFiles(topicName string, n int) {
	for range n {
		b.mustSend(topicName, 0, "", strings.Repeat("x", 40<<10))
	}
}

func (b *testBroker) firstLogFile() int { return int(b.store.MinPhyOffset() >> 16) }

// placeGroup makes a group that has read queue 0 up to an offset.
func (b *testBroker) placeGroup(groupName, topicName string, at codec.QueueOffset) {
	b.groups.FindAll([]string{groupName})
	require.NoError(b.t, b.offsets.Commit(b.Addr(), groupName, topicName, 0, at))
}

func (b *testBroker) previewLimit(maxBytes int64) (p insight.RetentionPreview) {
	answer := b.call(codec.ReqPreviewRetention, &insight.RetentionHeader{Hours: 72, MaxBytes: maxBytes}, nil)
	require.NoError(b.t, json.Unmarshal(answer.Body, &p), answer.Remark)
	return p
}

func TestLogLimitDropsWhatItsPreviewSays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := startWaiting(t, "")
		b.fillFiles("T", 7)
		b.placeGroup("slow", "T", 1)
		b.placeGroup("middle", "T", 3)
		b.placeGroup("fast", "T", 5)
		for _, bad := range []string{"-1", "100", "10G", "9223372036854775807"} {
			require.Regexp(t, "commitLogMaxBytes.*want", b.updateConfig("commitLogMaxBytes="+bad).Remark)
		}
		elapse(time.Second)
		require.Equal(t, insight.RetentionPreview{Bytes: 5 << 16, Unread: 4, Groups: 2, Worst: "slow"}, b.previewLimit(2<<16))
		size := float64(b.all("T", 0)[0].TotalSize)
		require.Equal(t, 7*size, b.metric("skylark_topic_log_bytes topic=T"))
		require.Zero(t, b.updateConfig(twoFilesConf).Code)
		elapse(2 * time.Second)
		require.EqualValues(t, 5, b.store.MinOffset("T", 0))
		require.Equal(t, 2*size, b.metric("skylark_topic_log_bytes topic=T"))
		require.Equal(t, 2*size, b.kill().metric("skylark_topic_log_bytes topic=T"))
	})
}

func TestLogLimitKeepsWaitingMessages(t *testing.T) {
	eachWaitingKind(t, []string{""}, func(t *testing.T, kind, _ string) {
		b, _ := startWaiting(t, twoFilesConf)
		got := waitingKinds[kind](b, "")
		b.finishLogFile()
		b.fillFiles("filler", 2)
		elapse(5 * time.Second)
		require.Zero(t, b.firstLogFile())
		require.EqualValues(t, b.store.MaxPhyOffset()-2<<16, b.metric("skylark_commitlog_over_limit_bytes held_by=waiting"))
		require.Equal(t, 1, strings.Count(b.log.String(), "longer than commitLogMaxBytes"))
		elapse(42 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
		elapse(11 * time.Second)
		require.Equal(t, kind == "orderly pop", b.firstLogFile() < 2)
		require.Equal(t, kind == "orderly pop", b.metric("skylark_commitlog_over_limit_bytes") > 0)
	})
}

func TestLogLimitWaitsForTheArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := startWaiting(t, twoFilesConf+tieredConf)
		fs := b.s.fs.(*vfs.MemFS)
		fs.FailSyncs(func(name string) error {
			if strings.HasPrefix(name, "/tier") {
				return syscall.EIO
			}
			return nil
		})
		b.fillFiles("T", 4)
		b.placeGroup("g", "T", 0)
		elapse(5 * time.Second)
		require.Positive(t, b.metric("skylark_commitlog_over_limit_bytes held_by=archive"))
		require.Equal(t, insight.RetentionPreview{Bytes: 2 << 16}, b.previewLimit(2<<16))
		require.Zero(t, b.metric("skylark_unread_expiring cause=archive"))
		fs.FailSyncs(nil)
		elapse(time.Minute)
		require.Equal(t, 2, b.firstLogFile())
		require.Zero(t, b.store.MinOffset("T", 0))
		require.Equal(t, b.metric("skylark_archive_bytes"), b.metric("skylark_topic_archive_bytes topic=T"))
		require.InDelta(t, 72*3600-65, b.metric("skylark_unread_expiry_seconds cause=archive"), 1)
	})
}

func TestLogLimitWaitsForSlaves(t *testing.T) {
	const conf = "mappedFileSizeCommitLog=65536\ncommitLogMaxBytes=131072\ncleanResourceInterval=20\n" + expiringConf
	m := startReplica(t, conf)
	m.createTopic("T", 1, codec.PermRead|codec.PermWrite)
	s := startSlaveOf(t, m, conf)
	frozen, err := net.Dial("tcp", m.HAAddr().String())
	require.NoError(t, err)
	defer frozen.Close()
	require.NoError(t, binary.Write(frozen, binary.BigEndian, int64(0)))
	m.eventually(func() bool { return len(m.cluster.Slaves()) == 2 })
	m.fillFiles("T", 5)
	m.eventually(func() bool {
		return s.firstLogFile() == 3 && m.metric("skylark_commitlog_over_limit_bytes held_by=replication") > 0
	})
	require.Zero(t, m.firstLogFile())
	require.NoError(t, binary.Write(frozen, binary.BigEndian, int64(4<<16)))
	m.eventually(func() bool {
		const query = "skylark_topic_log_bytes topic=T"
		return m.firstLogFile() == 3 && s.metric(query) > 80<<10 && s.metric(query) == m.metric(query)
	})
}

func TestGroupIsWarnedBeforeTheLogLimitIsReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := startWaiting(t, "commitLogMaxBytes=655360\n")
		b.placeGroup("stuck", "T", 0)
		for i := range 10 {
			b.fillFiles("T", 1)
			b.placeGroup("busy", "T", codec.QueueOffset(i))
			elapse(30 * time.Second)
			require.Zero(t, b.metric("skylark_unread_expiring consumer_group=busy"))
			require.Equal(t, i >= 5, b.metric("skylark_unread_expiring consumer_group=stuck cause=size") == 1, i)
		}
		require.Zero(t, b.store.MinOffset("T", 0))
	})
}

func TestGroupIsWarnedOfReserveTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, c := startWaiting(t, tieredConf)
		require.Zero(t, b.createWithAttributes("short", "+reserve.time=1").Code)
		b.fillFiles("short", 1)
		b.placeGroup("g", "short", 0)
		b.requireMetrics(map[string]float64{"skylark_unread_expiring": 0})
		c.Step(40 * time.Minute)
		require.InDelta(t, 1200, b.metric("skylark_unread_expiry_seconds cause=reserve.time"), 1)
		b.requireMetrics(map[string]float64{"skylark_unread_expiring": 1})
	})
}

func TestHugeFileReservedTimeDeletesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := startWaiting(t, "fileReservedTime=9999999\n")
		b.finishLogFile()
		b.expireFirstLogFile()
		require.Zero(t, b.store.MinPhyOffset())
	})
}
