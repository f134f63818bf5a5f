package broker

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

	"skylark/codec"
	"skylark/internal/metrics"
	"skylark/internal/testkit/grpcclient"
)

// metric sums the lines of Prometheus's page that match a query such as "name label=value". It is -1 without any.
func (b *testBroker) metric(query string) float64 {
	s, words := &metrics.Scrape{Limit: b.o.Config.Broker().MetricsOtelCardinalityLimit}, strings.Fields(query)
	b.Collect(s)
	var page strings.Builder
	require.NoError(b.t, s.WriteText(&page))
	sum := -1.0
	for line := range strings.Lines(page.String()) {
		lacks := func(label string) bool { return !strings.Contains(line, strings.Replace(label, "=", `="`, 1)+`"`) }
		if strings.HasPrefix(line, words[0]+"{") && !slices.ContainsFunc(words[1:], lacks) {
			v, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndex(line, " "):]), 64)
			require.NoError(b.t, err)
			sum = max(sum, 0) + v
		}
	}
	return sum
}

// requireMetrics runs in a bubble, and takes names without "rocketmq_".
func (b *testBroker) requireMetrics(want map[string]float64) {
	b.t.Helper()
	synctest.Wait()
	got := map[string]float64{}
	for query := range want {
		got[query] = max(b.metric("rocketmq_"+query), b.metric(query))
	}
	require.Equal(b.t, want, got)
}

func TestMetricsOfSendsAndPulls(t *testing.T) {
	for _, flush := range []string{"ASYNC_FLUSH", "SYNC_FLUSH"} {
		synctest.Test(t, func(t *testing.T) {
			b := virtual(t, "flushDiskType="+flush+"\n")
			b.createTopic("T", 2, codec.PermRead|codec.PermWrite)
			first := b.mustSend("T", 0, "", "small")
			elapse(time.Second)
			b.mustSend("T", 0, property(codec.PropShardingKey, 1), strings.Repeat("x", 2000))
			b.send("T", 0, "", nil)
			synctest.Wait()
			pulled, _ := b.pull("T", 0, 0)
			b.commit("g", "T", 0, 1)
			b.requireMetrics(map[string]float64{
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

			elapse(2 * time.Second)
			b.sendN("T", 1, 3) // the group is offline, and has no offset in this queue
			elapse(5 * time.Second)
			b.sendBack("g", offsetOf(t, first), -1, nil)
			b.requireMetrics(map[string]float64{
				"consumer_lag_messages topic=T consumer_group=g": 4,
				"consumer_inflight_messages":                     1,
				"consumer_ready_messages":                        3,
				"skylark_queue_lag_messages queue_id=1":          3,
				"send_to_dlq_messages_total topic=T":             1,
			})
			require.InDelta(t, 7000, b.metric("rocketmq_consumer_lag_latency"), 200)
			require.InDelta(t, 5000, b.metric("rocketmq_consumer_queueing_latency_milliseconds"), 200)
			second := records(t, pulled.Body)[1]
			require.Equal(t, second.StoreTimestamp, b.store.StoreTimeAfter(offsetOf(t, first)+1))

			b.updateConfig("enableLagAndDlqMetrics=false")
			b.requireMetrics(map[string]float64{"consumer_lag_messages": -1})
		})
	}
}

func TestMetricsOfWaitingMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "")
		b.mustSend("T", 0, timedProps("id", 3*time.Second), "timed")
		b.mustEnd(b.sendHalf("T", "pg", "committed"), codec.SysFlagTransactionCommit)
		b.mustEnd(b.sendHalf("T", "pg", "rolled back"), codec.SysFlagTransactionRollback)
		b.sendHalf("T", "pg", "open")
		elapse(time.Second)
		b.requireMetrics(map[string]float64{"timing_messages topic=T": 1, "timer_enqueue_total topic=T": 1,
			"half_messages topic=T": 1, "commit_messages_total": 1, "rollback_messages_total": 1})
		elapse(5 * time.Second)
		b.mustAck(b.popN("T", 2, 5*time.Second)[0])
		b.requireMetrics(map[string]float64{"timer_dequeue_total topic=T": 1, "messages_in_total message_type=delay": 1,
			"messages_in_total": 4, "consumer_lag_messages": 1, "consumer_inflight_messages": 1,
			"pop_revive_in_message_total revive_message_type=ACK": 1, "rpc_latency_count request_code=ack_message": 1})
		elapse(15 * time.Second)
		b.requireMetrics(map[string]float64{"pop_revive_retry_messages_total topic=T": 1, "pop_revive_lag": 0,
			"consumer_lag_messages topic=T is_retry=true": 1, "consumer_inflight_messages": 0})
	})
}

func TestSeriesLimitKeepsTheLargestLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := virtual(t, "metricsOtelCardinalityLimit=2\n")
		b.sendN("T", 0, 9)
		for name, at := range map[string]codec.QueueOffset{"a": 8, "b": 2, "c": 7} {
			b.do(pullRequest(name, "T", 0, 0, 0))
			b.commit(name, "T", 0, at)
		}
		b.requireMetrics(map[string]float64{"consumer_lag_messages consumer_group=b": 7,
			"consumer_lag_messages otel_metric_overflow=true": 3})
	})
}

func TestMetricsOfGRPCAndDenials(t *testing.T) {
	b := startGRPC(t, "")
	b.sdk(grpcclient.Options{}).send("hello", nil)
	b.eventually(func() bool {
		return b.metric("rocketmq_rpc_latency_count request_code=sendmessage response_code=ok") == 1
	})
	b = startBroker(t, aclConf)
	forbidden(t, b.as("stranger").send("T", 0, "", []byte("x")))
	require.EqualValues(t, 1, b.metric("skylark_access_denied_total"))
}

func TestReadinessFollowsTheAddressServer(t *testing.T) {
	var list atomic.Value
	list.Store("")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, list.Load()) }))
	t.Cleanup(server.Close)
	first, second := startNameServer(t), startNameServer(t)
	b := startBroker(t, "namesrvAddr=\nfetchNamesrvAddrByAddressServer=true\nfetchNamesrvAddrInterval=50\n"+
		"rmqAddressServerDomain="+server.Listener.Addr().String()+"\n")
	require.ErrorContains(t, b.Ready(), "no list of name servers")
	for _, addr := range []string{first, second} {
		list.Store(addr)
		b.eventually(func() bool { return slices.Equal(b.NameServers(), []string{addr}) && b.Ready() == nil })
	}
	b.store.PausePuts(errors.New("a handover"))
	require.ErrorContains(t, b.Ready(), "a handover")
	b.store.ResumePuts()
}

// BenchmarkScrape has 10,000 topics and 10,000 groups that are behind, and sends while it scrapes.
func BenchmarkScrape(t *testing.B) {
	b := startBroker(t, "")
	for i := range 10_000 {
		name := "name" + strconv.Itoa(i)
		b.sendN(name, 0, 2)
		b.do(pullRequest(name, name, 0, 0, 0))
		b.commit(name, name, 0, 1)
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
			b.mustSend("name0", 0, "", "x")
			longest = max(longest, time.Since(began))
		}
	}
	t.ReportMetric(longest.Seconds()*1000, "longest-send-ms")
}
