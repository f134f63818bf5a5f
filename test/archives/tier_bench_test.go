//go:build interop

package archives

import (
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"skylark/codec"
)

const queues = 4

var benchFiles = map[string]string{"mappedFileSizeCommitLog": "67108864"}

// inParallel runs f once for each queue.
func inParallel(b *testing.B, f func(id int32) error) time.Duration {
	var g errgroup.Group
	began := time.Now()
	for id := range int32(queues) {
		g.Go(func() error { return f(id) })
	}
	require.NoError(b, g.Wait())
	return time.Since(began)
}

// A consumer of four queues pulls -batch messages of 1 KiB at a time. The plain download gets the same objects one after
// the other, and the parallel one four at a time.
func BenchmarkTieredRead(b *testing.B) {
	const messages = 80000
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the client allocates each answer on a tiny heap
	s := startServer(b)
	n, value := newNode(b, tierAt(s.addr), benchFiles), valueAt(0)
	n.start()
	n.createTopic("T", nil)
	inParallel(b, func(id int32) (err error) {
		for i := 0; i < messages && err == nil; i++ {
			err = n.trySend("T", id, "k", value)
		}
		return err
	})
	n.expire()
	download := func(dir string) error {
		buf := make([]byte, 1<<20)
		for o := range s.client.ListObjectsIter(b.Context(), bucketName, minio.ListObjectsOptions{Recursive: true,
			Prefix: "skylark/DefaultCluster/broker-a/T/" + dir}) {
			r, _, _, err := minio.Core{Client: s.client}.GetObject(b.Context(), bucketName, o.Key, minio.GetObjectOptions{})
			if err != nil {
				return err
			}
			_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, r, buf)
			if err = errors.Join(err, r.Close()); err != nil {
				return err
			}
		}
		return nil
	}
	var plain, parallel, pulled time.Duration
	for b.Loop() {
		parallel += inParallel(b, func(id int32) error { return download(fmt.Sprint(id)) })
		began := time.Now()
		require.NoError(b, download(""))
		plain += time.Since(began)
		pulled += inParallel(b, func(id int32) error {
			for at := codec.QueueOffset(0); at < messages; {
				r, err := n.pull("T", id, at)
				if err != nil || len(r.Body) == 0 {
					return fmt.Errorf("nothing at %d: %w", at, err)
				}
				at = r.NextBeginOffset
			}
			return nil
		})
	}
	for name, took := range map[string]time.Duration{"plain": plain, "parallel": parallel, "pulled": pulled} {
		b.ReportMetric(float64(n.number("tieredBytes"))*float64(b.N)/1e6/took.Seconds(), name+"-MB/s")
	}
}

// Two brokers, one with a tier, take turns at 4,000 sends of 1 KiB a second.
func BenchmarkSendDuringUploads(b *testing.B) {
	nodes := []*node{newNode(b, benchFiles), newNode(b, benchFiles, tierAt(startServer(b).addr))}
	var took [2][queues][]time.Duration
	for _, n := range nodes {
		n.start()
		n.createTopic("T", nil)
	}
	for value := valueAt(0); b.Loop(); {
		for i, n := range nodes {
			inParallel(b, func(id int32) (err error) {
				ticker := time.NewTicker(time.Millisecond)
				defer ticker.Stop()
				for sent := 0; sent < 6000 && err == nil; sent++ {
					<-ticker.C
					began := time.Now()
					err = n.trySend("T", id, "k", value)
					took[i][id] = append(took[i][id], time.Since(began))
				}
				return err
			})
		}
	}
	for i, name := range []string{"plain", "tiered"} {
		all := slices.Sorted(slices.Values(slices.Concat(took[i][:]...)))
		b.ReportMetric(float64(all[len(all)*99/100].Microseconds()), name+"-p99-µs")
	}
	b.ReportMetric(float64(nodes[1].number("tieredWrittenBytes"))/1e6, "uploaded-MB")
}
