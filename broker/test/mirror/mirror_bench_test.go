package mirror_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
	"skylark/namesrv"
)

const mirroredQueues = 8

// benchSites returns two brokers on loopback, with the topic T at the source.
func benchSites(b *testing.B) (source, target *Site) {
	ns, err := namesrv.New(namesrv.Options{Config: config.NewNamesrvSet(), FS: vfs.NewMem(), Log: slog.New(slog.DiscardHandler),
		Listen: []string{"127.0.0.1:0"}})
	require.NoError(b, err)
	require.NoError(b, ns.Start())
	b.Cleanup(func() { _ = ns.Close(b.Context()) })
	source = &Site{Instance: StartBroker(b, BenchConf+"namesrvAddr="+ns.Addr().String()+"\n"), Namesrv: ns.Addr().String()}
	source.CreateTopic("T", mirroredQueues, 6)
	return source, &Site{Instance: StartBroker(b, BenchConf)}
}

// consumeAll reads the first n messages of each queue of T as a plain consumer does: one pull at a time for each.
func consumeAll(s *Site, n int, each func(*codec.Record)) {
	var queues sync.WaitGroup
	p := s.Dial()
	for q := range mirroredQueues {
		queues.Go(func() {
			for at := codec.QueueOffset(0); int(at) < n && !s.T.Failed(); {
				resp := p.Do(PullRequest("g", "T", q, at, time.Second))
				assert.NoError(s.T, client.EachRecord(resp.Body, func(rec *codec.Record) error {
					each(rec)
					at++
					return nil
				}))
			}
		})
	}
	queues.Wait()
}

// BenchmarkMirrorCatchUp reports the rate at which 512 MiB are copied, as a share of a consumer's. Run it with
// -benchtime 1x.
func BenchmarkMirrorCatchUp(b *testing.B) {
	const each = 1 << 16
	source, target := benchSites(b)
	entry, err := codec.AppendBatchEntry(nil, codec.BatchEntry{Body: make([]byte, 1024), Properties: []byte(BenchProps)})
	require.NoError(b, err)
	for i := range mirroredQueues * each / 32 {
		Permitted(b, source.Do(SendWith("T", bytes.Repeat(entry, 32), func(h *codec.SendMessageHeader) {
			h.Batch, h.QueueID = true, int32(i%mirroredQueues)
		})))
	}
	require.NoError(b, source.Store().Flush())
	began := time.Now()
	consumeAll(source, each, func(*codec.Record) {})
	consumed := time.Since(began)
	Permitted(b, target.TryMirror(source.Creation()))
	target.Eventually(func() bool { return target.Store().MaxOffset("T", 0) > 0 })
	began = time.Now()
	for q := range mirroredQueues {
		target.WaitQueue("T", q, each)
	}
	b.ReportMetric(consumed.Seconds()/time.Since(began).Seconds(), "ratio")
	b.ReportMetric(mirroredQueues*each/time.Since(began).Seconds(), "messages/s")
}

// BenchmarkMirrorLag reports the time from the source's store to a consumer of the copy at 10,000 messages a second,
// and then for how long a promotion stops sends. Run it with -benchtime 1x.
func BenchmarkMirrorLag(b *testing.B) {
	const total = 100_000
	source, target := benchSites(b)
	Permitted(b, target.TryMirror(source.Creation()))
	target.Eventually(func() bool { return target.MirrorStatus().Connected })
	var mu sync.Mutex
	var lags []time.Duration
	var consumer sync.WaitGroup
	consumer.Go(func() {
		consumeAll(target, total/mirroredQueues, func(rec *codec.Record) {
			mu.Lock()
			defer mu.Unlock()
			lags = append(lags, time.Since(time.UnixMilli(rec.StoreTimestamp)))
		})
	})
	data := make([]byte, 1024)
	for sent, began, tick := 0, time.Now(), time.Tick(time.Millisecond); sent < total; <-tick {
		for ; sent < min(int(time.Since(began)/(100*time.Microsecond)), total); sent++ {
			source.Begin(SendRequest("T", sent%mirroredQueues, BenchProps, data))
		}
	}
	consumer.Wait()
	began := time.Now()
	target.Tell(insight.PromoteMirror)
	target.Eventually(func() bool { return target.Send("T", 0, "", data).Code == codec.RespSuccess })
	b.ReportMetric(float64(time.Since(began).Milliseconds()), "promotion-ms")
	b.ReportMetric(Percentile(lags, 99)/1e6, "p99-ms")
}

// BenchmarkMirrorMemory reports what 10,000 mirrored queues add to heap and stacks of both brokers. Run it with
// -benchtime 1x.
func BenchmarkMirrorMemory(b *testing.B) {
	used := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapInuse+m.StackInuse) / (1 << 20)
	}
	source, target := benchSites(b)
	var list body.CreateTopicListRequestBody
	for i := range 1000 {
		list.TopicConfigList = append(list.TopicConfigList, &body.TopicConfig{TopicName: fmt.Sprint("T", i), ReadQueueNums: 10,
			WriteQueueNums: 10, Perm: 6, TopicFilterType: body.SingleTag})
	}
	Permitted(b, source.CallJSON(codec.ReqUpdateAndCreateTopicList, nil, &list))
	for i := range 10_000 {
		source.MustSend(fmt.Sprint("T", i/10), i%10, "", "m")
	}
	before, connections := used(), source.Broker.Engine().Connections()
	Permitted(b, target.TryMirror(source.Creation()))
	target.Eventually(func() bool { return source.Parked() >= 10_000 })
	b.ReportMetric(used()-before, "MiB")
	b.ReportMetric(float64(source.Broker.Engine().Connections()-connections), "connections")
}
