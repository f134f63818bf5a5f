package grpcserver

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/chans"
	"skylark/internal/fanout"
	"skylark/internal/shared/backend"
	"skylark/internal/shared/msgtrace"
)

const (
	// maxTraceBytes bounds the records that wait. Each batch also counts as traceBatchOverhead.
	maxTraceBytes, traceBatchOverhead = 8 << 20, 256
	// A batch is written when it has traceBatchBytes, which keeps its keys within a record's properties, or after tracePeriod.
	traceBatchBytes, tracePeriod = 48 << 10, time.Second
	// A write may take traceTimeout, and is repeated for traceRetryTime, which outlasts an election.
	traceTimeout, traceRetryTime = 3 * time.Second, 30 * time.Second
)

// traceWriter stores trace records in the background, each at the broker of its message. A request only encodes its record
// under a lock that is never held during a write.
type traceWriter struct {
	backend          backend.Messages
	log              *slog.Logger
	filled           chan struct{}
	spare            atomic.Pointer[traceBatch] // a full one that was written, for its buffers
	bytes            atomic.Int64
	written, dropped atomic.Int64 // records
	warned           atomic.Int64 // the minute of the last warning

	mu    sync.Mutex
	open  map[traceKey]*traceBatch
	ready []*traceBatch
	again []*traceBatch // after a failed write
}

// traceKey has the client's host, because Java's tools show a trace message's born host as the client.
type traceKey struct {
	broker string
	host   netip.Addr
}

type traceBatch struct {
	traceKey
	began      time.Time
	body, keys []byte
	records    int64
}

func (b *traceBatch) size() int64 { return int64(len(b.body) + len(b.keys)) }

func newTraceWriter(to backend.Messages, log *slog.Logger) *traceWriter {
	return &traceWriter{backend: to, log: log, filled: make(chan struct{}, 1), open: map[traceKey]*traceBatch{}}
}

func isTraceKey(id string) bool {
	return id != "" && len(id) <= msgtrace.MaxFieldBytes && !strings.ContainsAny(id, " \x01\x02")
}

func (w *traceWriter) add(key traceKey, r *msgtrace.Record) {
	if w.bytes.Load() >= maxTraceBytes || !isTraceKey(r.ID) {
		w.dropped.Add(1)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	b := w.open[key]
	if b == nil {
		key.broker = strings.Clone(key.broker) // it may be part of a long receipt
		b = &traceBatch{traceKey: key, began: time.Now()}
		if old := w.spare.Swap(nil); old != nil {
			b.body, b.keys = old.body[:0], old.keys[:0]
		}
		w.open[key] = b
		w.bytes.Add(traceBatchOverhead)
	}
	before := b.size()
	b.body, b.keys = r.AppendTo(b.body), append(append(b.keys, codec.KeySeparator...), r.ID...)
	b.records++
	if w.bytes.Add(b.size() - before); b.size() < traceBatchBytes {
		return
	}
	delete(w.open, key)
	w.ready = append(w.ready, b)
	chans.Notify(w.filled)
}

// run writes until stop is closed.
func (w *traceWriter) run(ctx context.Context, stop <-chan struct{}) {
	for tick := time.Tick(tracePeriod); ; {
		select {
		case <-w.filled:
			w.flush(ctx, false)
		case <-tick:
			w.flush(ctx, true)
		case <-stop:
			return
		}
	}
}

// flush writes the full batches, or all.
func (w *traceWriter) flush(ctx context.Context, all bool) {
	w.mu.Lock()
	due := w.ready
	if w.ready = nil; all {
		due, w.again = slices.AppendSeq(append(w.again, due...), maps.Values(w.open)), nil
		clear(w.open)
	}
	w.mu.Unlock()
	byBroker := map[string][]*traceBatch{}
	for _, b := range due {
		byBroker[b.broker] = append(byBroker[b.broker], b)
	}
	fanout.Each(slices.Collect(maps.Values(byBroker)), maxParallel, func(batches []*traceBatch) {
		var err error
		for _, b := range batches {
			if err == nil || isLasting(err) { // a broker that is away is asked once
				err = w.write(ctx, b)
			}
			w.settle(b, err)
		}
	})
}

func (w *traceWriter) write(ctx context.Context, b *traceBatch) error {
	ctx, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()
	h := &codec.SendMessageHeader{ProducerGroup: []byte(codec.InnerProducerGroup), Topic: []byte(codec.TraceTopic),
		DefaultTopic: defaultTopic, DefaultTopicQueueNums: 1, BornTimestamp: b.began.UnixMilli()}
	h.Properties.Value = codec.AppendProperty(codec.AppendProperty(nil, codec.PropWaitStoreMsgOK, "false"), codec.PropKeys,
		b.keys[len(codec.KeySeparator):])
	_, err := w.backend.Send(ctx, &backend.Call{Remote: netip.AddrPortFrom(b.host, 0), Own: true}, b.broker, h, b.body)
	return err
}

// isLasting reports whether a broker would refuse the same write again.
func isLasting(err error) bool {
	refusal, ok := errors.AsType[*backend.Error](err)
	return ok && slices.Contains([]int{codec.RespNoPermission, codec.RespTopicNotExist, codec.RespMessageIllegal}, refusal.Code)
}

func (w *traceWriter) settle(b *traceBatch, err error) {
	switch {
	case err == nil:
		if w.written.Add(b.records); b.size() >= traceBatchBytes {
			w.spare.Store(b)
		}
	case !isLasting(err) && time.Since(b.began) < traceRetryTime:
		w.mu.Lock()
		defer w.mu.Unlock()
		w.again = append(w.again, b)
		return
	default:
		total := w.dropped.Add(b.records)
		if minute := time.Now().Unix() / 60; w.warned.Swap(minute) != minute {
			w.log.Warn("trace records dropped", "broker", b.broker, "total", total, "error", err)
		}
	}
	w.bytes.Add(-b.size() - traceBatchOverhead)
}
