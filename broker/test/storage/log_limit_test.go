package storage_test

import (
	"encoding/binary"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
)

func TestLogLimitDropsWhatItsPreviewSays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.FillFiles("T", 7)
		b.PlaceGroup("slow", "T", 1)
		b.PlaceGroup("middle", "T", 3)
		b.PlaceGroup("fast", "T", 5)
		for _, bad := range []string{"-1", "100", "10G", "9223372036854775807"} {
			require.Regexp(t, "commitLogMaxBytes.*want", b.UpdateConfig("commitLogMaxBytes="+bad).Remark)
		}
		Elapse(time.Second)
		require.Equal(t, insight.RetentionPreview{Bytes: 5 << 16, Unread: 4, Groups: 2, Worst: "slow"}, b.PreviewLimit(2<<16))
		size := float64(b.All("T", 0)[0].TotalSize)
		require.Equal(t, 7*size, b.Metric("skylark_topic_log_bytes topic=T"))
		require.Zero(t, b.UpdateConfig(TwoFilesConf).Code)
		Elapse(2 * time.Second)
		require.EqualValues(t, 5, b.Store().MinOffset("T", 0))
		require.Equal(t, 2*size, b.Metric("skylark_topic_log_bytes topic=T"))
		require.Equal(t, 2*size, b.Kill().Metric("skylark_topic_log_bytes topic=T"))
	})
}

func TestLogLimitKeepsWaitingMessages(t *testing.T) {
	EachWaitingKind(t, []string{""}, func(t *testing.T, kind, _ string) {
		b, _ := StartWaiting(t, TwoFilesConf)
		got := WaitingKinds[kind](b, "")
		b.FinishLogFile()
		b.FillFiles("filler", 2)
		Elapse(5 * time.Second)
		require.Zero(t, b.FirstLogFile())
		require.EqualValues(t, b.Store().MaxPhyOffset()-2<<16, b.Metric("skylark_commitlog_over_limit_bytes held_by=waiting"))
		require.Equal(t, 1, strings.Count(b.Log.String(), "longer than commitLogMaxBytes"))
		Elapse(42 * time.Second)
		require.Equal(t, []string{"m"}, got(b))
		Elapse(11 * time.Second)
		require.Equal(t, kind == "orderly pop", b.FirstLogFile() < 2)
		require.Equal(t, kind == "orderly pop", b.Metric("skylark_commitlog_over_limit_bytes") > 0)
	})
}

func TestLogLimitWaitsForTheArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, TwoFilesConf+TieredConf)
		fs := b.Setup.FS.(*vfs.MemFS)
		fs.FailSyncs(func(name string) error {
			if strings.HasPrefix(name, "/tier") {
				return syscall.EIO
			}
			return nil
		})
		b.FillFiles("T", 4)
		b.PlaceGroup("g", "T", 0)
		Elapse(5 * time.Second)
		require.Positive(t, b.Metric("skylark_commitlog_over_limit_bytes held_by=archive"))
		require.Equal(t, insight.RetentionPreview{Bytes: 2 << 16}, b.PreviewLimit(2<<16))
		require.Zero(t, b.Metric("skylark_unread_expiring cause=archive"))
		fs.FailSyncs(nil)
		Elapse(time.Minute)
		require.Equal(t, 2, b.FirstLogFile())
		require.Zero(t, b.Store().MinOffset("T", 0))
		require.Equal(t, b.Metric("skylark_archive_bytes"), b.Metric("skylark_topic_archive_bytes topic=T"))
		require.InDelta(t, 72*3600-65, b.Metric("skylark_unread_expiry_seconds cause=archive"), 1)
	})
}

func TestLogLimitWaitsForSlaves(t *testing.T) {
	const conf = "mappedFileSizeCommitLog=65536\ncommitLogMaxBytes=131072\ncleanResourceInterval=20\n" + ExpiringConf
	m := StartReplica(t, conf)
	m.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	s := StartSlaveOf(t, m, conf)
	frozen, err := net.Dial("tcp", m.HAAddr().String())
	require.NoError(t, err)
	defer frozen.Close()
	require.NoError(t, binary.Write(frozen, binary.BigEndian, int64(0)))
	m.Eventually(func() bool { return len(m.Cluster.Slaves()) == 2 })
	m.FillFiles("T", 5)
	m.Eventually(func() bool {
		return s.FirstLogFile() == 3 && m.Metric("skylark_commitlog_over_limit_bytes held_by=replication") > 0
	})
	require.Zero(t, m.FirstLogFile())
	require.NoError(t, binary.Write(frozen, binary.BigEndian, int64(4<<16)))
	m.Eventually(func() bool {
		const query = "skylark_topic_log_bytes topic=T"
		return m.FirstLogFile() == 3 && s.Metric(query) > 80<<10 && s.Metric(query) == m.Metric(query)
	})
}

func TestGroupIsWarnedBeforeTheLogLimitIsReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "commitLogMaxBytes=655360\n")
		b.PlaceGroup("stuck", "T", 0)
		for i := range 10 {
			b.FillFiles("T", 1)
			b.PlaceGroup("busy", "T", codec.QueueOffset(i))
			Elapse(30 * time.Second)
			require.Zero(t, b.Metric("skylark_unread_expiring consumer_group=busy"))
			require.Equal(t, i >= 5, b.Metric("skylark_unread_expiring consumer_group=stuck cause=size") == 1, i)
		}
		require.Zero(t, b.Store().MinOffset("T", 0))
	})
}

func TestGroupIsWarnedOfReserveTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, c := StartWaiting(t, TieredConf)
		require.Zero(t, b.CreateWithAttributes("short", "+reserve.time=1").Code)
		b.FillFiles("short", 1)
		b.PlaceGroup("g", "short", 0)
		b.RequireMetrics(map[string]float64{"skylark_unread_expiring": 0})
		c.Step(40 * time.Minute)
		require.InDelta(t, 1200, b.Metric("skylark_unread_expiry_seconds cause=reserve.time"), 1)
		b.RequireMetrics(map[string]float64{"skylark_unread_expiring": 1})
	})
}

func TestHugeFileReservedTimeDeletesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "fileReservedTime=9999999\n")
		b.FinishLogFile()
		b.ExpireFirstLogFile()
		require.Zero(t, b.Store().MinPhyOffset())
	})
}
