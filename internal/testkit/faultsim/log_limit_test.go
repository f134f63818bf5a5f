package faultsim

import (
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

// TestLogLimit has commitLogMaxBytes delete files between and during the other faults.
func TestLogLimit(t *testing.T) {
	count, deleted := (*seeds+8)/9, false // its runs are long and much alike
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { deleted = simulateLogLimit(t, seed) || deleted })
		})
	}
	require.True(t, deleted || count == 1, "the limit never had an effect")
}

func simulateLogLimit(t *testing.T, seed uint64) (deleted bool) {
	w := newWorld(t, seed)
	defer w.close()
	w.start()
	for _, topic := range topics {
		w.createTopic(topic)
	}
	for range 6 {
		for range 6 {
			w.sendSome()
			pick(w, []func(){w.popSome, w.sendBack, w.decide, w.pullAll})()
		}
		pick(w, []func(){w.kill, w.cutPower, w.stopAndStart, w.recreateTopic})()
		w.checkTopicBytes()
		w.limitLog()
		w.checkTopicBytes()
	}
	w.drain()
	return w.broker.Store().MinPhyOffset() > 0
}

// limitLog sets the least limit for a moment. The consumers have read what they can, so all that is still owed waits in the
// log and has to hold it.
func (w *world) limitLog() {
	w.wait(flushTime)
	w.pullAll()
	w.popAll(0.8)
	require.NoError(w.t, w.broker.Store().Flush())
	w.note("the log gets a limit")
	req := codec.NewRequest(codec.ReqUpdateBrokerConfig)
	req.Body = fmt.Append(nil, "commitLogMaxBytes=", 2*logFileBytes)
	require.True(w.t, succeeded(w.call(req)))
	pick(w, []func(){w.cutPowerSoon, w.failSync, w.fillDisk, func() {}})()
	w.wait(time.Duration(w.rnd.IntN(2500)) * time.Millisecond)
	w.cure()
	w.kill() // a start forgets the limit
}

// checkTopicBytes compares the disk use of the topics with the records in the log.
func (w *world) checkTopicBytes() {
	store, want := w.broker.Store(), map[string]int64{}
	synctest.Wait()
	for at := store.MinPhyOffset(); at < store.DispatchedWhere(); at = store.NextRecord(at) {
		if b, err := store.ReadRecord(at, nil); err == nil {
			rec, err := codec.ParseRecord(b, false)
			require.NoError(w.t, err)
			want[string(rec.Topic)] += int64(len(b))
		}
	}
	var got map[string]int64
	require.Zero(w.t, store.TopicBytes(time.Minute, func(log, _ map[string]int64) { got = maps.Clone(log) }))
	require.Equal(w.t, want, got)
}
