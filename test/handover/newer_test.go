//go:build interop

package handover

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
)

// newer hands what only 5.5 has from Java to Skylark and back: tags in the index, and its form of recalls.
func (r *relay) newer() {
	t := r.t
	r.d.props["recallMessageEnable"], r.d.props["appendTopicForTimerDeleteKey"] = "true", "false"
	r.d.props["timerRollWindowSlot"] = "172800"
	timers, delay := queueKey{topicTimer, 0}, map[string]string{codec.PropTimerDelaySec: "30"}
	var kept []string
	for _, kind := range []string{java55, skylark, java55} {
		l := r.d.start(t, kind)
		w := &writer{t: t, l: l, b: r.b}
		w.tables()
		var delivered []string
		poll(2*time.Minute, func() bool { return len(l.readQueue(t, timers).records) >= len(kept) })
		for _, rec := range l.readQueue(t, timers).records {
			delivered = append(delivered, string(rec.Body))
		}
		require.Equal(t, kept, delivered, "%s", l)
		if l.number == 3 {
			return
		}
		w.send(&message{queue: queueKey{topicOrders, int32(l.number)}, tag: "Wanted", body: []byte(kind)})
		require.True(t, poll(lateLimit, func() bool { return l.countByTag(t, topicOrders, "Wanted") == l.number }), "%s", l)

		recall := codec.NewRequest(codec.ReqRecallMessage)
		codec.EncodeHeader(recall, &codec.RecallMessageRequestHeader{ProducerGroup: producerGroup, Topic: topicTimer,
			RecallHandle: w.put(&message{queue: timers, body: []byte("recalled")}, delay).RecallHandle})
		_, err := l.client.Do(l.ctx, l.addr, recall)
		require.NoError(t, err)
		w.put(&message{queue: timers, body: []byte(kind)}, map[string]string{codec.PropTimerDelaySec: "32"})
		kept = append(kept, kind)
		l.stop(t)
	}
}

func (l *life) countByTag(t *testing.T, topic, tag string) (n int) {
	req := codec.NewRequest(codec.ReqQueryMessage)
	codec.EncodeHeader(req, &codec.QueryMessageRequestHeader{Topic: topic, Key: tag, IndexType: codec.IndexTag, MaxNum: 64,
		EndTimestamp: math.MaxInt64})
	answer, err := l.client.Call(l.ctx, l.addr, req)
	require.NoError(t, err)
	require.NoError(t, client.EachRecord(answer.Body, func(*codec.Record) error { n++; return nil }))
	return n
}
