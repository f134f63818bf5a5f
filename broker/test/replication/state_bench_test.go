package replication_test

import (
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/state"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
	"skylark/store"
)

// BenchmarkCommitRecords reports what a commit adds to the log. 10,000 two-way commits a second come five to a record,
// and one-way ones 400.
func BenchmarkCommitRecords(b *testing.B) {
	for _, perRecord := range []int{1, 5, 400} {
		b.Run(fmt.Sprint(perRecord, " a record"), func(b *testing.B) {
			m := Start(b, Setup{FS: vfs.NewMem()})
			require.NoError(b, m.State.Serve(state.Status{}))
			began, n := m.Store().MaxPhyOffset(), 0
			for b.Loop() {
				for range perRecord {
					n++
					require.NoError(b, m.Offsets.Commit(netip.AddrPort{}, fmt.Sprint("consumer-group-", n*7919%10_000),
						"a-topic-name", 3, codec.QueueOffset(1e6+n)))
				}
				require.NoError(b, m.State.Sync())
			}
			b.ReportMetric(float64(m.Store().MaxPhyOffset()-began)/float64(n), "B/commit")
		})
	}
}

var takeoverLogBytes = flag.Int64("takeover-log", 1<<30, "the size of the log in BenchmarkTakeover; it is stored twice")

// BenchmarkTakeover hands the role back and forth in a group with 100,000 topics and a million waiting timers. It reports
// the longest time from the election until the new master served.
func BenchmarkTakeover(b *testing.B) {
	const conf = "allAckInSyncStateSet=true\nhaMaxTimeSlaveNotCatchup=60000\ncontrollerHeartBeatTimeoutMills=60000\n" +
		"mappedFileSizeCommitLog=1073741824\nmappedFileSizeConsumeQueue=600000\nmessageIndexEnable=false\n" +
		"storeType=defaultRocksDB\nscrubBytesPerSecond=0\nmaxTopicNum=200000\nhandoverForwardMillis=0\n"
	g := StartGuided(b)
	m, s := g.Broker(conf), g.Broker(conf)
	g.InSync(m, 2)
	put := func(msg *codec.Message) {
		msg.BornHost, msg.StoreHost = m.Self.StoreHost(), m.Self.StoreHost()
		if r := m.Store().Append(msg); r.Status != store.PutOK {
			b.Fatal(r.Status, r.Err)
		}
	}
	topics := make([]body.TopicConfig, 100_000)
	for i := range topics {
		topics[i] = body.TopicConfig{TopicName: fmt.Sprint("t", i), ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6,
			TopicFilterType: body.SingleTag}
	}
	require.NoError(b, m.Topics.Update(topics...))
	for i := range topics {
		put(&codec.Message{Topic: topics[i].TopicName, Body: []byte("x")})
	}
	for i := range 1_000_000 {
		msg := &codec.Message{Topic: "t0", Body: []byte("x"),
			Properties: codec.AppendProperty(nil, codec.PropTimerDelaySec, strconv.Itoa(3600+i%3600))}
		_, err := m.Delivery.RewriteTimed(msg)
		require.NoError(b, err)
		put(msg)
	}
	for data := make([]byte, 1<<20); int64(m.Store().MaxPhyOffset()) < *takeoverLogBytes; m.AwaitCopy(s) {
		for range 64 {
			put(&codec.Message{Topic: "t1", Body: data})
		}
	}
	require.NoError(b, errors.Join(m.Store().Flush(), s.Store().Flush())) // or the epoch file waits behind the whole log
	var longest time.Duration
	for b.Loop() {
		m.Eventually(func() bool { return m.Timer().Status().OffsetBehind == 0 && s.Cluster.CopyTables() == nil })
		taken := strings.Count(s.Log.String(), `"role taken" part=broker master=true`)
		_, err := g.HandOver(-1)
		require.NoError(b, err)
		var found [][]string
		s.Eventually(func() bool {
			found = regexp.MustCompile(`"role taken" part=broker master=true .* took=(\S+)`).FindAllStringSubmatch(s.Log.String(), -1)
			return len(found) > taken
		})
		took, err := time.ParseDuration(found[taken][1])
		require.NoError(b, err)
		longest, m, s = max(longest, took), s, m
		g.InSync(m, 2)
	}
	b.ReportMetric(float64(longest.Milliseconds()), "ms-longest")
}
