package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/topic"
)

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
