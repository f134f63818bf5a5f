package operations_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/metrics"
	"skylark/internal/testkit/grpcclient"
)

func TestMetricsOfSendsAndPulls(t *testing.T) {
	for _, flush := range []string{"ASYNC_FLUSH", "SYNC_FLUSH"} {
		synctest.Test(t, func(t *testing.T) {
			b := Virtual(t, "flushDiskType="+flush+"\n")
			b.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
			first := b.MustSend("T", 0, "", "small")
			Elapse(time.Second)
			b.MustSend("T", 0, Property(codec.PropShardingKey, 1), strings.Repeat("x", 2000))
			b.Send("T", 0, "", nil)
			synctest.Wait()
			pulled, _ := b.Pull("T", 0, 0)
			b.Commit("g", "T", 0, 1)
			b.RequireMetrics(map[string]float64{
				"messages_in_total topic=T message_type=normal is_system=false node_type=broker": 1,
				"rpc_latency_count request_code=send_message_v2 response_code=success":           2,
				"rpc_latency_count request_code=send_message_v2 response_code=message_illegal":   1,
				"rpc_latency_count request_code=pull_message is_long_polling=false":              1,

				"messages_in_total message_type=fifo": 1,
				"message_size_bucket le=1024.0":       1,
				"message_size_bucket le=4096.0":       2,
				"messages_out_total consumer_group=g": 2,
				"throughput_in_total":                 float64(len(pulled.Body)),
				"throughput_out_total":                float64(len(pulled.Body)),
				"topic_create_execution_time_count":   1,
				"send_to_dlq_messages_total":          0,
			})

			Elapse(2 * time.Second)
			b.SendN("T", 1, 3) // the group is offline, and has no offset in this queue
			Elapse(5 * time.Second)
			b.SendBack("g", LogOffset(t, first), -1, nil)
			b.RequireMetrics(map[string]float64{
				"consumer_lag_messages topic=T consumer_group=g": 4,
				"consumer_inflight_messages":                     1,
				"consumer_ready_messages":                        3,
				"skylark_queue_lag_messages queue_id=1":          3,
				"send_to_dlq_messages_total topic=T":             1,
			})
			require.InDelta(t, 7000, b.Metric("rocketmq_consumer_lag_latency"), 200)
			require.InDelta(t, 5000, b.Metric("rocketmq_consumer_queueing_latency_milliseconds"), 200)
			second := Records(t, pulled.Body)[1]
			require.Equal(t, second.StoreTimestamp, b.Store().StoreTimeAfter(LogOffset(t, first)+1))

			b.UpdateConfig("enableLagAndDlqMetrics=false")
			b.RequireMetrics(map[string]float64{"consumer_lag_messages": -1})
		})
	}
}

func TestMetricsOfWaitingMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.MustSend("T", 0, TimedProps("id", 3*time.Second), "timed")
		b.MustEnd(b.SendHalf("T", "pg", "committed"), codec.SysFlagTransactionCommit)
		b.MustEnd(b.SendHalf("T", "pg", "rolled back"), codec.SysFlagTransactionRollback)
		b.SendHalf("T", "pg", "open")
		Elapse(time.Second)
		b.RequireMetrics(map[string]float64{"timing_messages topic=T": 1, "timer_enqueue_total topic=T": 1,
			"half_messages topic=T": 1, "commit_messages_total": 1, "rollback_messages_total": 1})
		Elapse(5 * time.Second)
		b.MustAck(b.PopN("T", 2, 5*time.Second)[0])
		b.RequireMetrics(map[string]float64{"timer_dequeue_total topic=T": 1, "messages_in_total message_type=delay": 1,
			"messages_in_total": 4, "consumer_lag_messages": 1, "consumer_inflight_messages": 1,
			"pop_revive_in_message_total revive_message_type=ACK": 1, "rpc_latency_count request_code=ack_message": 1})
		Elapse(15 * time.Second)
		b.RequireMetrics(map[string]float64{"pop_revive_retry_messages_total topic=T": 1, "pop_revive_lag": 0,
			"consumer_lag_messages topic=T is_retry=true": 1, "consumer_inflight_messages": 0})
	})
}

func TestSeriesLimitKeepsTheLargestLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "metricsOtelCardinalityLimit=2\n")
		b.SendN("T", 0, 9)
		for name, at := range map[string]codec.QueueOffset{"a": 8, "b": 2, "c": 7} {
			b.Do(PullRequest(name, "T", 0, 0, 0))
			b.Commit(name, "T", 0, at)
		}
		b.RequireMetrics(map[string]float64{"consumer_lag_messages consumer_group=b": 7,
			"consumer_lag_messages otel_metric_overflow=true": 3})
	})
}

func TestMetricsOfGRPCAndDenials(t *testing.T) {
	b := StartGRPC(t, "")
	b.SDK(grpcclient.Options{}).Send("hello", nil)
	b.Eventually(func() bool {
		return b.Metric("rocketmq_rpc_latency_count request_code=sendmessage response_code=ok") == 1
	})
	b = StartBroker(t, ACLConf)
	Forbidden(t, b.As("stranger").Send("T", 0, "", []byte("x")))
	require.EqualValues(t, 1, b.Metric("skylark_access_denied_total"))
}

func TestReadinessFollowsTheAddressServer(t *testing.T) {
	var list atomic.Value
	list.Store("")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, list.Load()) }))
	t.Cleanup(server.Close)
	first, second := StartNameServer(t), StartNameServer(t)
	b := StartBroker(t, "namesrvAddr=\nfetchNamesrvAddrByAddressServer=true\nfetchNamesrvAddrInterval=50\n"+
		"rmqAddressServerDomain="+server.Listener.Addr().String()+"\n")
	require.ErrorContains(t, b.Ready(), "no list of name servers")
	for _, addr := range []string{first, second} {
		list.Store(addr)
		b.Eventually(func() bool { return slices.Equal(b.NameServers(), []string{addr}) && b.Ready() == nil })
	}
	b.Store().PausePuts(errors.New("a handover"))
	require.ErrorContains(t, b.Ready(), "a handover")
	b.Store().ResumePuts()
}

// BenchmarkScrape has 10,000 topics and 10,000 groups that are behind, and sends while it scrapes.
func BenchmarkScrape(t *testing.B) {
	b := StartBroker(t, "")
	for i := range 10_000 {
		name := "name" + strconv.Itoa(i)
		b.SendN(name, 0, 2)
		b.Do(PullRequest(name, name, 0, 0, 0))
		b.Commit(name, name, 0, 1)
	}
	var longest time.Duration
	for t.Loop() {
		var done atomic.Bool
		go func() {
			defer done.Store(true)
			s := &metrics.Scrape{Limit: 50_000}
			b.Collect(s)
			_ = s.WriteText(io.Discard)
		}()
		for !done.Load() {
			began := time.Now()
			b.MustSend("name0", 0, "", "x")
			longest = max(longest, time.Since(began))
		}
	}
	t.ReportMetric(longest.Seconds()*1000, "longest-send-ms")
}
