package mirror

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

func TestOnlyTheOldestTopicsOfAnAllocatingSourceAreSwept(t *testing.T) {
	rec, c := &record{topics: map[string]topicState{}}, &catalog{topics: map[string]*body.TopicConfig{}}
	src, q, swept := &source{traits: traits{allocatesQueues: true}}, inheritRemoved(rec), map[string]bool{}
	for i := range 300 {
		name := fmt.Sprint("T", 999-i)
		rec.topics[name], c.topics[name] = topicState{State: insight.Mirrored, Since: codec.PhyOffset(i)}, &body.TopicConfig{}
		if q.noteDrained(i >= 100, true); i == 200 {
			rec.Finished = true
			q = inheritRemoved(rec)
		}
		q.plan(rec, c, src)
		s := &survey{began: q.sweptAt.Add(sweepInterval), catalog: c}
		for _, name := range q.dueSweeps(s) {
			swept[name], q.swept[name], q.sweptAt = true, sweep{at: s.began}, s.began
		}
		require.Empty(t, q.dueFinalSweeps())
	}
	require.Len(t, swept, 64)

	c.mirrors.Instance = "an earlier Skylark, which allocates nothing"
	q.plan(rec, c, src)
	require.Len(t, q.dueFinalSweeps(), 300)
}

func TestNewWaitingMessageVoidsTheFinalSweep(t *testing.T) {
	q := inheritRemoved(&record{topics: map[string]topicState{"T": {Proven: true}}})
	q.noteDrained(true, false)
	require.True(t, q.proven("T"))
	q.noteDrained(false, true)
	require.False(t, q.proven("T"))
}

func TestSearchForRemovedQueues(t *testing.T) {
	type queues = map[int32]queueRange
	stored, expired := queueRange{first: 3, end: 4}, queueRange{first: 4, end: 4}
	f := func(source queues, offsets offsetTable, wantNeeded int32, wantRequests int) {
		t.Helper()
		requests := 0
		known := map[string]int32{"T": 2}
		needed, err := searchQueues(known, offsets.queueCounts(), 10, func(keys []queueKey) (all []queueRange, _ error) {
			for _, k := range keys {
				all = append(all, queueRange{k, source[k.id].first, source[k.id].end})
			}
			requests += len(keys)
			return all, nil
		})
		require.NoError(t, err)
		require.Equal(t, wantNeeded, needed["T"])
		require.Equal(t, wantRequests, requests)
	}
	f(queues{1: stored}, nil, 0, 10)
	f(queues{2: stored}, nil, 3, 11)
	f(queues{2: expired}, nil, 0, 11)
	f(queues{11: expired, 21: stored, 22: expired}, nil, 22, 31)
	f(queues{505: stored}, offsetTable{"T@g": {500: 1, 900: 0}, "other@g": {2000: 1}}, 506, 514)
	const last = topic.MaxQueueNums - 1
	f(queues{last: stored}, offsetTable{"T@g": {last: 1, 1 << 30: 1}}, last+1, last-1)
}
