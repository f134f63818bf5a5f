package stall

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/test/internal/rig"
)

// A queue of 256 MiB is searched.
const searchedBatches, ordersPerBatch = 1024, 256

// BenchmarkSendsBesideASearch has a producer wait for each send, with and without a search in turns of half a second.
func BenchmarkSendsBesideASearch(b *testing.B) {
	for _, engine := range []string{"epoll", "io_uring"} {
		b.Run(engine, func(b *testing.B) { measureSearch(b, engine) })
	}
}

func measureSearch(b *testing.B, engine string) {
	_, port := startBroker(b, "reactor="+engine)
	producer, tool, addr := client.New(client.Options{}), client.New(client.Options{}), rig.Local(port)
	defer producer.Close()
	defer tool.Close()
	var batch, order []byte
	for i := range ordersPerBatch {
		order = fmt.Appendf(nil, `{"order":%d,"items":[%s0]}`, 470000+i, strings.Repeat(`{"sku":"A-1042","price":19.5},`, 33))
		batch, _ = codec.AppendBatchEntry(batch, codec.BatchEntry{Body: order})
	}
	for range searchedBatches {
		h := &codec.SendMessageHeader{Topic: []byte("old"), Batch: true}
		_, err := producer.Do(b.Context(), addr, client.NewSend(h, batch))
		require.NoError(b, err)
	}
	for _, pause := range []time.Duration{0, time.Millisecond} {
		b.Run(fmt.Sprint("pause=", pause), func(b *testing.B) {
			const turns, turn = 20, time.Second / 2
			var alone, beside []time.Duration
			var scanned codec.QueueOffset
			var searching time.Duration
			send := func(took *[]time.Duration) {
				for end := time.Now().Add(turn); time.Now().Before(end); {
					began := time.Now()
					_, err := producer.Send(b.Context(), addr, sendHeader("new"), order)
					*took = append(*took, time.Since(began))
					if require.NoError(b, err); pause > 0 { // Go's timers are too coarse
						_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(pause))), nil)
					}
				}
			}
			for range turns * b.N {
				send(&alone)
				var search errgroup.Group
				began := time.Now()
				search.Go(func() error { return searchUntil(b.Context(), tool, addr, began.Add(turn), &scanned) })
				send(&beside)
				require.NoError(b, search.Wait())
				searching += time.Since(began)
			}
			b.ReportMetric(p99Micros(alone), "p99-µs-alone")
			b.ReportMetric(p99Micros(beside)/p99Micros(alone), "p99-ratio")
			b.ReportMetric(float64(len(beside))/float64(len(alone)), "rate-ratio")
			b.ReportMetric(float64(scanned)*float64(len(order))/searching.Seconds()/1e6, "scan-MB/s")
		})
	}
}

func searchUntil(ctx context.Context, c *client.Client, addr string, end time.Time, scanned *codec.QueueOffset) error {
	for time.Now().Before(end) {
		const all = searchedBatches * ordersPerBatch
		req := codec.NewRequest(codec.ReqSearchMessages)
		codec.EncodeHeader(req, &insight.SearchHeader{Topic: "old", From: *scanned % all, To: all, Limit: 1, Contains: "471100"})
		var got insight.Scanned
		resp, err := c.Do(ctx, addr, req)
		if err == nil {
			err = codec.DecodeHeader(resp, &got)
		}
		if err != nil {
			return err
		}
		*scanned += got.Next - *scanned%all
	}
	return nil
}

func p99Micros(took []time.Duration) float64 {
	slices.Sort(took)
	return float64(took[len(took)*99/100].Microseconds())
}
